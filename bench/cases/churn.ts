import { assert } from '../../src/base/index.ts';
import { createLoops, type Loop } from '../../src/control/index.ts';
import { desiredReplicas, type NodeId, type Task } from '../../src/model/index.ts';
import type { Change, Commit } from '../../src/store/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import type { Bench } from '../runner/bench.ts';
import { collectGarbage } from '../runner/garbage.ts';
import { summarize } from '../runner/statistics.ts';
import type { CodecLog } from '../scheduler/codec-log.ts';
import { CountingView } from '../scheduler/counting-view.ts';
import { populateStore } from '../scheduler/fill.ts';
import { time } from '../scheduler/schedule.ts';

const SERVICES = 1_000;

/** Measures the time from a small change in a large cluster until the leader has fully reconciled it. */
export const bench: Bench = {
  name: 'churn',
  description:
    'reconcile and commit one change in memory with 10k nodes and 1M tasks (1k and 100k with --quick); time and objects read',
  async *run({ quick, only, progress, signal }) {
    progress('filling the store');
    const log = populateStore({
      nodes: quick ? 1_000 : 10_000,
      tasks: quick ? 100_000 : 1_000_000,
      services: SERVICES,
      state: 'running',
    });
    const leader = new Leader(log);
    leader.settle();
    for (const [name, change] of Object.entries(changes(log))) {
      if (signal.aborted) return;
      if (only !== undefined && !name.includes(only)) continue;
      progress(name);
      const { times, reads } = leader.measure(quick ? 20 : 100, change);
      yield summarize({ bench: 'churn', case: name, unit: 'ms' }, times);
      yield summarize({ bench: 'churn', case: `${name}: reads`, unit: 'objects' }, reads);
    }
  },
};

/** Runs the leader's control loops on an in-memory log. */
class Leader {
  readonly #log: CodecLog;
  readonly #loops: readonly Loop[] = createLoops();
  readonly #random = new SeededRandom(2);

  constructor(log: CodecLog) {
    this.#log = log;
    for (const loop of this.#loops) loop.start(log.store);
  }

  /**
   * Runs twice as many rounds as requested. Half are timed on the plain store, and half count reads through a slower
   * counting view.
   */
  measure(rounds: number, change: (round: number) => readonly Change[]): { times: number[]; reads: number[] } {
    const times: number[] = [];
    const reads: number[] = [];
    collectGarbage();
    for (let round = 0; round < 2 * rounds; round++) {
      this.#log.commit([{ preconditions: [], changes: change(round) }], (commit) => this.#mark(commit));
      if (round % 2 === 0) times.push(time(() => this.settle()));
      else {
        const counting = new CountingView(this.#log.store);
        this.settle(counting);
        reads.push(counting.reads);
      }
    }
    return { times, reads };
  }

  settle({ view }: Pick<CountingView, 'view'> = { view: this.#log.store }): void {
    for (const loop of this.#loops) {
      for (;;) {
        const transactions = loop.reconcile(view, { now: this.#log.storeTime, random: this.#random });
        if (transactions.length > 0) this.#log.commit(transactions, (commit) => this.#mark(commit));
        else if (loop.nextDeadline() !== Number.NEGATIVE_INFINITY) break;
      }
    }
  }

  #mark(commit: Commit): void {
    for (const loop of this.#loops) loop.mark(commit);
  }
}

function changes(log: CodecLog): Readonly<Record<string, (round: number) => readonly Change[]>> {
  const tasks = Array.from(log.store.list('task'), ({ ID }) => ID);
  const nodes = Array.from(log.store.list('node'), ({ ID }) => ID);
  const services = Array.from(log.store.list('service'), ({ ID }) => ID);
  // A large stride keeps each round from finding the previous round's objects in the CPU cache.
  const pick = <T>(items: readonly T[], round: number): T => {
    const item = items[(round * 7_919) % items.length];
    assert(item !== undefined, 'the list is not empty');
    return item;
  };
  return {
    'one task fails': (round) => {
      const task = log.store.get('task', pick(tasks, round));
      assert(task?.Status.State === 'running', 'each round picks a running task');
      const object: Task = {
        ...task,
        Status: { ...task.Status, State: 'failed', Message: 'started', Err: 'task: non-zero exit (1)' },
        Internal: { ...task.Internal, AppliedAt: log.storeTime },
      };
      return [{ kind: 'put', table: 'task', object }];
    },
    'scale up by one': (round) => scaleService(log, pick(services, round), 1),
    'scale down by one': (round) => scaleService(log, pick(services, round), -1),
    'one node fails': (round) => [markNodeDown(log, pick(nodes, round))],
  };
}

function scaleService(log: CodecLog, id: string, delta: number): readonly Change[] {
  const service = log.store.get('service', id);
  assert(service !== undefined, 'each round picks an existing service');
  const Replicas = desiredReplicas(service.Spec) + delta;
  const object = { ...service, Spec: { ...service.Spec, Mode: { Replicated: { Replicas } } } };
  return [{ kind: 'put', table: 'service', object, newVersion: true }];
}

function markNodeDown(log: CodecLog, id: NodeId): Change {
  const node = log.store.get('node', id);
  assert(node?.Status.State === 'ready', 'each round picks a ready node');
  return { kind: 'put', table: 'node', object: { ...node, Status: { ...node.Status, State: 'down' } } };
}
