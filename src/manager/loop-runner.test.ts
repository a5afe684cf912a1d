// @slow

import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { MemoryLog, settle } from '../../test/support/replication/fixtures.ts';
import { cluster, nodeObject, put, serviceObject, taskObject, write } from '../../test/support/store/fixtures.ts';
import { AssertionFailed, baseError, type Instant } from '../base/index.ts';
import type { Loop, LoopContext } from '../control/index.ts';
import { nextTurn, replicationError } from '../replication/index.ts';
import { type Commit, type Outcome, type Store, storeError, type Transaction, type View } from '../store/index.ts';
import { LoopRunner } from './loop-runner.ts';

/** A loop that records the calls that it receives and returns the transactions that the test scripts. */
class ScriptedLoop implements Loop {
  readonly name = 'scripted';
  readonly calls: string[] = [];
  decide: (view: View, context: LoopContext) => readonly Transaction[] = () => [];
  reconcileInSteps?: NonNullable<Loop['reconcileInSteps']>;
  dependsOn?: NonNullable<Loop['dependsOn']>;
  deadline: Instant | undefined;

  start(): undefined {
    this.calls.push('start');
  }

  mark(commit: Commit): void {
    this.calls.push(
      `mark ${commit.changes.map(({ id, before, after }) => `${id}:${before ? 1 : 0}${after ? 1 : 0}`).join()}`,
    );
  }

  reconcile(view: View, context: LoopContext): readonly Transaction[] {
    this.calls.push('reconcile');
    return this.decide(view, context);
  }

  nextDeadline(): Instant | undefined {
    return this.deadline;
  }
}

type Submit = (transactions: readonly Transaction[], store: Store) => Promise<PromiseSettledResult<Outcome>[]>;

/** An ideal proposer that applies all transactions immediately in one entry. */
const applyImmediately: Submit = async (transactions, store) => {
  const { outcomes } = store.apply(store.index + 1, { version: 1, epoch: 1, storeTime: store.storeTime, transactions });
  return outcomes.map((value) => ({ status: 'fulfilled', value }));
};

function setUp() {
  const store = cluster();
  const clock = new ManualClock();
  const loop = new ScriptedLoop();
  const log = new MemoryLog();
  const proposer = { submit: applyImmediately };
  const view = { pins: 0 };
  const runner = new LoopRunner({
    loop,
    view: store,
    proposer: { submitAll: (transactions) => proposer.submit(transactions, store) },
    clock,
    random: new SeededRandom(1),
    storeNow: () => clock.now(),
    nextTurn,
    pinView: () => {
      view.pins++;
      return () => {
        view.pins--;
      };
    },
    log,
  });
  store.onCommit((commit) => runner.onCommit(commit));
  return { store, clock, loop, log, runner, proposer, view };
}

const create = (number: number): Transaction => ({
  preconditions: [{ kind: 'absent', table: 'node', id: `node${number}` }],
  changes: [put('node', nodeObject({}, number))],
});

test('starts the loop on leadership and reconciles once for all commits of a turn', async () => {
  const { store, loop, runner } = setUp();
  write(store, [put('node', nodeObject({}, 1))]);
  await settle();
  expect(loop.calls).toEqual([]);
  runner.start();
  await settle();
  expect(loop.calls.splice(0)).toEqual(['start', 'reconcile']);
  write(store, [put('node', nodeObject({}, 2))]);
  write(store, [put('node', nodeObject({}, 3))]);
  await settle();
  expect(loop.calls.splice(0)).toEqual(['mark node2:01', 'mark node3:01', 'reconcile']);
  runner.stop();
  write(store, [put('node', nodeObject({}, 4))]);
  await settle();
  expect(loop.calls).toEqual([]);
});

test('ignores the commits that a loop does not depend on, and keeps its deadline', async () => {
  const { store, clock, loop, runner } = setUp();
  loop.dependsOn = ({ id }) => id === 'node2';
  loop.deadline = clock.now() + 1_000;
  runner.start();
  await settle();
  loop.calls.length = 0;
  write(store, [put('node', nodeObject({}, 1))]);
  await settle();
  expect(loop.calls).toEqual([]);
  loop.deadline = undefined;
  clock.advance(1_000);
  await settle();
  expect(loop.calls.splice(0)).toEqual(['reconcile']);
  write(store, [put('node', nodeObject({}, 3)), put('node', nodeObject({}, 2))]);
  await settle();
  expect(loop.calls).toEqual(['mark node3:01,node2:01', 'reconcile']);
});

