import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { lineToLog, MemoryWal, settle } from '../../test/support/replication/fixtures.ts';
import { nodeObject, put } from '../../test/support/store/fixtures.ts';
import { raftError } from '../raft/index.ts';
import { nextTurn, openLinkedLog, StoreMachine } from '../replication/index.ts';
import { decodeEntry, Store, type Transaction } from '../store/index.ts';
import {
  MAX_ENTRY_CHANGES,
  MAX_LANE_TRANSACTIONS,
  MAX_REQUEST_BYTES,
  PROPOSE_TIMEOUT_MS,
  Proposer,
} from './proposer.ts';
import { StoreClock } from './store-clock.ts';

async function setUp() {
  const wal = new MemoryWal();
  const store = new Store();
  const clock = new ManualClock(1_000);
  const machine = new StoreMachine(store, nextTurn);
  const line = lineToLog({ wal, recovered: wal.recovered(), clock, random: new SeededRandom(1) });
  const pulse = { snapshotInterval: 10_000, entriesForSlowFollowers: 0, isSnapshotWanted: false };
  const nothing = () => undefined;
  const log = await openLinkedLog({
    ...{ line, machine, clock, nextTurn, onFatal: nothing, onRemoved: nothing, onSnapshot: nothing },
    pulse: () => ({ ...pulse, storeTime: store.storeTime }),
  });
  const storeClock = new StoreClock(clock, () => store.storeTime);
  storeClock.start();
  const proposer = new Proposer({ log, machine, view: store, clock, storeNow: () => storeClock.now(), nextTurn });
  const commands = () => wal.recovered().records.filter(({ kind = 0 }) => kind === 0);
  const entries = () => commands().map(({ bytes }) => decodeEntry(bytes).transactions.length);
  return { wal, store, clock, log, proposer, entries };
}

const create = (number: number): Transaction => ({
  preconditions: [{ kind: 'absent', table: 'node', id: `node${number}` }],
  changes: [put('node', nodeObject({}, number))],
});

test('transactions of one turn share an entry, and so do those that arrive while one is under way', async () => {
  const { wal, proposer, entries, store } = await setUp();
  await Promise.all([proposer.submit(create(1), 'request'), proposer.submit(create(2), 'status')]);
  expect(entries()).toEqual([2]);
  wal.mood = 'slow';
  const first = proposer.submit(create(3), 'request');
  await settle();
  const others = [4, 5, 6].map((number) => proposer.submit(create(number), 'request'));
  wal.mood = 'good';
  wal.release();
  await Promise.all([first, ...others]);
  expect(entries()).toEqual([2, 1, 3]);
  expect(store.storeTime).toBe(1_000);
});

test('each learns what became of its own transaction', async () => {
  const { proposer, store } = await setUp();
  const outcomes = await proposer.submitAll([create(1), create(1), create(2)], 'control');
  expect(outcomes.map((one) => one.status === 'fulfilled' && one.value.applied)).toEqual([true, false, true]);
  expect(outcomes[1]).toMatchObject({ value: { failed: { kind: 'absent', id: 'node1' }, index: store.index } });
  expect(store.count('node')).toBe(2);
});

test('more than an entry holds is encoded in several turns, and comes out in order', async () => {
  const { proposer, entries, store } = await setUp();
  let turns = 0;
  let isDone = false;
  const count = () => {
    if (isDone) return;
    turns++;
    setImmediate(count);
  };
  setImmediate(count);
  const many = Array.from({ length: 3 * MAX_ENTRY_CHANGES + 1 }, (_, number) => create(number));
  const outcomes = await proposer.submitAll(many, 'status');
  isDone = true;
  expect(turns).toBeGreaterThanOrEqual(3);
  expect(outcomes.every((one) => one.status === 'fulfilled' && one.value.applied)).toBe(true);
  expect(entries().slice(0, 3)).toEqual([MAX_ENTRY_CHANGES, MAX_ENTRY_CHANGES, MAX_ENTRY_CHANGES]);
  expect([...store.list('node')].map(({ ID }) => ID)).toEqual(many.map((_, number) => `node${number}`));
});

