// @slow

import { describe, expect, test } from 'vitest';
import { generateScenario } from './plan/index.ts';
import { dataPlan } from './plan/named-plans.ts';
import { runScenario } from './run.ts';
import { deploymentOverAnonymousVolume, deploymentOverExistingVolume } from './workload/data.ts';

const faults = [
  { kind: 'crash', node: 'leader', forMs: 2_000 },
  { kind: 'powerLoss', node: 'worker1', forMs: 2_000 },
] as const;

/** The fault begins before the request, between its commits, or during the rollout. */
const FAULT_TIMES_MS = [-500, 10, 1_500];

describe.each([
  ['an existing', deploymentOverExistingVolume],
  ['an anonymous', deploymentOverAnonymousVolume],
] as const)('a deployment over %s volume', (_kind, eventsOf) => {
  test.each(faults)('keeps the data after a $kind of $node', async (fault) => {
    for (const [at, faultAfterMs] of FAULT_TIMES_MS.entries()) {
      const workload = { everyMs: 1_000_000, services: 0 };
      const plan = { ...dataPlan, faultPhaseMs: 70_000, workload, faults: [], events: eventsOf(fault, faultAfterMs) };
      const { failure, counts } = await runScenario({ scenario: generateScenario(plan, at + 1) });
      expect(failure).toBeUndefined();
      expect(counts.get('response to deploy of a stack: done')).toBeGreaterThan(0);
      expect(counts.has('branch anonymous volume named')).toBe(eventsOf === deploymentOverAnonymousVolume);
    }
  });
});
