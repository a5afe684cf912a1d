// @slow

import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { MemoryWal, settle, startLocalRaft } from '../../test/support/replication/fixtures.ts';
import { clusterObject, nodeObject, put, serviceObject, taskObject } from '../../test/support/store/fixtures.ts';
import { kinds, LEVEL_0_7, LEVEL_0_8, type NodeId } from '../model/index.ts';
import { raftError } from '../raft/index.ts';
import { nextTurn, openRaftClient, StoreStateMachine } from '../replication/index.ts';
import { type Change, decodeEntry, Store, type Transaction } from '../store/index.ts';
import {
  MAX_ENTRY_CHANGES,
  MAX_QUEUE_TRANSACTIONS,
  MAX_REQUEST_BYTES,
  PROPOSE_TIMEOUT_MS,
  Proposer,
} from './proposer.ts';
import { StoreClock } from './store-clock.ts';

async function setUp() {
  const wal = new MemoryWal();
  const store = new Store();
  const clock = new ManualClock(1_000);
  const machine = new StoreStateMachine(store, nextTurn);
  const channel = startLocalRaft({ wal, recovered: wal.recovered(), clock, random: new SeededRandom(1) });
  const settings = { snapshotInterval: 10_000, entriesForSlowFollowers: 0, isSnapshotRequested: false };
  const noop = () => undefined;
  const log = await openRaftClient({
    ...{ channel, machine, clock, nextTurn, onFatal: noop, onRemoved: noop, onSnapshot: noop },
    keepalive: () => ({ ...settings, storeTime: store.storeTime }),
  });
  const storeClock = new StoreClock(clock, store);
  storeClock.start();
  const heapPercents = new Map<NodeId, number>();
  const proposer = new Proposer({
    log,
    machine,
    view: store,
    clock,
    storeNow: () => storeClock.now(),
    nextTurn,
    heapPercents: () => heapPercents,
  });
  const commands = () => wal.recovered().records.filter(({ kind = 0 }) => kind === 0);
  const entries = () => commands().map(({ bytes }) => decodeEntry(bytes).transactions.length);
  return { wal, store, clock, log, proposer, commands, entries, heapPercents };
}

const create = (number: number): Transaction => ({
  preconditions: [{ kind: 'absent', table: 'node', id: `node${number}` }],
  changes: [put('node', nodeObject({}, number))],
});

test('batches transactions from one turn, and those that arrive while an entry is in flight', async () => {
  const { wal, proposer, entries, store } = await setUp();
  await Promise.all([proposer.submit(create(1), 'request'), proposer.submit(create(2), 'status')]);
  expect(entries()).toEqual([2]);
  wal.mode = 'slow';
  const first = proposer.submit(create(3), 'request');
  await settle();
  const others = [4, 5, 6].map((number) => proposer.submit(create(number), 'request'));
  wal.mode = 'good';
  wal.release();
  await Promise.all([first, ...others]);
  expect(entries()).toEqual([2, 1, 3]);
  expect(store.storeTime).toBe(1_000);
});

test('returns a separate outcome for each transaction', async () => {
  const { proposer, store } = await setUp();
  const outcomes = await proposer.submitAll([create(1), create(1), create(2)], 'control');
  expect(outcomes.map((one) => one.status === 'fulfilled' && one.value.applied)).toEqual([true, false, true]);
  expect(outcomes[1]).toMatchObject({ value: { failed: { kind: 'absent', id: 'node1' }, index: store.index } });
  expect(store.count('node')).toBe(2);
});