test('a transaction that no store could apply is refused alone; those that shared its entry are applied', async () => {
  const { proposer, store } = await setUp();
  const broken = { preconditions: [], changes: [{ kind: 'put', table: 'task', object: { ID: 't' } } as never] };
  const [before, at, after] = await proposer.submitAll([create(1), broken, create(2)], 'control');
  expect([before?.status, after?.status]).toEqual(['fulfilled', 'fulfilled']);
  expect(at).toMatchObject({ status: 'rejected', reason: { code: 'entry-inapplicable' } });
  expect(store.count('node')).toBe(2);
});

test('what build throws comes out unchanged, and update sees view and store time', async () => {
  const { proposer, store } = await setUp();
  const problem = new Error('no such service');
  const failing = () => {
    throw problem;
  };
  await expect(proposer.update(failing)).rejects.toBe(problem);
  const outcome = await proposer.update((view, now) => {
    expect([view.count('node'), now]).toEqual([0, 1_000]);
    return create(1);
  });
  expect(outcome).toEqual({ applied: true, index: store.index });
});

test('no lane keeps another out: a request shares the next entry with a flood of others', async () => {
  const { wal, proposer, entries } = await setUp();
  wal.mood = 'slow';
  const first = proposer.submit(create(1), 'status');
  await settle();
  const flood = proposer.submitAll(
    Array.from({ length: 5_000 }, () => create(2)),
    'status',
  );
  const request = proposer.submit(create(3), 'request');
  wal.release();
  await settle();
  wal.release();
  expect(await request).toEqual({ applied: true, index: (await first).index + 1 });
  wal.mood = 'good';
  wal.release();
  await Promise.all([first, flood]);
  const sizes = entries();
  expect(Math.max(...sizes)).toBe(MAX_ENTRY_CHANGES);
  expect(sizes.reduce((sum, size) => sum + size, 0)).toBe(5_002);
});

test('an entry keeps its limit of bytes', async () => {
  const { proposer, entries } = await setUp();
  const large = (number: number): Transaction => ({
    preconditions: [],
    changes: [put('node', nodeObject({ labels: { large: 'x'.repeat(600_000) } }, number))],
  });
  await proposer.submitAll([1, 2, 3, 4, 5].map(large), 'request');
  expect(entries()).toEqual([2, 2, 1]);
  const tooLarge = {
    preconditions: [],
    changes: [put('node', nodeObject({ labels: { large: 'x'.repeat(1_600_000) } }))],
  };
  await expect(proposer.submit(tooLarge, 'request')).rejects.toThrow('too large');
});

test('a request leaves room in its entry for what the leader adds to its object', async () => {
  const { proposer } = await setUp();
  const nearly: Transaction = {
    preconditions: [],
    changes: [put('node', nodeObject({ labels: { large: 'x'.repeat(MAX_REQUEST_BYTES) } }))],
  };
  await expect(proposer.submit(nearly, 'request')).rejects.toMatchObject({ code: 'transaction-too-large' });
  expect(await proposer.submit(nearly, 'control')).toMatchObject({ applied: true });
});

test('a full lane refuses, the others do not', async () => {
  const { wal, proposer } = await setUp();
  wal.mood = 'slow';
  const flood = Array.from({ length: MAX_LANE_TRANSACTIONS }, () => proposer.submit(create(2), 'status'));
  await expect(proposer.submit(create(3), 'status')).rejects.toMatchObject({ code: 'queue-full' });
  const request = proposer.submit(create(3), 'request');
  wal.mood = 'good';
  await settle();
  wal.release();
  expect((await request).applied).toBe(true);
  await Promise.all(flood);
});

test('a caller that gives up is let go: before the log nothing happens, after it nobody knows', async () => {
  const { wal, proposer, store } = await setUp();
  wal.mood = 'slow';
  const [early, late] = [new AbortController(), new AbortController()];
  const sent = expect(proposer.submit(create(1), 'request', late.signal)).rejects.toMatchObject({
    code: 'outcome-unknown',
  });
  await settle();
  const waiting = expect(proposer.submit(create(2), 'request', early.signal)).rejects.toMatchObject({
    code: 'request-cancelled',
  });
  late.abort();
  early.abort();
  await Promise.all([sent, waiting]);
  wal.mood = 'good';
  wal.release();
  await settle();
  expect([...store.list('node')].map(({ ID }) => ID)).toEqual(['node1']);
});

