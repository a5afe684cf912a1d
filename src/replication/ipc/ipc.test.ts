import { MessageChannel } from 'node:worker_threads';
import { afterEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { TestNetwork } from '../../../test/support/replication/driver.ts';
import { type DiskMode, MemoryLog, MemoryWal, settle } from '../../../test/support/replication/fixtures.ts';
import { nodeObject, put } from '../../../test/support/store/fixtures.ts';
import { type Channel, serializeError } from '../../base/index.ts';
import { encodeEntry, Store } from '../../store/index.ts';
import { TICK_MS } from '../driver/raft-driver.ts';
import type { StateMachine } from '../replicated-log.ts';
import { nextTurn } from '../runtime.ts';
import { StoreStateMachine } from '../state-machine.ts';
import { openRaftClient, RaftClient } from './client.ts';
import type { ClientChannel, ClientMessage, ServerChannel, ServerMessage } from './messages.ts';
import { RaftServer } from './server.ts';

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

const entry = (number: number, text = ''): Uint8Array =>
  encodeEntry({
    version: 1,
    epoch: 1,
    storeTime: number,
    transactions: [{ preconditions: [], changes: [put('node', nodeObject({ labels: { text } }, number))] }],
  });

/** Creates a channel that copies messages, as between threads. Setting `isStuck` simulates a blocked store thread. */
function createChannel() {
  const { port1, port2 } = new MessageChannel();
  cleanups.push(() => port1.close());
  const storeThread = { isStuck: false, messages: [] as ClientMessage[] };
  const near: ClientChannel = {
    post: (message) => (storeThread.isStuck ? storeThread.messages.push(message) : port1.postMessage(message)),
    listen: (receive) => port1.on('message', (message: ServerMessage) => !storeThread.isStuck && receive(message)),
  };
  const far: ServerChannel = {
    post: (message) => port2.postMessage(message),
    listen: (receive) => port2.on('message', receive),
  } satisfies Channel<ServerMessage, ClientMessage>;
  return { near, far, storeThread };
}

const clock = new ManualClock(1_000_000);

async function advance(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += TICK_MS) {
    clock.advance(TICK_MS);
    await settle(12);
  }
}

async function waitFor(condition: () => boolean): Promise<void> {
  for (let ticks = 0; !condition(); ticks++) {
    if (ticks > 400) throw new Error('timed out waiting for the condition');
    await advance(TICK_MS);
  }
}

interface StartOptions {
  readonly wal?: MemoryWal;
  readonly machine?: (store: Store) => StateMachine;
  readonly interval?: number;
}

async function start(
  network: TestNetwork,
  id: string,
  { wal = new MemoryWal(), machine, interval }: StartOptions = {},
) {
  const { near, far, storeThread } = createChannel();
  const store = new Store();
  const logger = new MemoryLog();
  new RaftServer({
    channel: far,
    id,
    wal,
    recovered: wal.recovered(),
    transport: network.transport(id),
    shouldBootstrap: id === 'n1',
    ...{ clock, random: new SeededRandom(id.charCodeAt(1)), log: logger, nextTurn },
  });
  const fatal: Error[] = [];
  const log = new RaftClient({
    channel: near,
    machine: machine?.(store) ?? new StoreStateMachine(store, nextTurn),
    clock,
    nextTurn,
    keepalive: () => ({
      storeTime: store.storeTime,
      snapshotInterval: interval ?? 10_000,
      entriesForSlowFollowers: 0,
      isSnapshotRequested: false,
    }),
    onFatal: (error) => fatal.push(error),
    onRemoved: () => undefined,
    onSnapshot: () => undefined,
  });
  return { log, store, storeThread, wal, fatal, logger };
}

type StartedMember = Awaited<ReturnType<typeof start>>;

async function startCluster(ids: readonly string[], options: StartOptions = {}): Promise<StartedMember[]> {
  const network = new TestNetwork();
  const members: StartedMember[] = [];
  for (const id of ids) {
    const member = await start(network, id, options);
    await member.log.opened;
    members.push(member);
    const [first] = members;
    if (first === undefined || first === member) continue;
    for (const membership of ['learner', 'voter'] as const) {
      const isDone = () => first.log.status().configuration[`${membership}s`].includes(id);
      while (!isDone()) {
        await Promise.allSettled([first.log.changeMembers([{ member: id, membership }])]);
        await advance(TICK_MS);
      }
    }
  }
  return members;
}

test('a proposal is applied when it resolves, and survives a restart', async () => {
  const [first] = await startCluster(['n1']);
  const { log, store, wal } = first as StartedMember;
  await waitFor(() => log.leadership().role === 'leader');
  const positions = await Promise.all([log.propose(entry(1), true), log.propose(entry(2))]);
  expect(positions.map(({ index }) => index)).toEqual([positions[0].index, positions[0].index + 1]);
  expect(store.count('node')).toBe(2);
  await expect(log.propose(new Uint8Array(40))).rejects.toMatchObject({ code: 'entry-version' });
  await log.close();
  await expect(log.readBarrier()).rejects.toMatchObject({ code: 'manager-stopping' });
  const restarted = await start(new TestNetwork(), 'n1', { wal });
  await restarted.log.opened;
  await restarted.log.readBarrier();
  expect(restarted.store.count('node')).toBe(2);
  expect(restarted.log.recovery?.records).toBeGreaterThan(2);
});

