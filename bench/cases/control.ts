import { assert } from '../../src/base/index.ts';
import type { Node, Service, Task } from '../../src/model/index.ts';
import { web } from '../../test/support/control/specs.ts';
import { World } from '../../test/support/control/world.ts';
import type { Bench, BenchOptions } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const NODES = 1000;
const TASKS = 10_000;

/** Measures the decision time of the leader's control loops, excluding the Raft log, the network and the engines. */
export const bench: Bench = {
  name: 'control',
  description: `control loop decisions for ${NODES} nodes and ${TASKS} tasks; ms on one thread`,
  async *run({ quick, only, progress, signal }: BenchOptions): AsyncIterable<Result> {
    for (const [name, measure] of Object.entries(cases)) {
      if (signal.aborted) return;
      if (only !== undefined && !name.includes(only)) continue;
      progress(name);
      yield summarize({ bench: 'control', case: name, unit: 'ms' }, measure(quick ? 5 : 25));
    }
  },
};

const cases: Readonly<Record<string, (rounds: number) => number[]>> = {
  /** The total time of all reconcile passes. */
  'create 10000': (rounds) => {
    const totals: number[] = [];
    for (let round = 0; round < Math.ceil(rounds / 5); round++) totals.push(sum(populate(round).passTimes));
    return totals;
  },
  'one pass of 500 changes': () => populate(1).passTimes,
  'create 1': (rounds) => {
    const { world } = populate(2);
    return repeat(rounds, (round) => {
      world.createService(spec(`one${round}`, 1));
      return settle(world);
    });
  },
  'replace 1 of 10000': (rounds) => {
    const { world, service } = populate(3);
    const tasks = world.tasks(service.ID);
    return repeat(rounds, (round) => {
      failTask(world, tasks[round]);
      return settle(world);
    });
  },
  'node down': (rounds) => {
    const { world, nodes } = populate(4);
    return repeat(rounds, (round) => {
      const node = nodes[round];
      assert(node !== undefined, 'there is a node for each round');
      world.setState(node.ID, 'down');
      return settle(world);
    });
  },
  'first pass of a new leader': (rounds) => {
    const { world } = populate(5);
    return repeat(rounds, () => {
      const startedAt = performance.now();
      world.changeLeader();
      world.decide();
      return performance.now() - startedAt;
    });
  },
};

interface PopulatedCluster {
  readonly world: World;
  readonly nodes: readonly Node[];
  readonly service: Service;
  readonly passTimes: number[];
}

function populate(seed: number): PopulatedCluster {
  const world = new World(seed, { isBare: true });
  const nodes = world.addNodes(NODES, { cpus: 64, memoryMiB: 65_536, labels: { zone: 'a' } });
  const service = world.createService(spec('web', TASKS));
  const passTimes: number[] = [];
  settle(world, passTimes);
  return { world, nodes, service, passTimes };
}

const spec = (name: string, replicas: number) =>
  web(replicas, {
    Name: name,
    TaskTemplate: {
      Resources: { Reservations: { NanoCPUs: 100_000_000 } },
      Placement: { Constraints: ['node.labels.zone==a'] },
    },
  });

function failTask(world: World, task: Task | undefined): void {
  assert(task !== undefined, 'there is a task for each round');
  const object: Task = { ...task, Status: { ...task.Status, State: 'failed', Message: 'started' } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'task', object }] }]);
}

/** Reconciles until no work remains and returns the total decision time in milliseconds. */
function settle(world: World, passTimes: number[] = []): number {
  for (;;) {
    const startedAt = performance.now();
    const transactions = world.decide();
    passTimes.push(performance.now() - startedAt);
    if (transactions.length === 0) return sum(passTimes);
    world.apply(transactions);
  }
}

const repeat = (rounds: number, measure: (round: number) => number) =>
  Array.from({ length: rounds }, (_, round) => measure(round));
const sum = (samples: readonly number[]) => samples.reduce((total, sample) => total + sample, 0);