test('reconciles again only after its proposals are committed and marked', async () => {
  const { store, loop, runner, proposer } = setUp();
  let finish = () => undefined as unknown;
  proposer.submit = async (transactions) => {
    await new Promise<void>((resolve) => {
      finish = resolve;
    });
    return applyImmediately(transactions, store);
  };
  loop.decide = (view) => (view.get('node', 'node1') === undefined ? [create(1)] : []);
  runner.start();
  await settle();
  write(store, [put('node', nodeObject({}, 9))]);
  await settle();
  expect(loop.calls).toEqual(['start', 'reconcile', 'mark node9:01']);
  finish();
  await settle();
  expect(loop.calls).toEqual(['start', 'reconcile', 'mark node9:01', 'mark node1:01', 'reconcile']);
});

test('yields between the steps of a pass and pins the view until the last step', async () => {
  const { loop, runner, view } = setUp();
  let turns = 0;
  loop.reconcileInSteps = function* () {
    for (let step = 0; step < 3; step++) {
      loop.calls.push(`step ${step}, ${view.pins} pins`);
      setImmediate(() => turns++);
      yield;
    }
    loop.calls.push(`${turns} turns`);
    return [];
  };
  runner.start();
  await settle();
  expect(loop.calls).toEqual(['start', 'step 0, 1 pins', 'step 1, 1 pins', 'step 2, 1 pins', '3 turns']);
  expect(view.pins).toBe(0);
});

test('discards a pass and releases the view when leadership is lost', async () => {
  const { store, loop, runner, view } = setUp();
  loop.reconcileInSteps = function* () {
    runner.stop();
    yield;
    return [create(1)];
  };
  runner.start();
  await settle();
  expect([store.count('node'), view.pins]).toEqual([0, 0]);
});

test('marks the objects of a conflicting transaction again with their current state', async () => {
  const { store, loop, runner, proposer } = setUp();
  let isFirst = true;
  loop.decide = () => {
    if (!isFirst) return [];
    isFirst = false;
    return [create(1), create(2)];
  };
  proposer.submit = async (transactions) => {
    write(store, [put('node', nodeObject({}, 1))]);
    return applyImmediately(transactions, store);
  };
  runner.start();
  await settle();
  expect(loop.calls).toEqual(['start', 'reconcile', 'mark node1:01', 'mark node2:01', 'mark node1:11', 'reconcile']);
});

test('marks rejected proposals again and retries after a delay', async () => {
  const { loop, runner, proposer, clock, log, store } = setUp();
  loop.decide = (view) => (view.get('node', 'node1') === undefined ? [create(1)] : []);
  proposer.submit = async (transactions) => transactions.map(() => ({ status: 'rejected', reason: new Error('full') }));
  runner.start();
  await settle();
  expect(loop.calls).toEqual(['start', 'reconcile', 'mark node1:10']);
  expect(log.events).toEqual(['warn failed to commit loop changes']);
  clock.advance(999);
  await settle();
  expect(loop.calls).toHaveLength(3);
  proposer.submit = applyImmediately;
  clock.advance(1);
  await settle();
  expect(store.get('node', 'node1')).toBeDefined();
});

test('reports an oversized transaction to the loop without backing off', async () => {
  const { loop, runner, proposer, log, store } = setUp();
  const rejected: Transaction[] = [];
  const scripted: Loop = loop;
  scripted.onRejected = (transaction) => rejected.push(transaction);
  loop.decide = (view) =>
    view.get('node', 'node2') === undefined && rejected.length < 2 ? [create(1), create(2)] : [];
  proposer.submit = async ([, ...others], to) => [
    { status: 'rejected', reason: storeError('transaction-too-large', { size: '2 MB', limit: '1 MB' }) },
    ...(await applyImmediately(others, to)),
  ];
  runner.start();
  await settle();
  expect(rejected).toEqual([create(1)]);
  expect(loop.calls).toEqual(['start', 'reconcile', 'mark node2:01', 'mark node1:10', 'reconcile']);
  expect(store.get('node', 'node2')).toBeDefined();
  expect(log.events).toEqual([]);
});

