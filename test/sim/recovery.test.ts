import { expect, test } from 'vitest';
import { generateScenario } from './plan/index.ts';
import { dataPlan } from './plan/named-plans.ts';
import { runScenario } from './run.ts';
import { recoveryOfLostNode } from './workload/data.ts';

test.each([300, 900, 1_500])(
  'restores the data of a lost node once if the leader crashes after %i ms',
  async (crashAfterMs) => {
    const workload = { everyMs: 1_000_000, services: 0 };
    const plan = { ...dataPlan, faultPhaseMs: 120_000, workload, faults: [], events: recoveryOfLostNode(crashAfterMs) };
    const { failure, counts } = await runScenario({ scenario: generateScenario(plan, crashAfterMs) });
    expect(failure).toBeUndefined();
    expect(counts.get('branch operation from snapshot complete')).toBe(1);
  },
);
