import { assert } from '../../src/base/index.ts';
import { createLoops, type Loop } from '../../src/control/index.ts';
import { desiredReplicas, type NodeId, type Task } from '../../src/model/index.ts';
import type { Change, Commit } from '../../src/store/index.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import type { Bench } from '../runner/bench.ts';
import { collectGarbage } from '../runner/garbage.ts';
import { summarise } from '../runner/statistics.ts';
import type { CodecLog } from '../scheduler/codec-log.ts';
import { CountingView } from '../scheduler/counting-view.ts';
import { filled } from '../scheduler/fill.ts';
import { time } from '../scheduler/schedule.ts';

const SERVICES = 1_000;

/** A small change in a large cluster: until the leader has nothing more to do about it. */
export const bench: Bench = {
  name: 'churn',
  about:
    'one change in 10k nodes with 1M tasks (1k and 100k with --quick), decided and committed in memory: ms, objects read',
  async *run({ quick, host, only, progress, signal }) {
    if (host !== undefined) return;
    progress('filling the store');
    const log = filled({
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
      yield summarise({ bench: 'churn', case: name, unit: 'ms' }, times);
      yield summarise({ bench: 'churn', case: `${name}: read`, unit: 'objects' }, reads);
    }
  },
};

/** The leader's loops on a log in memory. */
class Leader {
  readonly #log: CodecLog;
  readonly #loops: readonly Loop[] = createLoops();
  readonly #random = new SeededRandom(2);

  constructor(log: CodecLog) {
    this.#log = log;
    for (const loop of this.#loops) loop.start(log.store);
  }

  /** Each round is done twice: timed on the bare store, and counted on one that counts, which takes longer. */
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
        const decided = loop.act(view, { now: this.#log.storeTime, random: this.#random });
        if (decided.length > 0) this.#log.commit(decided, (commit) => this.#mark(commit));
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
  // Far from each other, so that no round has the objects of the one before at hand.
  const pick = <T>(all: readonly T[], round: number): T => {
    const one = all[(round * 7_919) % all.length];
    assert(one !== undefined, 'one a round');
    return one;
  };
  return {
    'one task fails': (round) => {
      const task = log.store.get('task', pick(tasks, round));
      assert(task?.Status.State === 'running', 'a task a round');
      const object: Task = {
        ...task,
        Status: { ...task.Status, State: 'failed', Message: 'started', Err: 'task: non-zero exit (1)' },
        Internal: { ...task.Internal, AppliedAt: log.storeTime },
      };
      return [{ kind: 'put', table: 'task', object }];
    },
    'scale up by one': (round) => scaled(log, pick(services, round), 1),
    'scale down by one': (round) => scaled(log, pick(services, round), -1),
    'one node fails': (round) => [downed(log, pick(nodes, round))],
  };
}

function scaled(log: CodecLog, id: string, by: number): readonly Change[] {
  const service = log.store.get('service', id);
  assert(service !== undefined, 'a service a round');
  const Replicas = desiredReplicas(service.Spec) + by;
  const object = { ...service, Spec: { ...service.Spec, Mode: { Replicated: { Replicas } } } };
  return [{ kind: 'put', table: 'service', object, newVersion: true }];
}

function downed(log: CodecLog, id: NodeId): Change {
  const node = log.store.get('node', id);
  assert(node?.Status.State === 'ready', 'a node a round');
  return { kind: 'put', table: 'node', object: { ...node, Status: { ...node.Status, State: 'down' } } };
}