test('encodes a batch larger than one entry over several turns and preserves its order', async () => {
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

test('rejects only the inapplicable transaction of a shared entry', async () => {
  const { proposer, store } = await setUp();
  const broken = { preconditions: [], changes: [{ kind: 'put', table: 'task', object: { ID: 't' } } as never] };
  const [before, at, after] = await proposer.submitAll([create(1), broken, create(2)], 'control');
  expect([before?.status, after?.status]).toEqual(['fulfilled', 'fulfilled']);
  expect(at).toMatchObject({ status: 'rejected', reason: { code: 'entry-inapplicable' } });
  expect(store.count('node')).toBe(2);
});

test('passes the view and store time to build and propagates its errors unchanged', async () => {
  const { proposer, store } = await setUp();
  const error = new Error('no such service');
  const failing = () => {
    throw error;
  };
  await expect(proposer.update(failing)).rejects.toBe(error);
  const outcome = await proposer.update((view, now) => {
    expect([view.count('node'), now]).toEqual([0, 1_000]);
    return create(1);
  });
  expect(outcome).toEqual({ applied: true, index: store.index });
});

test('includes a request in the next entry despite a flood of status updates', async () => {
  const { wal, proposer, entries } = await setUp();
  wal.mode = 'slow';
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
  wal.mode = 'good';
  wal.release();
  await Promise.all([first, flood]);
  const sizes = entries();
  expect(Math.max(...sizes)).toBe(MAX_ENTRY_CHANGES);
  expect(sizes.reduce((sum, size) => sum + size, 0)).toBe(5_002);
});

test('enforces the byte limit of an entry', async () => {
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

test('reserves headroom in a request for the fields that the leader adds', async () => {
  const { proposer } = await setUp();
  const nearLimit: Transaction = {
    preconditions: [],
    changes: [put('node', nodeObject({ labels: { large: 'x'.repeat(MAX_REQUEST_BYTES) } }))],
  };
  await expect(proposer.submit(nearLimit, 'request')).rejects.toMatchObject({ code: 'transaction-too-large' });
  expect(await proposer.submit(nearLimit, 'control')).toMatchObject({ applied: true });
});

test('rejects proposals for a full queue without affecting the other queues', async () => {
  const { wal, proposer } = await setUp();
  wal.mode = 'slow';
  const flood = Array.from({ length: MAX_QUEUE_TRANSACTIONS }, () => proposer.submit(create(2), 'status'));
  await expect(proposer.submit(create(3), 'status')).rejects.toMatchObject({ code: 'queue-full' });
  const request = proposer.submit(create(3), 'request');
  wal.mode = 'good';
  await settle();
  wal.release();
  expect((await request).applied).toBe(true);
  await Promise.all(flood);
});

test('cancels a queued proposal on abort and reports an unknown outcome for an in-flight one', async () => {
  const { wal, proposer, store } = await setUp();
  wal.mode = 'slow';
  const [early, late] = [new AbortController(), new AbortController()];
  const sent = expect(proposer.submit(create(1), 'request', late.signal)).rejects.toMatchObject({
    code: 'outcome-unknown',
  });
  await settle();
  const queued = expect(proposer.submit(create(2), 'request', early.signal)).rejects.toMatchObject({
    code: 'request-canceled',
  });
  late.abort();
  early.abort();
  await Promise.all([sent, queued]);
  wal.mode = 'good';
  wal.release();
  await settle();
  expect([...store.list('node')].map(({ ID }) => ID)).toEqual(['node1']);
});

test('times out proposals while the disk hangs', async () => {
  const { wal, proposer, clock } = await setUp();
  wal.mode = 'slow';
  const sent = expect(proposer.submit(create(1), 'request')).rejects.toMatchObject({ code: 'outcome-unknown' });
  await settle();
  const queued = expect(proposer.submit(create(2), 'request')).rejects.toMatchObject({ code: 'deadline-exceeded' });
  clock.advance(PROPOSE_TIMEOUT_MS);
  await Promise.all([sent, queued]);
  // A proposal that is submitted while the disk still hangs also times out.
  const later = expect(proposer.submit(create(3), 'request')).rejects.toMatchObject({ code: 'deadline-exceeded' });
  clock.advance(PROPOSE_TIMEOUT_MS);
  await later;
  wal.mode = 'good';
  wal.release();
  await settle();
  expect((await proposer.submit(create(3), 'request')).applied).toBe(true);
});

test('rejects with log-disk-full and recovers when space is available', async () => {
  const { wal, proposer } = await setUp();
  wal.mode = 'full';
  await expect(proposer.submit(create(1), 'request')).rejects.toMatchObject({ code: 'log-disk-full' });
  wal.mode = 'good';
  expect((await proposer.submit(create(1), 'request')).applied).toBe(true);
});

test('rejects queued and new proposals after close', async () => {
  const { wal, proposer } = await setUp();
  wal.mode = 'slow';
  const sent = proposer.submit(create(1), 'request');
  await settle();
  const queued = expect(proposer.submit(create(2), 'request')).rejects.toMatchObject({ code: 'manager-stopping' });
  proposer.close();
  await queued;
  await expect(proposer.submit(create(3), 'request')).rejects.toMatchObject({ code: 'manager-stopping' });
  wal.release();
  expect((await sent).applied).toBe(true);
});

test('rejects control proposals after losing leadership but commits the rest of the entry', async () => {
  const { log, proposer, store, entries } = await setUp();
  const propose = log.propose.bind(log);
  Object.assign(log, {
    propose: (bytes: Uint8Array, asLeader: boolean) =>
      asLeader ? Promise.reject(raftError('not-leader', { leader: 'another' })) : propose(bytes),
  });
  const controlProposal = expect(proposer.submit(create(1), 'control')).rejects.toMatchObject({ code: 'not-leader' });
  expect((await proposer.submit(create(2), 'request')).applied).toBe(true);
  await controlProposal;
  expect([...store.list('node')].map(({ ID }) => ID)).toEqual(['node2']);
  expect(entries()).toEqual([1]);
});

test('drops queued control proposals when leadership ends', async () => {
  const { wal, proposer, store } = await setUp();
  wal.mode = 'slow';
  const first = proposer.submit(create(1), 'request');
  await settle();
  const controlProposal = expect(proposer.submit(create(2), 'control')).rejects.toMatchObject({ code: 'not-leader' });
  const request = proposer.submit(create(3), 'request');
  proposer.dropControlProposals();
  wal.mode = 'good';
  wal.release();
  await Promise.all([first, controlProposal, request]);
  expect([...store.list('node')].map(({ ID }) => ID)).toEqual(['node1', 'node3']);
});

test.each(['request', 'control', 'status'] as const)(
  'keeps a %s above the feature level out of the log',
  async (kind) => {
    const { proposer, entries } = await setUp();
    const cluster = clusterObject();
    const { node } = kinds;
    Object.assign(kinds, { node: { ...node, level: LEVEL_0_8 } });
    onTestFinished(() => void Object.assign(kinds, { node }));
    const object = { ...cluster, Internal: { ...cluster.Internal, FeatureLevel: LEVEL_0_7 } };
    await proposer.submit({ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object }] }, 'request');
    await expect(proposer.submit(create(1), kind)).rejects.toMatchObject({ code: 'feature-unavailable' });
    expect(entries()).toEqual([1]);
  },
);

test('logs the change of a task as a patch', async () => {
  const { proposer, store, commands } = await setUp();
  const submit = (...changes: Change[]) => proposer.submit({ preconditions: [], changes }, 'request');
  await submit(put('cluster', clusterObject()));
  await submit(put('service', serviceObject()));
  await submit(put('task', taskObject(store, { id: 'a' })));
  const task = store.get('task', 'a') ?? expect.unreachable('no task');
  const stop: Transaction = {
    preconditions: [{ kind: 'revision', table: 'task', id: 'a', revision: task.Internal.Revision }],
    changes: [put('task', { ...task, DesiredState: 'shutdown' })],
  };
  await proposer.submit(stop, 'control');
  const { bytes } = commands().at(-1) ?? expect.unreachable('no entry');
  expect(decodeEntry(bytes).transactions[0]?.changes).toMatchObject([{ kind: 'patch' }]);
  expect(store.get('task', 'a')?.DesiredState).toBe('shutdown');
});

test("rejects only new configs and secrets while a manager's heap is nearly full", async () => {
  const { proposer, store, heapPercents } = await setUp();
  const request = (...changes: Change[]) => proposer.submit({ preconditions: [], changes }, 'request');
  const manager = nodeObject({ role: 'manager' }, 1);
  // The store needs only these fields of a config or a secret.
  const payload = (table: 'config' | 'secret', ID: string) =>
    ({ kind: 'put', table, object: { ID, Spec: { Name: ID }, Internal: {} } }) as unknown as Change;
  await request(put('node', manager));
  heapPercents.set(manager.ID, 84);
  await request(payload('config', 'first'));

  heapPercents.set(manager.ID, 85);
  const full = { code: 'manager-memory-full', message: expect.stringContaining('uses 85% of the memory') };
  await expect(request(payload('config', 'second'))).rejects.toMatchObject(full);
  await expect(request(payload('secret', 'password'))).rejects.toMatchObject(full);
  await request(payload('config', 'first'), put('node', nodeObject({}, 2)));
  await request({ kind: 'remove', table: 'config', id: 'first' });
  expect([store.count('config'), store.count('secret'), store.count('node')]).toEqual([0, 0, 2]);
});
