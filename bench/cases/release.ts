import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { succeed } from '../../test/support/command.ts';
import { buildPreviousRelease } from '../../test/support/previous-release.ts';
import { PHASES, type PhaseTimes, timeRelease } from '../release/phases.ts';
import { COMMAND_TIMEOUT_MS, type Platform, startCluster, startCompose } from '../release/platforms.ts';
import { writeProject } from '../release/project.ts';
import type { Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const RELEASE = '0.6.0';
const FULL = { rounds: 3, megabytes: 300 };
const QUICK = { rounds: 1, megabytes: 30 };
const CASES = ['first', 'change'] as const;

type Round = Readonly<Record<(typeof CASES)[number], PhaseTimes>>;

/** Measures what a user waits for: the first deployment of a project, and the release of a one-line change to it. */
export const bench: Bench = {
  name: 'release',
  description: `build and release a project on three nodes; baselines: version ${RELEASE}, and Compose on one machine`,
  async *run({ quick, only = '', progress, signal }) {
    const { rounds, megabytes } = quick ? QUICK : FULL;
    await using cleanup = new AsyncDisposableStack();
    const starters: Record<string, () => Promise<Platform>> = {
      [RELEASE]: async () => startCluster(cleanup, `previous-${process.pid}`, await buildPreviousRelease(RELEASE)),
      Compose: () => startCompose(cleanup),
    };
    progress('starting the platforms');
    const side = (name: string, platform: Platform) => ({ name, platform, rounds: [] as Round[] });
    const current = side(
      'this version',
      await startCluster(cleanup, `release-${process.pid}`, resolve('dist/ruche.mjs')),
    );
    const baselines = [];
    for (const [name, start] of Object.entries(starters))
      if (name.includes(only)) baselines.push(side(name, await start()));

    const sides = [current, ...baselines];
    for (let round = 0; round < rounds; round++)
      for (const { name, platform, rounds: results } of round % 2 === 0 ? sides : sides.toReversed()) {
        progress(`round ${round + 1} of ${rounds}: ${name}`);
        results.push(await runRound(platform, megabytes, signal));
      }

    for (const baseline of baselines)
      for (const name of CASES)
        for (const phase of PHASES) {
          const samples = (results: readonly Round[]) => results.map((round) => round[name][phase]);
          const row = { bench: 'release', case: `${baseline.name}: ${name}, ${phase}`, unit: 'ms' } as const;
          yield summarize(row, samples(current.rounds), samples(baseline.rounds));
        }
  },
};

async function runRound(platform: Platform, megabytes: number, signal: AbortSignal): Promise<Round> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-release-'));
  const measure = async () => {
    // No release pays for the unwritten data of an earlier one.
    await succeed('sync', [], { timeoutMs: COMMAND_TIMEOUT_MS });
    return timeRelease(platform, directory, signal);
  };
  try {
    await writeProject(directory, { replicas: platform.hosts.length, megabytes });
    const round = { first: await measure(), change: await measure() };
    await platform.remove(directory);
    return round;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
