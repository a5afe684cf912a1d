// Chooses the tests of `npm run test:gate`. All costs and budgets are in the CPU seconds of `test-costs.ts`.
import { hash } from 'node:crypto';
import { testsOfAreas } from './test-areas.ts';
import { type Costs, costOf, describeCost, totalCost } from './test-costs.ts';

/** Two cores offer 4,800 CPU seconds in 40 minutes, but the tests also wait. */
export const GATE_BUDGET = 3600;
export const CORE_BUDGET = 2400;
export const SIMULATOR_BUDGET = 300;
/** The estimated cost of the tier, rounded up. CONTRIBUTING.md explains it. */
export const FULL_TIER_BUDGET = 17_000;

/** The files that the gate always runs. To add one when the budget is spent, make another one cheaper. */
export const CORE: readonly string[] = [
  // The tests that the README names for its promises, in the same order.
  'test/e2e/conformance/compose-differential.test.ts',
  'test/e2e/services/volume-records.test.ts',
  'test/e2e/ingress/releases.test.ts',
  'test/e2e/services/volume-failover.test.ts',
  'test/e2e/recipes/postgres-failover.test.ts',
  'test/e2e/install/disaster-recovery.test.ts',
  // A deployment succeeds, fails and rolls back with a true exit status.
  'test/e2e/services/deploy.test.ts',
  // Tasks reach each other and their virtual IPs across nodes, and other stacks do not reach them.
  'test/e2e/network/overlay.test.ts',
  'test/e2e/security/stack-isolation.test.ts',
  // Users and nodes can do only what their roles allow.
  'test/e2e/security/users.test.ts',
  'test/e2e/security/unauthenticated-peers.test.ts',
];

export interface GateInput {
  /** All tests of the full tier. */
  readonly tests: readonly string[];
  readonly costs: Costs;
  /** The files that the change under test touches. */
  readonly changedFiles: readonly string[];
  /** Returns the files that have changed since a commit, or `undefined` if the clone does not have it. */
  readonly changesSince: (commit: string) => readonly string[] | undefined;
  /** The tests that an interrupted run has passed. They come first, because their part of the budget is spent. */
  readonly resumed: readonly string[];
}

export interface GatePlan {
  readonly core: readonly string[];
  readonly simulations: readonly string[];
  readonly others: readonly string[];
  /** The tests that did not fit, the most urgent first. */
  readonly leftOut: readonly string[];
  /** The tests that have changed themselves or cover an area of `changedFiles`, whether they fit or not. */
  readonly relevant: readonly string[];
}

/**
 * Returns the core, and as many other tests as the budgets allow. Changed tests come first, then those of the changed
 * areas, and then those whose areas have changed since their last pass. Within each group, the oldest pass comes first.
 */
export function planGate(input: GateInput): GatePlan {
  const { tests, costs, changedFiles, resumed } = input;
  const candidates = tests.filter((test) => !CORE.includes(test)).sort((a, b) => compareLastPass(a, b, costs));
  const relevant = new Set([
    ...candidates.filter((test) => changedFiles.includes(test)),
    ...testsOfAreas(changedFiles, candidates),
  ]);
  const ordered = [
    ...new Set([
      ...candidates.filter((test) => resumed.includes(test)),
      ...relevant,
      ...outdatedTests(candidates, input),
      ...candidates,
    ]),
  ];

  const simulations = takeWithin(SIMULATOR_BUDGET, ordered.filter(isSimulation), costs);
  const remainder = GATE_BUDGET - totalCost([...CORE, ...simulations], costs);
  const notSimulations = ordered.filter((test) => !isSimulation(test));
  const others = takeWithin(remainder, notSimulations, costs);
  const leftOut = ordered.filter((test) => !simulations.includes(test) && !others.includes(test));
  return { core: CORE, simulations, others, leftOut, relevant: [...relevant] };
}

export function testsOfPlan({ core, simulations, others }: GatePlan): string[] {
  return [...core, ...simulations, ...others];
}

/** Says how a plan spends the budget and what it leaves out, and reports the budgets that are exceeded. */
export function describePlan(plan: GatePlan, costs: Costs): string {
  const row = (title: string, tests: readonly string[]) =>
    `${title.padEnd(12)}${String(tests.length).padStart(4)} tests, ${describeCost(tests, costs)}`;
  const overrun = (name: string, tests: readonly string[], budget: number) =>
    totalCost(tests, costs) > budget
      ? [`OVER BUDGET: ${name} may cost ${budget}, but costs ${describeCost(tests, costs)}.`]
      : [];
  const selected = testsOfPlan(plan);
  const tier = [...selected, ...plan.leftOut];
  const missed = plan.leftOut.filter((test) => plan.relevant.includes(test));
  const unrelated = plan.leftOut.filter((test) => !plan.relevant.includes(test));
  return [
    row('Core', plan.core),
    row('Simulator', plan.simulations),
    row('Others', plan.others),
    row('Left out', plan.leftOut),
    row('Full tier', tier),
    ...listBySuite('Left out, although their areas have changed:', missed),
    ...listBySuite('Left out:', unrelated),
    '',
    ...overrun('the core', plan.core, CORE_BUDGET),
    ...overrun('the gate', selected, GATE_BUDGET),
    ...overrun('the full tier', tier, FULL_TIER_BUDGET),
    '',
  ].join('\n');
}

function listBySuite(heading: string, tests: readonly string[]): string[] {
  if (tests.length === 0) return [];
  const names = tests.map((test) => test.replace(/^test\/e2e\/|\.test\.ts$/g, '')).sort();
  const suites = Map.groupBy(names, (name) => (name.includes('/') ? name.slice(0, name.indexOf('/') + 1) : ''));
  const lines = Array.from(suites, ([suite, members]) => {
    const files = members.map((name) => name.slice(suite.length));
    return `  ${suite === '' ? '' : `${suite} `}${files.join(', ')}`;
  });
  return ['', heading, ...lines];
}

/** Returns the tests that may have changed since their last pass, or whose areas may have. */
function outdatedTests(tests: readonly string[], { costs, changesSince }: GateInput): string[] {
  const testsByCommit = Map.groupBy(tests, (test) => costs.get(test)?.commit);
  const outdated = [...testsByCommit].flatMap(([commit, passed]) => {
    const changes = commit === undefined ? undefined : changesSince(commit);
    if (changes === undefined) return passed;
    return [...testsOfAreas(changes, passed), ...passed.filter((test) => changes.includes(test))];
  });
  return tests.filter((test) => outdated.includes(test));
}

/** Tests without a pass come first. Their order is that of a hash, so that a run takes some from every suite. */
function compareLastPass(a: string, b: string, costs: Costs): number {
  const timeOf = (test: string) => costs.get(test)?.time ?? '';
  return timeOf(a).localeCompare(timeOf(b)) || hash('sha256', a).localeCompare(hash('sha256', b));
}

/** Takes each test, in order, that still fits into the budget. */
function takeWithin(budget: number, tests: readonly string[], costs: Costs): string[] {
  const taken: string[] = [];
  for (const test of tests) if (totalCost(taken, costs) + costOf(test, costs) <= budget) taken.push(test);
  return taken;
}

function isSimulation(test: string): boolean {
  return test.startsWith('sim-');
}
