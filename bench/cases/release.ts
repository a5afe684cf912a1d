import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { succeed } from '../../test/support/command.ts';
import { buildPreviousRelease } from '../../test/support/previous-release.ts';
import { PHASES, type PhaseTimes, timeRelease } from '../release/phases.ts';
import { COMMAND_TIMEOUT_MS, type Platform, startCluster, startCompose } from '../release/platforms.ts';
import { type ProjectShape, writeProject } from '../release/project.ts';
import { type Client, type Scenario, scenariosOf } from '../release/scenarios.ts';
import { type Bench, type BenchOptions, takeRounds } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const RELEASE = '0.7.0';
const FULL = { rounds: 3, megabytes: 300 };
const QUICK = { rounds: 1, megabytes: 30 };
/** The first change can pay for something that later ones reuse. */
const CASES = ['first', 'change', 'next change'] as const;

type Round = Readonly<Record<(typeof CASES)[number], PhaseTimes>>;

interface Side {
  readonly name: string;
  readonly platform: Platform;
  readonly project: ProjectShape;
}

/** Measures what a user waits for: the first deployment of a project, and the release of a one-line change to it. */
export const bench: Bench = {
  name: 'release',
  description: `build and release a project on three nodes; baselines: version ${RELEASE}, and Compose on one machine`,
  async *run(options) {
    const { quick, only = '', progress } = options;
    const { rounds, others: args } = takeRounds(options.args, (quick ? QUICK : FULL).rounds);
    const scenarios = scenariosOf((quick ? QUICK : FULL).megabytes);
    const unknown = args.find((name) => !scenarios.has(name));
    if (unknown !== undefined) throw new Error(`unknown scenario ${unknown}; use ${[...scenarios.keys()].join(', ')}`);
    const defaults = quick ? ['cluster-builder'] : [...scenarios.keys()];
    const selected = args.length > 0 ? args : defaults;

    await using cleanup = new AsyncDisposableStack();
    const starters: Record<string, () => Promise<Platform>> = {
      [RELEASE]: async () => startCluster(cleanup, `previous-${process.pid}`, await buildPreviousRelease(RELEASE)),
      Compose: () => startCompose(cleanup),
    };
    progress('starting the platforms');
    const current = await startCluster(cleanup, `release-${process.pid}`, resolve('dist/ruche.mjs'));
    const peers = new Map<string, Platform>();
    for (const [name, start] of Object.entries(starters)) if (name.includes(only)) peers.set(name, await start());

    for (const [name, scenario] of scenarios) {
      if (!selected.includes(name)) continue;
      const { project, variant } = scenario;
      const baselines: Side[] = Array.from(peers, ([peer, platform]) => ({
        name: peer,
        platform,
        project: platform.hosts.length === 1 ? { ...project, replicas: 1 } : project,
      }));
      if (variant !== undefined) baselines.push({ ...variant, platform: current });
      yield* compare(name, scenario, { name: 'this version', platform: current, project }, baselines, {
        ...options,
        rounds,
      });
    }
  },
};

async function* compare(
  name: string,
  { client }: Scenario,
  current: Side,
  baselines: readonly Side[],
  { rounds, progress, signal }: BenchOptions & { readonly rounds: number },
): AsyncGenerator<Result> {
  const sides = [current, ...baselines];
  const results = new Map<Side, Round[]>();
  for (let round = 0; round < rounds; round++)
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
      progress(`${name}, round ${round + 1} of ${rounds}: ${side.name}`);
      results.getOrInsert(side, []).push(await runRound(side, client, signal));
    }

  for (const baseline of baselines)
    for (const release of CASES)
      for (const phase of PHASES) {
        const samples = (side: Side) => (results.get(side) ?? []).map((round) => round[release][phase]);
        const row = { bench: 'release', case: `${name}, ${baseline.name}: ${release}, ${phase}`, unit: 'ms' } as const;
        yield summarize(row, samples(current), samples(baseline));
      }
}

async function runRound({ platform, project }: Side, client: Client, signal: AbortSignal): Promise<Round> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-release-'));
  const command = await platform.commandOf(client);
  const measure = async () => {
    // No release pays for the unwritten data of an earlier one.
    await succeed('sync', [], { timeoutMs: COMMAND_TIMEOUT_MS });
    return timeRelease(platform, command, { directory, replicas: project.replicas }, signal);
  };
  try {
    await writeProject(directory, project);
    const round = { first: await measure(), change: await measure(), 'next change': await measure() };
    await command.remove(directory);
    return round;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