test('entries are not applied while the state machine is paused', async () => {
  let machine: StoreStateMachine | undefined;
  const [first] = await startCluster(['n1'], {
    machine: (store) => {
      machine = new StoreStateMachine(store, nextTurn);
      return machine;
    },
  });
  const { log, store } = first as StartedMember;
  await waitFor(() => log.leadership().role === 'leader');
  const releases = [machine?.pause(), machine?.pause()];
  const proposed = log.propose(entry(1));
  await advance(1_000);
  releases[0]?.();
  await advance(1_000);
  expect(store.count('node')).toBe(0);
  releases[1]?.();
  await proposed;
  expect(store.count('node')).toBe(1);
  await log.close();
});

test('a snapshot is written and restored through the channel', async () => {
  const [first] = await startCluster(['n1'], { interval: 5 });
  const { log, wal } = first as StartedMember;
  for (let number = 1; number <= 12; number++) await log.propose(entry(number, 'x'.repeat(100_000)));
  await waitFor(() => wal.snapshots > 0);
  await log.close();
  const restarted = await start(new TestNetwork(), 'n1', { wal });
  await restarted.log.opened;
  await restarted.log.readBarrier();
  expect(restarted.store.count('node')).toBe(12);
});

test('startup fails with entry-not-applied if the store cannot apply an entry', async () => {
  const [first] = await startCluster(['n1']);
  const { log, wal } = first as StartedMember;
  // Writing the second entry persists the commit index of the first.
  for (const number of [1, 2]) await log.propose(entry(number));
  await log.close();
  const failing = (store: Store) => {
    const machine = new StoreStateMachine(store, nextTurn);
    store.apply = () => {
      throw new Error('a table is unknown');
    };
    return machine;
  };
  const restarted = await start(new TestNetwork(), 'n1', { wal, machine: failing });
  await expect(restarted.log.opened).rejects.toMatchObject({ code: 'entry-not-applied' });
  expect(restarted.fatal).toEqual([]);
});

test('startup fails without hanging if the WAL cannot be read', async () => {
  const { near, far } = createChannel();
  far.post({ kind: 'open-failed', error: serializeError(new Error('damaged at byte 7')) });
  const keepalive = { storeTime: 0, snapshotInterval: 1, entriesForSlowFollowers: 0, isSnapshotRequested: false };
  const ignore = () => undefined;
  const machine = new StoreStateMachine(new Store(), nextTurn);
  const callbacks = { onFatal: ignore, onRemoved: ignore, onSnapshot: ignore };
  await expect(
    openRaftClient({ channel: near, machine, clock, nextTurn, keepalive: () => keepalive, ...callbacks }),
  ).rejects.toThrow('damaged at byte 7');
});

test('a disk failure stops both the server and the client', async () => {
  const [first] = await startCluster(['n1']);
  const { log, wal, fatal } = first as StartedMember;
  wal.mode = 'broken' satisfies DiskMode;
  await expect(log.propose(entry(1))).rejects.toMatchObject({ code: 'outcome-unknown' });
  await settle(12);
  expect(fatal).toHaveLength(1);
  await expect(log.readBarrier()).rejects.toMatchObject({ code: 'log-failed' });
});

test('a leader whose store is blocked for 4 s keeps leadership, and loses it after 6 s', async () => {
  const members = await startCluster(['n1', 'n2', 'n3']);
  const [first, second] = members as [StartedMember, StartedMember, StartedMember];
  const { term } = second.log.leadership();
  first.storeThread.isStuck = true;
  const proposed = second.log.propose(entry(1));
  await advance(4_000);
  await proposed;
  expect(second.log.leadership()).toMatchObject({ leader: 'n1', term });
  await advance(2_000);
  await waitFor(() => second.log.leadership().leader !== 'n1');
  expect(first.logger.events).toContain('warn transferring leadership: the store is not responding');
  // The stuck member does not regain leadership.
  await advance(5_000);
  expect(second.log.leadership().leader).not.toBe('n1');
});

test.each(['slow', 'full'] as const)(
  'a leader whose disk stays %s transfers leadership only if the others have a quorum',
  async (mood) => {
    const three = await startCluster(['n1', 'n2', 'n3']);
    const two = await startCluster(['n1', 'n2']);
    for (const { wal, log } of [...three.slice(0, 1), ...two.slice(0, 1)]) {
      wal.mode = mood;
      void Promise.allSettled([log.propose(entry(1))]);
    }
    await advance(12_000);
    expect(three[1]?.log.leadership().leader).toMatch(/n2|n3/);
    expect(two[1]?.log.leadership().leader).toBe('n1');
  },
);

test('a read on the only voter waits for a write that was acknowledged to a learner', async () => {
  const network = new TestNetwork();
  let busy: PromiseWithResolvers<void> | undefined;
  const machine = (store: Store) =>
    Object.assign(new StoreStateMachine(store, nextTurn), { backpressure: () => busy?.promise });
  const voter = await start(network, 'n1', { machine });
  await voter.log.opened;
  await waitFor(() => voter.log.leadership().role === 'leader');
  const learner = await start(network, 'n2');
  await learner.log.opened;
  await voter.log.changeMembers([{ member: 'n2', membership: 'learner' }]);
  await advance(1_000);
  busy = Promise.withResolvers();
  const written = learner.log.propose(entry(1));
  await waitFor(() => learner.store.count('node') === 1);
  await written;
  const read = voter.log.readBarrier().then(() => voter.store.count('node'));
  await advance(TICK_MS);
  busy.resolve();
  busy = undefined;
  await advance(TICK_MS);
  expect(await read).toBe(1);
});
