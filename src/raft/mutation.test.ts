import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { stop } from 'esbuild';
import { afterAll, expect, test } from 'vitest';
import { brokenCore, bugs } from '../../test/support/raft/bugs.ts';
import { Chaos } from '../../test/support/raft/chaos.ts';
import { play, SCENARIO_DIRECTORY, scenarioFiles } from '../../test/support/raft/script.ts';
import type { RaftMaker } from '../../test/support/raft/simulated-member.ts';

const CHAOS_SEEDS = 100;

const scenarios = scenarioFiles()
  .map((file) => readFileSync(join(SCENARIO_DIRECTORY, file), 'utf8'))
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
