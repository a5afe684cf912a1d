// @slow

import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { totalCost } from './test-costs.ts';
import { CORE, describePlan, GATE_BUDGET, type GateInput, planGate, testsOfPlan } from './test-gate.ts';
import { filesOmittedFromFastTier, slowUnitFiles, testsOfSuite } from './test-suites.ts';

const INGRESS = 'test/e2e/ingress/site.test.ts';
const DNS = 'test/e2e/network/dns.test.ts';
const MESH = 'test/e2e/network/mesh.test.ts';
const SSO = 'test/e2e/dashboard/sso.test.ts';

/** The core is free in these plans, so the other tests share the whole budget. */
function inputOf(estimates: Record<string, number>, overrides: Partial<GateInput> = {}): GateInput {
  const costs = new Map([...CORE.map((file) => [file, 0] as const), ...Object.entries(estimates)]);
  return { tests: [...costs.keys()], costs, slowUnitFiles: [], changedFiles: [], seed: '', resumed: [], ...overrides };
}

const oneFits = { [INGRESS]: GATE_BUDGET, [DNS]: GATE_BUDGET, [SSO]: GATE_BUDGET };

test('without changes, each test gets its turn with some seed', () => {
  const chosen = Array.from({ length: 20 }, (_, seed) => planGate(inputOf(oneFits, { seed: String(seed) })).others);
  expect(new Set(chosen.flat())).toEqual(new Set([INGRESS, DNS, SSO]));
});

test('prefers a changed test, and then the tests of changed areas', () => {
  const plan = planGate(inputOf(oneFits, { changedFiles: ['src/network/index.ts', INGRESS] }));
  expect(testsOfPlan(plan)).toEqual([...CORE, INGRESS]);
  expect(plan.leftOut).toEqual([DNS, SSO]);
});

test('prefers the test of a promise to the other tests of its area', () => {
  const promise = 'test/e2e/recipes/postgres-failover.test.ts';
  const estimates = { 'test/e2e/recipes/fresh-clone.test.ts': GATE_BUDGET, [promise]: GATE_BUDGET };
  for (const seed of 'abcdef')
    expect(planGate(inputOf(estimates, { changedFiles: ['recipes/postgres/a'], seed })).others).toEqual([promise]);
});

test('prefers the simulation with three managers after a change to Raft', () => {
  const estimates = { 'sim-lifecycle': 200, 'test/sim/overload.test.ts': 200, 'sim-three-managers': 200 };
  for (const seed of 'abcdef') {
    const plan = planGate(inputOf(estimates, { changedFiles: ['src/raft/election.ts'], seed }));
    expect(plan.simulations).toEqual(['sim-three-managers']);
  }
});

test('assigns a file to the area with the longest folder', () => {
  const changedFiles = ['src/control/network/ingress/loop.ts'];
  expect(planGate(inputOf(oneFits, { changedFiles })).relevant).toEqual([INGRESS]);
});

test('runs the slow unit files and all unit files of a changed package, whatever they cost', () => {
  const [slow, ofRaft, ofStore] = ['src/api/slow.test.ts', 'src/raft/random.test.ts', 'src/store/random.test.ts'];
  const estimates = Object.fromEntries([slow, ofRaft, ofStore].map((file) => [file, GATE_BUDGET + 1]));
  const plan = planGate(inputOf(estimates, { slowUnitFiles: [slow], changedFiles: ['src/raft/log/log.ts'] }));
  expect(testsOfPlan(plan)).toEqual([...CORE, slow, ofRaft]);
});

test('runs each file that the fast tier omits for a change to its package', () => {
  const input = inputOf({}, { tests: testsOfSuite('unit'), slowUnitFiles: slowUnitFiles() });
  const omitted = filesOmittedFromFastTier([]);
  expect(omitted).not.toEqual([]);
  for (const file of omitted) {
    const changedFiles = [join(dirname(file), 'changed.ts')];
    expect(planGate({ ...input, changedFiles }).required).toContain(file);
  }
});

test('the fast tier keeps a slow file if it or the code in its folder has changed', () => {
  const slow = 'test/tidy/bundle.test.ts';
  expect(filesOmittedFromFastTier(['test/golden/golden.ts', 'test/tidy/rules.test.ts'])).toContain(slow);
  expect(filesOmittedFromFastTier([slow])).not.toContain(slow);
  expect(filesOmittedFromFastTier(['test/tidy/rules.ts'])).not.toContain(slow);
});

test('charges a resumed run for the tests that have passed', () => {
  expect(planGate(inputOf(oneFits, { changedFiles: [DNS], resumed: [INGRESS] })).others).toEqual([INGRESS]);
});

test('charges for the core and the simulator, and fills the rest with tests that fit', () => {
  const estimates = {
    ...Object.fromEntries(CORE.slice(0, 1).map((file) => [file, GATE_BUDGET - 600])),
    'sim-data': 300,
    'sim-stacks': 400,
    [MESH]: 400,
    [SSO]: 300,
  };
  const input = inputOf(estimates, { changedFiles: [MESH] });
  const plan = planGate(input);
  expect(plan).toMatchObject({ simulations: ['sim-data'], others: [SSO] });
  expect(totalCost(testsOfPlan(plan), input.costs)).toBe(GATE_BUDGET);
});

test('names the tests of changed areas that it leaves out', () => {
  const input = inputOf(oneFits, { changedFiles: ['src/network/index.ts', INGRESS] });
  expect(describePlan(planGate(input), input.costs)).toMatch(
    /although their areas have changed:\n {2}network\/ dns\n$/,
  );
});
