// Runs random call sequences on Docker in swarm mode and on Ruche, and compares the responses. See
// test/conformance/README.md.
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { compare, report } from '../../conformance/differential/compare.ts';
import { findDockerRace } from '../../conformance/differential/docker-races.ts';
import { generate } from '../../conformance/differential/generate.ts';
import { Server } from '../../conformance/differential/run.ts';
import type { Outcome, Sequence } from '../../conformance/differential/steps.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { requiresDockerd, SYSTEM_DOCKER, startDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type EngineKind, engineKinds } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { repetitions } from '../../support/tier.ts';

const SEED_COUNT = repetitions(200);
/** No further seed starts after this many differences, because they usually have one cause. */
const MAX_FAILURES = 4;
/** Seeds mostly wait for containers, so several run concurrently. */
const CONCURRENT_SEEDS = 6;
/** A comparison ends early if only one server accepts a change. This bound keeps that from hollowing out the test. */
const MIN_COMPARED_FRACTION = 0.93;
const MAX_REFERENCE_RUNS = 3;
const MAX_LOST_RACES = 20;
const TIMEOUT_MS = Math.max(15, repetitions(60)) * 60_000;

const seeds = process.env.SEED
  ? process.env.SEED.split(',').map(Number)
  : Array.from({ length: SEED_COUNT }, (_, index) => index + 1);

const cleanups: Array<() => Promise<void>> = [];
let reference: Server;
const servers = new Map<EngineKind, Server>();

async function initSwarm(socket: string, { host }: NetworkNamespace): Promise<Server> {
  const Spec = { Labels: { 'ruche.network.encryption': 'false' } };
  await apiCallOk(socket, 'POST', '/swarm/init', { ListenAddr: `${host}:2377`, AdvertiseAddr: host, Spec });
  return new Server(socket);
}

/** Runs a sequence on Docker, and repeats the run if Docker loses one of its known races. */
async function runOnDocker(sequence: Sequence): Promise<readonly Outcome[]> {
  for (let run = 1; ; run++) {
    const outcomes = await reference.run(sequence);
    const race = findDockerRace(sequence, outcomes);
    if (race === undefined) return outcomes;
    console.info(`Seed ${sequence.seed} is repeated on Docker, because ${race}.`);
    if (run === MAX_LOST_RACES) throw new Error(`in ${run} consecutive runs, ${race}`);
  }
}

interface Result {
  readonly engine: EngineKind;
  /** The number of steps that were compared. */
  readonly compared: number;
  readonly failure: string | undefined;
}

async function checkSeed(sequence: Sequence): Promise<readonly Result[]> {
  const { seed } = sequence;
  const referenceRuns = [runOnDocker(sequence)];
  const check = async (engine: EngineKind): Promise<Result> => {
    const actual = await (servers.get(engine) as Server).run(sequence);
    // Docker may have other races, so it gets more runs. Ruche's only run must match one of them.
    for (let run = 0; ; run++) {
      referenceRuns[run] ??= runOnDocker(sequence);
      const result = await (referenceRuns[run] as Promise<readonly Outcome[]>).then(
        (expected) => {
          const verdict = compare(sequence, engine, expected, actual);
          return { engine, compared: verdict.compared, failure: report(sequence, expected, verdict) };
        },
        (error: unknown) => ({ engine, compared: 0, failure: `Seed ${seed} failed on Docker: ${error}` }),
      );
      if (result.failure === undefined || run === MAX_REFERENCE_RUNS - 1) return result;
      console.info(`Seed ${seed} is repeated on Docker. [${engine} engine] ${result.failure}`);
    }
  };
  const results = engineKinds.map((engine) =>
    check(engine).catch((error: unknown) => ({ engine, compared: 0, failure: `Seed ${seed} failed: ${error}` })),
  );
  await Promise.allSettled(referenceRuns);
  return await Promise.all(results);
}

describe('Ruche compared with Docker in swarm mode', { ...requiresDockerd, timeout: TIMEOUT_MS }, () => {
  beforeAll(async () => {
    const [dockerNetwork, ...others] = (await NetworkNamespace.createBridged(3)) as [
      NetworkNamespace,
      ...NetworkNamespace[],
    ];
    cleanups.push(
      () => dockerNetwork.dispose(),
      async () => others.at(-1)?.dispose(),
    );
    const dockerd = await startDockerd('swarm', dockerNetwork, SYSTEM_DOCKER);
    cleanups.push(() => dockerd.stop());
    reference = await initSwarm(dockerd.socket, dockerNetwork);
    for (const [index, engine] of engineKinds.entries()) {
      const network = others[index] as NetworkNamespace;
      // Ruche passes on the responses of a Docker Engine, so that engine must have the version of the reference.
      const { daemon, dispose } = await createDaemonFixture(engine, { network }, SYSTEM_DOCKER);
      cleanups.push(dispose);
      servers.set(engine, await initSwarm(daemon.socket, network));
    }
  });

  afterAll(async () => {
    const errors: unknown[] = [];
    for (const cleanup of cleanups.toReversed()) await cleanup().catch((error: unknown) => errors.push(error));
    expect(errors).toEqual([]);
  });

  test('reports a planted difference with the calls that lead to it', async () => {
    const sequence = generate(1002);
    // Ruche gets a different label for the first network, as if it had stored the wrong one.
    const [first] = sequence.steps;
    const planted = JSON.parse(JSON.stringify(first).replace('"seed":', '"planted":"1","seed":'));
    const list = { kind: 'api', method: 'GET', path: '/networks' } as const;
    const original = { ...sequence, steps: [...sequence.steps.slice(0, 3), list] };
    const expected = await reference.run(original);
    const actual = await (servers.get('embedded') as Server).run({
      ...original,
      steps: original.steps.with(0, planted),
    });
    expect(report(original, expected, compare(original, 'embedded', expected, actual))).toMatch(
      /SEED=1002.*POST \/networks\/create.*> GET \/networks.*Labels\.planted\s+Docker: \(absent\)\s+Ruche: +"1"$/s,
    );
  });

  test('has no unlisted difference on either engine', async () => {
    const sequences = seeds.map(generate);
    const queue = sequences.values();
    const failures: string[] = [];
    const compared = { embedded: 0, docker: 0 };
    const work = async () => {
      for (const sequence of queue) {
        for (const result of await checkSeed(sequence)) {
          compared[result.engine] += result.compared;
          if (result.failure === undefined) continue;
          failures.push(`[${result.engine} engine] ${result.failure}`);
          console.error(failures.at(-1));
        }
        if (failures.length >= MAX_FAILURES) return;
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_SEEDS }, work));
    if (failures.length > 0) expect.fail(failures.join('\n\n'));
    if (seeds.length < SEED_COUNT) return;
    const total = sequences.flatMap(({ steps }) => steps).length;
    for (const engine of engineKinds) expect(compared[engine] / total, engine).toBeGreaterThan(MIN_COMPARED_FRACTION);
  });
});
