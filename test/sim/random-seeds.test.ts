// The first seeds of `npm run sim`. They take half the time here, where the other tests have already warmed up the code.
import { expect, test } from 'vitest';
import { gateOnly } from '../support/skip.ts';
import { randomCases } from '../support/tier.ts';
import { clusterPlan, defaultPlan, generateScenario } from './plan/index.ts';
import { runScenario } from './run.ts';

const seeds = (count: number) => Array.from({ length: randomCases(count) }, (_, index) => index + 1);

test.for(seeds(4))('holds all invariants with one manager, seed %i', gateOnly, async (seed) => {
  const { failure } = await runScenario({ scenario: generateScenario(defaultPlan, seed) });
  expect(failure).toBeUndefined();
});

test.each(seeds(2))('holds all invariants with three managers, seed %i', async (seed) => {
  const { failure } = await runScenario({ scenario: generateScenario(clusterPlan(3), seed) });
  expect(failure).toBeUndefined();
});
