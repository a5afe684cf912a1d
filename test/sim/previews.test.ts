import { expect, test } from 'vitest';
import { generateScenario, withoutMixes } from './plan/index.ts';
import { stackPlan } from './plan/named-plans.ts';
import { runScenario } from './run.ts';
import { generatePreviewActions } from './workload/stacks.ts';

const TTL_SECONDS = 40;
const LAST_REQUEST_MS = 120_000;
const SEEDS = Number(process.env.PREVIEW_SEEDS ?? 6);

test('every preview disappears with its volumes, although deployments race with removals and faults', async () => {
  const total = new Map<string, number>();
  for (let seed = 1, runs = 0; runs < SEEDS; seed++) {
    runs++;
    const plan = {
      ...withoutMixes(stackPlan),
      faultPhaseMs: LAST_REQUEST_MS + 1_500 * TTL_SECONDS,
      workload: { everyMs: 1_000_000, services: 0 },
      events: generatePreviewActions(seed, LAST_REQUEST_MS, TTL_SECONDS),
    };
    const { failure, counts } = await runScenario({ scenario: generateScenario(plan, seed) });
    expect(failure, `seed ${seed}`).toBeUndefined();
    for (const [name, count] of counts) total.set(name, (total.get(name) ?? 0) + count);
  }
  const expected = [
    'branch preview expired',
    'branch preview removed',
    'response to deploy of a stack: stack-conflict',
    'response to deploy of a stack: preview-refused',
  ];
  expect(expected.filter((name) => !total.has(name))).toEqual([]);
}, 600_000);
