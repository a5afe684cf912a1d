import { describe, expect, test } from 'vitest';
import { generateScenario } from './plan/index.ts';
import { dataPlan } from './plan/named-plans.ts';
import type { ScenarioEvent } from './plan/plan.ts';
import { runScenario } from './run.ts';
import { DATA_STACK } from './workload/data.ts';
import { upgradeAndReturn } from './workload/databases.ts';

async function run(hasStandby: boolean, trouble: ScenarioEvent[], seed: number) {
  const workload = { everyMs: 1_000_000, services: 0 };
  const plan = {
    ...dataPlan,
    faultPhaseMs: 180_000,
    workload,
    faults: [],
    events: upgradeAndReturn(hasStandby, trouble),
  };
  const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed) });
  expect(failure).toBeUndefined();
  return counts;
}

describe.each([
  { volume: 'a plain volume', hasStandby: false },
  { volume: 'a volume with a standby', hasStandby: true },
])('the upgrade of a database in $volume', ({ hasStandby }) => {
  test('keeps every write, and a rollback with the data returns to the old version', async () => {
    const counts = await run(hasStandby, [], 1);
    expect(counts.get('branch operation from upgrade complete')).toBe(1);
    expect(counts.get('branch upgraded database started')).toBe(1);
    expect(counts.get('branch operation from local-snapshot complete')).toBe(1);
  });

  test.each([
    { name: 'a crash of the leader', event: { fault: { kind: 'crash', node: 'leader', forMs: 2_000 } } },
    { name: 'a power failure', event: { fault: { kind: 'powerLoss', node: 'worker1', forMs: 2_000 } } },
    { name: 'a cancellation', event: { stack: { kind: 'cancel', stack: DATA_STACK } } },
  ] as const)('keeps all invariants with $name at any time', async ({ event }) => {
    let completed = 0;
    // A multiple of five would start an earlier version, which has no upgrades.
    for (const seed of [2, 4, 6, 9, 11, 12]) {
      const counts = await run(hasStandby, [{ atMs: 800 * seed, ...event }], seed);
      expect(counts.has('response to deploy of a stack: feature-unavailable')).toBe(false);
      completed += counts.get('branch operation from upgrade complete') ?? 0;
    }
    expect(completed).toBeGreaterThan(0);
  });
});
