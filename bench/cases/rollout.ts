import { assert } from '../../src/base/index.ts';
import type { ContainerEvent } from '../../src/engine/index.ts';
import type { Commit } from '../../src/store/index.ts';
import { defaultPlan, type Scenario } from '../../test/sim/index.ts';
import type { Request } from '../../test/sim/plan/request.ts';
import { drive, ms } from '../../test/sim/virtual/index.ts';
import type { Host } from '../../test/sim/world/host.ts';
import { untouched } from '../../test/sim/world/seams.ts';
import { World } from '../../test/sim/world/world.ts';
import type { Bench } from '../runner/bench.ts';
import { summarise } from '../runner/statistics.ts';

const REPLICAS = 20;
const WORKERS = 4;
const MONITOR_MS = 5_000;
const CREATE_AT_MS = 5_000;
const UPDATE_AT_MS = 30_000;

/** What a roll-out adds to the time that stopping, starting and watching take, on the simulator's clock. */
export const bench: Bench = {
  name: 'rollout',
  about: `${REPLICAS} replicas on the simulated engine, stop-first, virtual ms; floor: all stops and starts, and the monitor`,
  async *run({ quick, host, only, signal }) {
    if (host !== undefined) return;
    for (const parallelism of [1, 4]) {
      const name = parallelism === 1 ? 'one by one' : `by ${parallelism}`;
      if (signal.aborted || (only !== undefined && !name.includes(only))) continue;
      const samples: number[] = [];
      const floors: number[] = [];
      for (let seed = 1; seed <= (quick ? 2 : 10); seed++) {
        const { took, floor } = await rollOut(seed, parallelism);
        samples.push(took);
        floors.push(floor / parallelism + MONITOR_MS);
      }
      yield summarise({ bench: 'rollout', case: `${REPLICAS} ${name}`, unit: 'ms' }, samples, floors);
    }
  },
};

const wish = (parallelism: number) => ({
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

/** One cluster in which nothing goes wrong; how long the roll-out took, and the sum of its stops and starts. */
async function rollOut(seed: number, parallelism: number): Promise<{ readonly took: number; readonly floor: number }> {
  const plan = {
    ...defaultPlan,
    cluster: { ...defaultPlan.cluster, workers: WORKERS },
    faults: [],
    workload: { ...defaultPlan.workload, services: 0 },
  };
  const scenario: Scenario = { seed, plan, events: [] };
  const world = new World({ scenario, seams: untouched });
  const watch = new Watch(world);
  world.observers.push(watch);
  const send = (atMs: number, request: Request) => world.timeline.at(ms(atMs), () => world.client.send(request));
  world.timeline.after(0, () => world.begin());
  send(CREATE_AT_MS, { kind: 'create', service: 'web', wish: wish(parallelism) });
  send(UPDATE_AT_MS, { kind: 'update', service: 'web', wish: { image: 'steady:2' } });
  await drive(world.timeline, {
    isOver: () => watch.completedMs !== undefined || world.failure !== undefined,
    onError: (error) => {
      throw error;
    },
  });
  assert(world.failure === undefined, 'nothing goes wrong', { failure: world.failure?.text });
  assert(watch.startedMs !== undefined && watch.completedMs !== undefined, 'the roll-out began and ended');
  assert(watch.stops === REPLICAS && watch.starts === REPLICAS, 'each replica was replaced once');
  return { took: watch.completedMs - watch.startedMs, floor: watch.busyMs };
}

class Watch {
  startedMs: number | undefined;
  completedMs: number | undefined;
  stops = 0;
  starts = 0;
  /** All stops and starts, one after the other. */
  busyMs = 0;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  committed(commit: Commit): void {
    for (const { table, after } of commit.changes) {
      if (table !== 'service') continue;
      if (after?.UpdateStatus?.State === 'updating') this.startedMs ??= this.#nowMs();
      if (after?.UpdateStatus?.State === 'completed') this.completedMs = this.#nowMs();
    }
  }

  /** From the engine's order to the end of what it ordered. */
  container(host: Host, { kind, id }: ContainerEvent): void {
    if (this.startedMs === undefined || (kind !== 'died' && kind !== 'started')) return;
    const order = kind === 'died' ? 'stop' : 'start';
    const call = host.engine.calls.findLast(({ operation, target }) => operation === order && target === id);
    assert(call !== undefined, 'nothing happens without an order');
    this.busyMs += host.wall() - call.at;
    if (kind === 'died') this.stops++;
    else this.starts++;
  }

  #nowMs(): number {
    return this.#world.timeline.now / 1_000;
  }
}