test('a disk that does not answer holds nobody', async () => {
  const { wal, proposer, clock } = await setUp();
  wal.mood = 'slow';
  const sent = expect(proposer.submit(create(1), 'request')).rejects.toMatchObject({ code: 'outcome-unknown' });
  await settle();
  const waiting = expect(proposer.submit(create(2), 'request')).rejects.toMatchObject({ code: 'deadline-passed' });
  clock.advance(PROPOSE_TIMEOUT_MS);
  await Promise.all([sent, waiting]);
  // Who comes while it still hangs is not held longer.
  const later = expect(proposer.submit(create(3), 'request')).rejects.toMatchObject({ code: 'deadline-passed' });
  clock.advance(PROPOSE_TIMEOUT_MS);
  await later;
  wal.mood = 'good';
  wal.release();
  await settle();
  expect((await proposer.submit(create(3), 'request')).applied).toBe(true);
});

test('a full disk refuses clearly, and the next transaction goes through', async () => {
  const { wal, proposer } = await setUp();
  wal.mood = 'full';
  await expect(proposer.submit(create(1), 'request')).rejects.toMatchObject({ code: 'log-disk-full' });
  wal.mood = 'good';
  expect((await proposer.submit(create(1), 'request')).applied).toBe(true);
});

test('a closed proposer refuses what waits and what comes', async () => {
  const { wal, proposer } = await setUp();
  wal.mood = 'slow';
  const sent = proposer.submit(create(1), 'request');
  await settle();
  const waiting = expect(proposer.submit(create(2), 'request')).rejects.toMatchObject({ code: 'manager-stopping' });
  proposer.close();
  await waiting;
  await expect(proposer.submit(create(3), 'request')).rejects.toMatchObject({ code: 'manager-stopping' });
  wal.release();
  expect((await sent).applied).toBe(true);
});

test('store time runs with the clock, never back, and slews after a step of the clock', () => {
  let applied = 5_000;
  let now = 10_000;
  const clock = { now: () => now, after: () => () => undefined };
  const storeClock = new StoreClock(clock, () => applied);
  storeClock.start();
  expect(storeClock.now()).toBe(10_000);
  now += 1_000;
  expect(storeClock.now()).toBe(11_000);
  now -= 4_000;
  expect(storeClock.now()).toBe(11_000);
  now += 1_000;
  expect(storeClock.now()).toBe(11_500);
  now += 3_600_000;
  expect(storeClock.now()).toBe(11_500 + 7_500);
  applied = 50_000;
  expect(storeClock.now()).toBe(50_000);
});

test('a new leader closes a gap at once, unless it is too long to be true', () => {
  const clock = new ManualClock(1_000_000);
  const storeClock = new StoreClock(clock, () => 500);
  storeClock.start();
  expect(storeClock.now()).toBe(1_000_000);
  storeClock.stop();
  const afterMonths = new StoreClock(new ManualClock(200 * 24 * 3_600_000), () => 500);
  afterMonths.start();
  expect(afterMonths.now()).toBe(200 * 24 * 3_600_000);
  afterMonths.stop();
  const wrong = new StoreClock(new ManualClock(400 * 24 * 3_600_000), () => 500);
  wrong.start();
  expect(wrong.now()).toBe(500);
});

test('what a leader decided does not reach the log of another; the rest of its entry does', async () => {
  const { log, proposer, store, entries } = await setUp();
  const propose = log.propose.bind(log);
  Object.assign(log, {
    propose: (bytes: Uint8Array, asLeader: boolean) =>
      asLeader ? Promise.reject(raftError('not-leader', { leader: 'another' })) : propose(bytes),
  });
  const decided = expect(proposer.submit(create(1), 'control')).rejects.toMatchObject({ code: 'not-leader' });
  expect((await proposer.submit(create(2), 'request')).applied).toBe(true);
  await decided;
  expect([...store.list('node')].map(({ ID }) => ID)).toEqual(['node2']);
  expect(entries()).toEqual([1]);
});

test('decisions that wait when a leadership ends are dropped', async () => {
  const { wal, proposer, store } = await setUp();
  wal.mood = 'slow';
  const first = proposer.submit(create(1), 'request');
  await settle();
  const decided = expect(proposer.submit(create(2), 'control')).rejects.toMatchObject({ code: 'not-leader' });
  const asked = proposer.submit(create(3), 'request');
  proposer.dropControl();
  wal.mood = 'good';
  wal.release();
  await Promise.all([first, decided, asked]);
  expect([...store.list('node')].map(({ ID }) => ID)).toEqual(['node1', 'node3']);
});
