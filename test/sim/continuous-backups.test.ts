import { expect, test } from 'vitest';
import { generateScenario } from './plan/index.ts';
import { continuousFailoverPlan } from './plan/named-plans.ts';
import type { ScenarioEvent } from './plan/plan.ts';
import { runScenario } from './run.ts';
import { deploymentWith } from './workload/data.ts';

const stack = deploymentWith({ hasStandby: true, failsOver: true, isOnWorkers: true, isContinuous: true });

test.each<[string, ScenarioEvent, number]>([
  ['a new leader', { atMs: 90_000, fault: { kind: 'crash', node: 'leader', forMs: 5_000 } }, 0],
  ['a failover', { atMs: 90_000, fault: { kind: 'powerLoss', node: 'primary', forMs: 80_000 } }, 0],
  ['a restore of one of its states', { atMs: 90_000, data: { kind: 'restore', host: '', slot: 1 } }, 1],
])('a continuous backup keeps going after %s', async (_name, event, restores) => {
  // The first action sets the repository.
  const events: ScenarioEvent[] = [
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 20_000, stack },
    event,
  ];
  const workload = { everyMs: 1_000_000, services: 0 };
  const plan = { ...continuousFailoverPlan, faultPhaseMs: 300_000, workload, faults: [], events };
  const { failure, counts } = await runScenario({ scenario: generateScenario(plan, 1) });
  expect(failure).toBeUndefined();
  expect(counts.get('branch operation from snapshot complete') ?? 0).toBe(restores);
  expect(counts.get('branch hourly link stored')).toBeGreaterThan(3);
  expect(counts.get('branch links expired')).toBeGreaterThan(0);
});

test('the replacement of a lost node restores a state of its continuous backup', async () => {
  const events: ScenarioEvent[] = [
    { atMs: 1_000, data: { kind: 'backup', host: '', slot: 1 } },
    { atMs: 2_000, stack: deploymentWith({ hasSnapshots: true, isContinuous: true }) },
    { atMs: 25_000, data: { kind: 'move', host: 'worker1', slot: 1 } },
    { atMs: 90_000, fault: { kind: 'powerLoss', node: 'worker1', forMs: 60_000 } },
    { atMs: 130_000, command: 'node replace worker1' },
  ];
  const workload = { everyMs: 1_000_000, services: 0 };
  const plan = { ...continuousFailoverPlan, faultPhaseMs: 200_000, workload, faults: [], events };
  const { failure, counts } = await runScenario({ scenario: generateScenario(plan, 1) });
  expect(failure).toBeUndefined();
  expect([counts.get('branch operation from snapshot complete'), counts.get('branch chain restored')]).toEqual([1, 1]);
});
