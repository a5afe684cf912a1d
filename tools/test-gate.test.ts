import { expect, test } from 'vitest';
import { type Pass, totalCost } from './test-costs.ts';
import { CORE, describePlan, GATE_BUDGET, type GateInput, planGate, testsOfPlan } from './test-gate.ts';

const INGRESS = 'test/e2e/ingress/site.test.ts';
const DNS = 'test/e2e/network/dns.test.ts';
const MESH = 'test/e2e/network/mesh.test.ts';
const SSO = 'test/e2e/dashboard/sso.test.ts';

const pass = (cost: number, day: number, commit = 'current'): Pass => ({ cost, time: `2020-01-0${day}`, commit });

/** The core is free in these plans, so the other tests share the whole budget. */
function inputOf(passes: Record<string, Pass>, overrides: Partial<GateInput> = {}): GateInput {
  const costs = new Map([...CORE.map((file) => [file, pass(0, 1)] as const), ...Object.entries(passes)]);
  const history: Record<string, string[]> = { current: [], 'before-ingress': ['src/ingress/index.ts'] };
  const changesSince = (commit: string) => history[commit];
  return { tests: [...costs.keys()], costs, changedFiles: [], changesSince, resumed: [], ...overrides };
}

const threeFit = { [INGRESS]: pass(1200, 4), [DNS]: pass(1200, 3), [MESH]: pass(1200, 2), [SSO]: pass(1200, 1) };

test('without changes, runs the core and the tests that passed longest ago', () => {
  const plan = planGate(inputOf(threeFit));
  expect(testsOfPlan(plan)).toEqual([...CORE, SSO, MESH, DNS]);
  expect(plan.leftOut).toEqual([INGRESS]);
});

test('prefers a changed test, and then the tests of changed areas', () => {
  const changedFiles = ['src/network/index.ts', INGRESS];
  expect(planGate(inputOf(threeFit, { changedFiles })).others).toEqual([INGRESS, MESH, DNS]);
});

test('assigns a file to the area with the longest folder', () => {
  const changedFiles = ['src/control/network/ingress/loop.ts'];
  expect(planGate(inputOf(threeFit, { changedFiles })).relevant).toEqual([INGRESS]);
});

test.each([
  ['whose area has changed since its last pass', 'before-ingress'],
  ['that passed at a commit that the clone lacks', 'unknown'],
])('prefers a test %s', (_case, commit) => {
  expect(planGate(inputOf({ ...threeFit, [INGRESS]: pass(1200, 4, commit) })).others).toEqual([INGRESS, SSO, MESH]);
});

test('prefers a new test, and says that its cost is assumed', () => {
  const input = inputOf({ [DNS]: pass(GATE_BUDGET, 1) }, { tests: [...CORE, DNS, MESH] });
  const plan = planGate(input);
  expect(plan.others).toEqual([MESH]);
  expect(describePlan(plan, input.costs)).toMatch(/Others +1 tests, 60 CPU seconds \(1 of 1 not measured/);
});

test('charges a resumed run for the tests that have passed', () => {
  expect(planGate(inputOf(threeFit, { resumed: [INGRESS] })).others).toEqual([INGRESS, SSO, MESH]);
});

test('charges for the core and the simulator, and fills the rest with tests that fit', () => {
  const input = inputOf({
    ...Object.fromEntries(CORE.slice(0, 1).map((file) => [file, pass(2000, 1)])),
    'sim-data': pass(200, 1),
    'sim-stacks': pass(200, 2),
    'sim-budget': pass(100, 3),
    [SSO]: pass(1000, 1),
    [MESH]: pass(400, 2),
    [DNS]: pass(300, 3),
  });
  const plan = planGate(input);
  expect(plan).toMatchObject({ simulations: ['sim-data', 'sim-budget'], others: [SSO, DNS] });
  expect(totalCost(testsOfPlan(plan), input.costs)).toBe(GATE_BUDGET);
});

test('names what it leaves out, and reports an overrun of the full tier', () => {
  const passes = { [DNS]: pass(3000, 1), [MESH]: pass(3000, 2), [SSO]: pass(11_001, 1) };
  const input = inputOf(passes, { changedFiles: ['src/network/index.ts'] });
  const text = describePlan(planGate(input), input.costs);
  expect(text).toContain('although their areas have changed:\n  network/ mesh\n\nLeft out:\n  dashboard/ sso\n');
  expect(text.match(/OVER BUDGET.*/g)).toEqual([
    'OVER BUDGET: the full tier may cost 17000, but costs 17001 CPU seconds.',
  ]);
});
