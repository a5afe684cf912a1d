import { assert } from '../../src/base/index.ts';
import type { ContainerEvent } from '../../src/engine/index.ts';
import type { Commit } from '../../src/store/index.ts';
import { defaultPlan, type Scenario } from '../../test/sim/index.ts';
import type { Request } from '../../test/sim/plan/request.ts';
import { drive, ms } from '../../test/sim/virtual/index.ts';
import type { Host } from '../../test/sim/world/host.ts';
import { defaultSeams } from '../../test/sim/world/seams.ts';
import { World } from '../../test/sim/world/world.ts';
import type { Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const REPLICAS = 20;
const WORKERS = 4;
const MONITOR_MS = 5_000;
const CREATE_AT_MS = 5_000;
const UPDATE_AT_MS = 30_000;

/** Measures, in simulated time, the overhead of a rolling update beyond stopping, starting and monitoring the tasks. */
export const bench: Bench = {
  name: 'rollout',
  description: `stop-first update of ${REPLICAS} replicas on the simulated engine, in virtual ms; baseline: all stops and starts plus the monitor period`,
  async *run({ quick, only, signal }) {
    for (const parallelism of [1, 4]) {
      const name = parallelism === 1 ? 'replicas, parallelism 1' : `replicas, parallelism ${parallelism}`;
      if (signal.aborted || (only !== undefined && !name.includes(only))) continue;
      const samples: number[] = [];
      const baselines: number[] = [];
      for (let seed = 1; seed <= (quick ? 2 : 10); seed++) {
        const { elapsedMs, baseline } = await rollOut(seed, parallelism);
        samples.push(elapsedMs);
        baselines.push(baseline / parallelism + MONITOR_MS);
      }
      yield summarize({ bench: 'rollout', case: `${REPLICAS} ${name}`, unit: 'ms' }, samples, baselines);
    }
  },
};

const serviceOptions = (parallelism: number) => ({
  mode: 'replicated' as const,
  replicas: REPLICAS,
  image: 'steady:1',
  order: 'stop-first' as const,
  parallelism,
  updateDelayMs: 0,
  monitorMs: MONITOR_MS,
  failureAction: 'pause' as const,
  condition: 'any' as const,
  restartDelayMs: 5_000,
  maxAttempts: 0,
  graceMs: 10_000,
  milliCpus: 0,
});

/**
 * Runs a rolling update on a cluster without faults. Returns its duration and the total time of its stops and starts.
 */
async function rollOut(
  seed: number,
  parallelism: number,
): Promise<{ readonly elapsedMs: number; readonly baseline: number }> {
  const plan = {
    ...defaultPlan,
    cluster: { ...defaultPlan.cluster, workers: WORKERS },
    faults: [],
    workload: { ...defaultPlan.workload, services: 0 },
  };
  const scenario: Scenario = { seed, plan, events: [] };
  const world = new World({ scenario, seams: defaultSeams });
  const observer = new RolloutObserver(world);
  world.observers.push(observer);
  const send = (atMs: number, request: Request) => world.timeline.at(ms(atMs), () => world.client.send(request));
  world.timeline.after(0, () => world.startCluster());
  send(CREATE_AT_MS, { kind: 'create', service: 'web', defaultSpec: serviceOptions(parallelism) });
  send(UPDATE_AT_MS, { kind: 'update', service: 'web', defaultSpec: { image: 'steady:2' } });
  await drive(world.timeline, {
    isDone: () => observer.completedMs !== undefined || world.failure !== undefined,
    onError: (error) => {
      throw error;
    },
  });
  assert(world.failure === undefined, 'the simulation has no failure', { failure: world.failure?.text });
  assert(observer.startedMs !== undefined && observer.completedMs !== undefined, 'the update started and completed');
  assert(observer.stops === REPLICAS && observer.starts === REPLICAS, 'each replica was replaced exactly once');
  return { elapsedMs: observer.completedMs - observer.startedMs, baseline: observer.busyMs };
}

class RolloutObserver {
  startedMs: number | undefined;
  completedMs: number | undefined;
  stops = 0;
  starts = 0;
  /** The total duration of all stops and starts. */
  busyMs = 0;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  onCommit(commit: Commit): void {
    for (const { table, after } of commit.changes) {
      if (table !== 'service') continue;
      if (after?.UpdateStatus?.State === 'updating') this.startedMs ??= this.#nowMs();
      if (after?.UpdateStatus?.State === 'completed') this.completedMs = this.#nowMs();
    }
  }

  /** Adds the time from an engine start or stop call to the resulting container event. */
  onContainerEvent(host: Host, { kind, id }: ContainerEvent): void {
    if (this.startedMs === undefined || (kind !== 'died' && kind !== 'started')) return;
    const expectedOperation = kind === 'died' ? 'stop' : 'start';
    const call = host.engine.calls.findLast(
      ({ operation, target }) => operation === expectedOperation && target === id,
    );
    assert(call !== undefined, 'every container event follows an engine call');
    this.busyMs += host.wall() - call.at;
    if (kind === 'died') this.stops++;
    else this.starts++;
  }

  #nowMs(): number {
    return this.#world.timeline.now / 1_000;
  }
}
