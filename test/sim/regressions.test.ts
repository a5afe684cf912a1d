import { expect, test } from 'vitest';
import { clusterPlan, defaultPlan, generateScenario, withoutMixes } from './plan/index.ts';
import { runScenario } from './run.ts';

// Regression test for seed 4443: the invariant counted tasks that the reaper must retain as excess history.
test('keeps task history within the limit when a resumed update fails again', async () => {
  const { failure } = await runScenario({ scenario: generateScenario(withoutMixes(defaultPlan), 4443) });
  expect(failure).toBeUndefined();
});

// Regression test: the invariant missed that the daemon had briefly come back.
test.each([
  [952, 250_000],
  [1873, 125_000],
])(
  'restarts the node timeout when a node loses power again within a second of booting: seed %i',
  async (seed, untilMs) => {
    const { failure } = await runScenario({ scenario: generateScenario(defaultPlan, seed), untilMs });
    expect(failure).toBeUndefined();
  },
);

// Regression test for seed 2546: the invariant confused the outgoing task with its replacement.
test("keeps a task on a drained node until it is replaced, even if the replacement's spec is rolled back", async () => {
  const { failure } = await runScenario({ scenario: generateScenario(defaultPlan, 2546), untilMs: 100_000 });
  expect(failure).toBeUndefined();
});

// Regression test for seed 9630: an update was always in flight during one of 15 consecutive convergence checks.
test('converges while a service with a published port fails four times a second', async () => {
  const { failure } = await runScenario({ scenario: generateScenario(defaultPlan, 9630) });
  expect(failure).toBeUndefined();
});

// Regression test for seed 3119: the invariant used only a service's tasks to detect that it was waiting for an
// address.
test('allows a service without tasks to wait for its VIPs while one of its networks is full', async () => {
  const { failure } = await runScenario({ scenario: generateScenario(clusterPlan(3), 3119) });
  expect(failure).toBeUndefined();
});

// Regression test for seed 4011: the invariant used the node's state when the restart was committed, not when it was
// decided.
test('replaces a task that exits on a drained node immediately, even if the node is reactivated before the commit', async () => {
  const { failure } = await runScenario({ scenario: generateScenario(clusterPlan(3), 4011), untilMs: 210_000 });
  expect(failure).toBeUndefined();
});

// Regression test for seed 5254: the invariant checked for a leader 4 ms after the leadership transfer.
test('elects a new leader after the leader is demoted to a worker', async () => {
  const { failure } = await runScenario({ scenario: generateScenario(clusterPlan(3), 5254), untilMs: 160_000 });
  expect(failure).toBeUndefined();
});
