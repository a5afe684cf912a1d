import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { MemoryLog, settle } from '../../test/support/replication/fixtures.ts';
import { cluster, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import { messageOf } from '../base/index.ts';
import { type LeaderJob, putIfUnchanged } from '../control/index.ts';
import { nextTurn, replicationError } from '../replication/index.ts';
import { type Outcome, storeError, type Transaction } from '../store/index.ts';
import { JobRunner } from './job-runner.ts';

const TIMEOUT_MS = 5_000;

interface Call extends PromiseWithResolvers<string> {
  readonly input: string;
  readonly signal: AbortSignal;
}

/** Starts a job that answers the label `question` of each node in its label `answer`. The test settles each call. */
function setUp(overrides: Partial<LeaderJob<string, string>> = {}, caughtUp = () => Promise.resolve()) {
  const store = cluster({ nodes: 0 });
  const clock = new ManualClock();
  const log = new MemoryLog();
  const calls: Call[] = [];
  const labels = (id: string) => store.get('node', id)?.Spec.Labels;
  const job: LeaderJob<string, string> = {
    name: 'answer',
    timeoutMs: TIMEOUT_MS,
    backoff: { initialMs: 1_000, maxMs: 3_000 },
    concurrency: 2,
    keys: (view) => [...view.list('node')].map(({ ID }) => ID),
    changedKeys: ({ changes }) => changes.map(({ id }) => id),
    input: (_view, id) => labels(id)?.question,
    dueAt: (_view, id) => (labels(id)?.answer === undefined ? 0 : undefined),
    perform(input, signal) {
      const call = { input, signal, ...Promise.withResolvers<string>() };
      calls.push(call);
      return call.promise;
    },
    record(view, id, outcome) {
      const node = view.get('node', id) ?? expect.unreachable('the key has no input');
      const added =
        outcome.kind === 'succeeded'
          ? { answer: outcome.result }
          : { error: `${outcome.failures}: ${messageOf(outcome.error)}` };
      return putIfUnchanged('node', { ...node, Spec: { ...node.Spec, Labels: { ...node.Spec.Labels, ...added } } });
    },
    ...overrides,
  };
  /** Each of these runs before one proposal, and can reject it or conflict with it. */
  const interferences: Array<() => void> = [];
  const submit = async (transaction: Transaction): Promise<Outcome> => {
    interferences.shift()?.();
    const entry = { version: 1, epoch: 1, storeTime: store.storeTime, transactions: [transaction] } as const;
    return store.apply(store.index + 1, entry).outcomes[0] ?? expect.unreachable('no outcome');
  };
  const ports = { clock, log, nextTurn, caughtUp, random: new SeededRandom(1), storeNow: () => clock.now() };
  const runner = new JobRunner({ ...ports, job, view: store, proposer: { submit } });
  store.onCommit((commit) => runner.onCommit(commit));
  const ask = (id: string, question: string) => {
    const node = nodeObject({ id });
    write(store, [put('node', { ...node, Spec: { ...node.Spec, Labels: { question } } })]);
  };
  const advance = async (ms: number) => {
    await settle();
    clock.advance(ms);
    await settle();
  };
  ask('a', 'first');
  runner.start();
  return { store, clock, log, runner, calls, interferences, labels, ask, advance };
}

test('works on existing and new keys, stores the results, and then sets no timer', async () => {
  const { calls, labels, ask, clock } = setUp();
  await settle();
  ask('b', 'second');
  await settle();
  for (const call of calls) call.resolve(`${call.input}!`);
  await settle();
  expect([labels('a')?.answer, labels('b')?.answer, calls.length]).toEqual(['first!', 'second!', 2]);
  expect(clock.nextTimer()).toBeUndefined();
});

test('does no I/O until the leader has caught up', async () => {
  let isCaughtUp = false;
  const barrier = () => (isCaughtUp ? Promise.resolve() : Promise.reject(new Error('no leader')));
  const { calls, ask, advance } = setUp({}, barrier);
  ask('b', 'second');
  await advance(1_000);
  expect(calls).toEqual([]);
  isCaughtUp = true;
  await advance(1_000);
  expect(calls).toHaveLength(2);
});

test('stores each failure, and doubles the delay up to its maximum', async () => {
  const { calls, labels, advance } = setUp();
  await settle();
  for (const [index, delayMs] of [1_000, 2_000, 3_000, 3_000].entries()) {
    calls[index]?.reject(new Error('refused'));
    await advance(delayMs - 1);
    expect([calls.length, labels('a')?.error]).toEqual([index + 1, `${index + 1}: refused`]);
    await advance(1);
    expect(calls).toHaveLength(index + 2);
  }
});

test('fails an attempt at its deadline, even if the I/O ignores the signal', async () => {
  const { calls, labels, advance } = setUp();
  await advance(TIMEOUT_MS);
  expect(calls[0]?.signal.aborted).toBe(true);
  expect(labels('a')?.error).toContain('answer for a');
  await advance(1_000);
  expect(calls).toHaveLength(2);
});

test('limits concurrency, and does not count the wait toward the deadline', async () => {
  const { calls, ask, advance } = setUp();
  ask('b', 'second');
  ask('c', 'third');
  await advance(TIMEOUT_MS - 1);
  expect(calls).toHaveLength(2);
  calls[0]?.resolve('done');
  await advance(TIMEOUT_MS - 1);
  expect(calls[2]).toMatchObject({ input: 'third', signal: { aborted: false } });
});

test('cancels running and waiting attempts when it stops, and stores nothing', async () => {
  const { calls, ask, runner, store, clock, log } = setUp({ concurrency: 1 });
  ask('b', 'second');
  await settle();
  const { index } = store;
  runner.stop();
  calls[0]?.resolve('late');
  await settle();
  expect(calls.map(({ signal }) => signal.aborted)).toEqual([true]);
  expect([store.index, clock.nextTimer(), log.events]).toEqual([index, undefined, []]);
});

test('cancels an attempt when its object is removed', async () => {
  const { calls, store } = setUp();
  await settle();
  write(store, [{ kind: 'remove', table: 'node', id: 'a' }]);
  await settle();
  expect(calls.map(({ signal }) => signal.aborted)).toEqual([true]);
});

test('discards a result that arrives in the same turn as a new input', async () => {
  const { calls, labels, ask } = setUp();
  await settle();
  ask('a', 'changed');
  calls[0]?.resolve('stale');
  await settle();
  expect([labels('a'), calls[1]?.input]).toEqual([{ question: 'changed' }, 'changed']);
});

test('ends the backoff when the input changes', async () => {
  const { calls, ask } = setUp();
  await settle();
  calls[0]?.reject(new Error('wrong password'));
  await settle();
  ask('a', 'corrected');
  await settle();
  expect(calls[1]?.input).toBe('corrected');
});

test('stores a result soon after a conflict', async () => {
  const { calls, labels, ask, interferences, advance } = setUp();
  await settle();
  interferences.push(() => ask('a', 'first'));
  calls[0]?.resolve('awaited');
  await advance(10);
  expect(labels('a')?.answer).toBe('awaited');
});

test('stores a result after a conflict and a rejected proposal without repeating the I/O', async () => {
  const { calls, labels, ask, interferences, advance } = setUp();
  await settle();
  interferences.push(
    () => ask('a', 'first'),
    () => {
      throw replicationError('manager-stopping');
    },
  );
  calls[0]?.resolve('expensive');
  await advance(1_000);
  expect(labels('a')?.answer).toBeUndefined();
  await advance(1_000);
  expect([labels('a')?.answer, calls.length]).toEqual(['expensive', 1]);
});

test('reports a result that can never be stored as a failure', async () => {
  const { calls, labels, interferences } = setUp();
  await settle();
  interferences.push(() => {
    throw storeError('transaction-too-large', { size: '2 MiB', limit: '1 MiB' });
  });
  calls[0]?.resolve('huge');
  await settle();
  expect(labels('a')).toEqual({ question: 'first', error: expect.stringContaining('2 MiB') });
});

test.each([
  ['at its interval', 90_000, 90_000],
  ['no faster than the initial backoff', 0, 1_000],
])('repeats a check that stores nothing %s', async (_, intervalMs, expectedMs) => {
  const { calls, advance } = setUp({
    dueAt: (_view, _id, lastSuccessAt) => (lastSuccessAt === undefined ? 0 : lastSuccessAt + intervalMs),
    record: () => undefined,
  });
  await settle();
  calls[0]?.resolve('unchanged');
  await advance(expectedMs - 1);
  expect(calls).toHaveLength(1);
  await advance(1);
  expect(calls).toHaveLength(2);
});

test('continues with other keys when the job throws for one, and retries that key later', async () => {
  let isBroken = true;
  const dueAt = (_view: unknown, id: string) => {
    if (id === 'a' && isBroken) throw new Error('bug');
    return id === 'a' || isBroken ? 0 : undefined;
  };
  const { calls, ask, log, advance } = setUp({ dueAt });
  ask('b', 'second');
  await settle();
  expect(log.events).toEqual([expect.stringContaining('unexpected error')]);
  isBroken = false;
  await advance(30_000);
  expect(calls.map(({ input }) => input)).toEqual(['second', 'first']);
});

test('lists all keys again after the job threw for a commit', async () => {
  const changedKeys = () => {
    throw new Error('bug');
  };
  const { calls, ask, advance } = setUp({ changedKeys });
  await settle();
  calls[0]?.resolve('done');
  ask('b', 'second');
  await advance(30_000);
  expect(calls.map(({ input }) => input)).toEqual(['first', 'second']);
});
