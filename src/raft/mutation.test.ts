import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { stop } from 'esbuild';
import { afterAll, expect, test } from 'vitest';
import { brokenCore, bugs } from './testing/bugs.ts';
import { Chaos } from './testing/chaos.ts';
import { play, scenarioFiles } from './testing/script.ts';
import type { RaftMaker } from './testing/simulated-member.ts';

const CHAOS_SEEDS = 100;

const scenarios = scenarioFiles()
  .map((file) => readFileSync(join(import.meta.dirname, 'scenarios', file), 'utf8'))
  .flatMap((text) => text.split('\n\n'));

afterAll(stop);

test.each(bugs)('when $name, a promise is broken', async (bug) => {
  expect(brokenPromise(await brokenCore(bug))).toMatch(/AssertionFailed/);
});

/** Plays the scenarios, then chaos, until one of Raft's promises does not hold. */
function brokenPromise(maker: RaftMaker): string {
  try {
    for (const scenario of scenarios) play(scenario, maker);
    for (let seed = 1; seed <= CHAOS_SEEDS; seed++) new Chaos(seed, maker).play(15);
  } catch (error) {
    return String(error);
  }
  return 'none';
}