test('does not reconcile while the outcome of a proposal is unknown', async () => {
  const { loop, runner, proposer, clock, log, store } = setUp();
  loop.decide = (view) => (view.get('node', 'node1') === undefined ? [create(1)] : []);
  let hung: readonly Transaction[] = [];
  const timeoutParams = { what: 'the change', timeoutMs: 20_000 };
  proposer.submit = async (transactions) => {
    if (hung.length > 0)
      return transactions.map(() => ({ status: 'rejected', reason: baseError('deadline-exceeded', timeoutParams) }));
    hung = transactions;
    return transactions.map(() => ({ status: 'rejected', reason: replicationError('outcome-unknown') }));
  };
  runner.start();
  await settle();
  for (let second = 0; second < 10; second++) {
    clock.advance(1_000);
    await settle();
  }
  expect(loop.calls).toEqual(['start', 'reconcile']);
  expect(log.events.slice(0, 2)).toEqual(['warn failed to commit loop changes', 'warn Raft log is not responding']);
  // The Raft log recovers, and the stalled proposal is applied before the new one.
  proposer.submit = async (transactions) => {
    await applyImmediately(hung, store);
    proposer.submit = applyImmediately;
    return applyImmediately(transactions, store);
  };
  clock.advance(1_000);
  await settle();
  clock.advance(1_000);
  await settle();
  expect(loop.calls.slice(2, 6)).toEqual(['mark node1:01', 'mark ', 'mark node1:11', 'reconcile']);
});

test('wakes the loop at its deadline', async () => {
  const { loop, runner, clock } = setUp();
  loop.deadline = 5_000;
  loop.decide = (_view, { now }) => {
    if (now >= 5_000) loop.deadline = undefined;
    return [];
  };
  runner.start();
  await settle();
  clock.advance(4_999);
  await settle();
  expect(loop.calls).toEqual(['start', 'reconcile']);
  clock.advance(1);
  await settle();
  expect(loop.calls).toEqual(['start', 'reconcile', 'reconcile']);
});

test('restarts a loop that throws with increasing backoff and logs the object', async () => {
  const { loop, runner, clock, log, store } = setUp();
  loop.decide = () => {
    throw new AssertionFailed('two tasks run in one slot', { id: 'service1' });
  };
  runner.start();
  await settle();
  write(store, [put('node', nodeObject({}, 1))]);
  await settle();
  expect(loop.calls).toEqual(['start', 'reconcile']);
  expect(log.fields[0]).toMatchObject({ loop: 'scripted', id: 'service1', backoffMs: 1_000 });
  clock.advance(1_000);
  await settle();
  expect(loop.calls).toEqual(['start', 'reconcile', 'start', 'reconcile']);
  clock.advance(1_000);
  await settle();
  expect(loop.calls).toHaveLength(4);
  loop.decide = () => [];
  clock.advance(1_000);
  await settle();
  expect(loop.calls).toHaveLength(6);
  expect(log.events).toEqual(['error loop failed', 'error loop failed']);
});

test('restarts a loop whose nextDeadline throws', async () => {
  const { loop, runner, clock, log } = setUp();
  const fails = (): never => {
    throw new Error('no such task');
  };
  const nextDeadline = loop.nextDeadline;
  loop.nextDeadline = fails;
  runner.start();
  await settle();
  expect(log.events).toEqual(['error loop failed']);
  loop.nextDeadline = nextDeadline;
  clock.advance(1_000);
  await settle();
  expect(loop.calls).toEqual(['start', 'reconcile', 'start', 'reconcile']);
});

test('logs an object that the loop quarantines', async () => {
  const { loop, runner, log } = setUp();
  loop.decide = (_view, context) => {
    context.onQuarantined?.({ loop: 'scripted', key: 'service1', error: new Error('bug'), until: 30_000 });
    return [];
  };
  runner.start();
  await settle();
  expect(log.events).toEqual(['error object quarantined']);
  expect(log.fields[0]).toMatchObject({ key: 'service1', error: 'bug', until: 30_000 });
});

test('backs off a loop that spins without making progress', async () => {
  const { loop, runner, log, clock } = setUp();
  loop.deadline = Number.NEGATIVE_INFINITY;
  runner.start();
  await settle(1_100);
  expect(log.events).toEqual(['error loop is spinning without making progress']);
  const callCount = loop.calls.length;
  await settle(20);
  expect(loop.calls).toHaveLength(callCount);
  loop.deadline = undefined;
  clock.advance(1_000);
  await settle();
  expect(loop.calls).toHaveLength(callCount + 1);
});

test('allows more idle passes when the store has many tasks', async () => {
  const { loop, runner, log, store } = setUp();
  write(store, [put('service', serviceObject())]);
  const tasks = Array.from({ length: 25_000 }, (_, number) => put('task', taskObject(store, {}, number + 1)));
  write(store, tasks);
  loop.deadline = Number.NEGATIVE_INFINITY;
  runner.start();
  await settle(1_050);
  expect(log.events).toEqual([]);
  await settle(100);
  expect(log.events).toEqual(['error loop is spinning without making progress']);
});
