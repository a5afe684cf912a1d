import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { stop } from 'esbuild';
import { afterAll, expect, test } from 'vitest';
import { bugs, buildMutant } from '../../test/support/raft/bugs.ts';
import { Chaos } from '../../test/support/raft/chaos.ts';
import { runScenario, SCENARIO_DIRECTORY, scenarioFiles } from '../../test/support/raft/script.ts';
import type { RaftClass } from '../../test/support/raft/simulated-member.ts';

const CHAOS_SEEDS = 100;

const scenarios = scenarioFiles()
  .map((file) => readFileSync(join(SCENARIO_DIRECTORY, file), 'utf8'))
  .flatMap((text) => text.split('\n\n'));

afterAll(stop);

test.each(bugs)('detects the injected bug: $name', async (bug) => {
  expect(firstViolation(await buildMutant(bug))).toMatch(/AssertionFailed/);
});

/** Runs the scenarios and then the chaos test, and returns the first invariant violation. */
function firstViolation(raftClass: RaftClass): string {
  try {
    for (const scenario of scenarios) runScenario(scenario, raftClass);
    for (let seed = 1; seed <= CHAOS_SEEDS; seed++) new Chaos(seed, raftClass).run(15);
  } catch (error) {
    return String(error);
  }
  return 'none';
}
