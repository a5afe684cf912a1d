import { MessageChannel } from 'node:worker_threads';
import { afterEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { TestNetwork } from '../../../test/support/replication/driver.ts';
import { type DiskMood, MemoryLog, MemoryWal, settle } from '../../../test/support/replication/fixtures.ts';
import { nodeObject, put } from '../../../test/support/store/fixtures.ts';
import { type Line, serializeError } from '../../base/index.ts';
import { encodeEntry, Store } from '../../store/index.ts';
import { TICK_MS } from '../driver/raft-driver.ts';
import type { StateMachine } from '../replicated-log.ts';
import { nextTurn } from '../runtime.ts';
import { StoreMachine } from '../state-machine.ts';
import { LinkedLog, openLinkedLog } from './client.ts';
import type { LogLine, StoreLine, ToLog, ToStore } from './messages.ts';
import { LogServer } from './server.ts';

const ends: (() => void)[] = [];
afterEach(() => {
  for (const end of ends.splice(0)) end();
});

const entry = (number: number, text = ''): Uint8Array =>
  encodeEntry({
    version: 1,
    epoch: 1,
    storeTime: number,
    transactions: [{ preconditions: [], changes: [put('node', nodeObject({ labels: { text } }, number))] }],
  });

/** A line as between two threads: everything is copied. What the store says can be held back, as by a thread that is stuck. */
function lines() {
  const { port1, port2 } = new MessageChannel();
  ends.push(() => port1.close());
  const held = { isStuck: false, messages: [] as ToLog[] };
  const near: StoreLine = {
    post: (message) => (held.isStuck ? held.messages.push(message) : port1.postMessage(message)),
    listen: (receive) => port1.on('message', (message: ToStore) => !held.isStuck && receive(message)),
  };
  const far: LogLine = {
    post: (message) => port2.postMessage(message),
    listen: (receive) => port2.on('message', receive),
  } satisfies Line<ToStore, ToLog>;
  return { near, far, held };
}

const clock = new ManualClock(1_000_000);

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += TICK_MS) {
    clock.advance(TICK_MS);
    await settle(12);
  }
}

async function until(isSo: () => boolean): Promise<void> {
  for (let ticks = 0; !isSo(); ticks++) {
    if (ticks > 400) throw new Error('it never comes to that');
    await pass(TICK_MS);
  }
}

interface Wishes {
  readonly wal?: MemoryWal;
  readonly machine?: (store: Store) => StateMachine;
  readonly interval?: number;
}

async function start(network: TestNetwork, id: string, { wal = new MemoryWal(), machine, interval }: Wishes = {}) {
  const { near, far, held } = lines();
  const store = new Store();
  const notes = new MemoryLog();
  new LogServer({
    line: far,
    id,
    wal,
    recovered: wal.recovered(),
    transport: network.transport(id),
    isFounder: id === 'n1',
    ...{ clock, random: new SeededRandom(id.charCodeAt(1)), log: notes, nextTurn },
  });
  const fatal: Error[] = [];
  const log = new LinkedLog({
    line: near,
    machine: machine?.(store) ?? new StoreMachine(store, nextTurn),
    clock,
    nextTurn,
    pulse: () => ({
      storeTime: store.storeTime,
      snapshotInterval: interval ?? 10_000,
      entriesForSlowFollowers: 0,
      isSnapshotWanted: false,
    }),
    onFatal: (error) => fatal.push(error),
    onRemoved: () => undefined,
    onSnapshot: () => undefined,
  });
  return { log, store, held, wal, fatal, notes };
}

type Member = Awaited<ReturnType<typeof start>>;

async function clusterOf(ids: readonly string[], wishes: Wishes = {}): Promise<Member[]> {
  const network = new TestNetwork();
  const members: Member[] = [];
  for (const id of ids) {
    const member = await start(network, id, wishes);
    await member.log.opened;
    members.push(member);
    const [first] = members;
    if (first === undefined || first === member) continue;
    for (const part of ['learner', 'voter'] as const) {
      const isDone = () => first.log.status().configuration[`${part}s`].includes(id);
      while (!isDone()) {
        await Promise.allSettled([first.log.changeMembers([{ member: id, part }])]);
        await pass(TICK_MS);
      }
    }
  }
  return members;
}

test('what is proposed is applied when its answer comes, and there after a restart', async () => {
  const [first] = await clusterOf(['n1']);
  const { log, store, wal } = first as Member;
  await until(() => log.leadership().role === 'leader');
  const places = await Promise.all([log.propose(entry(1), true), log.propose(entry(2))]);
  expect(places.map(({ index }) => index)).toEqual([places[0].index, places[0].index + 1]);
  expect(store.count('node')).toBe(2);
  await expect(log.propose(new Uint8Array(40))).rejects.toMatchObject({ code: 'entry-version' });
  await log.close();
  await expect(log.readBarrier()).rejects.toMatchObject({ code: 'manager-stopping' });
  const again = await start(new TestNetwork(), 'n1', { wal });
  await again.log.opened;
  await again.log.readBarrier();
  expect(again.store.count('node')).toBe(2);
  expect(again.log.found?.records).toBeGreaterThan(2);
});

test('entries wait as long as somebody decides on the store as it is', async () => {
  let machine: StoreMachine | undefined;
  const [first] = await clusterOf(['n1'], {
    machine: (store) => {
      machine = new StoreMachine(store, nextTurn);
      return machine;
    },
  });
  const { log, store } = first as Member;
  await until(() => log.leadership().role === 'leader');
  const releases = [machine?.hold(), machine?.hold()];
  const proposed = log.propose(entry(1));
  await pass(1_000);
  releases[0]?.();
  await pass(1_000);
  expect(store.count('node')).toBe(0);
  releases[1]?.();
  await proposed;
  expect(store.count('node')).toBe(1);
  await log.close();
});

test('a snapshot crosses the line on its way to the disk, and back', async () => {
  const [first] = await clusterOf(['n1'], { interval: 5 });
  const { log, wal } = first as Member;
  for (let number = 1; number <= 12; number++) await log.propose(entry(number, 'x'.repeat(100_000)));
  await until(() => wal.snapshots > 0);
  await log.close();
  const again = await start(new TestNetwork(), 'n1', { wal });
  await again.log.opened;
  await again.log.readBarrier();
  expect(again.store.count('node')).toBe(12);
});

test('an entry that the store can not apply ends the start, and says which it is', async () => {
  const [first] = await clusterOf(['n1']);
  const { log, wal } = first as Member;
  // The disk knows of the first that it is committed, once the second is written.
  for (const number of [1, 2]) await log.propose(entry(number));
  await log.close();
  const failing = (store: Store) => {
    const machine = new StoreMachine(store, nextTurn);
    store.apply = () => {
      throw new Error('a table is unknown');
    };
    return machine;
  };
  const again = await start(new TestNetwork(), 'n1', { wal, machine: failing });
  await expect(again.log.opened).rejects.toMatchObject({ code: 'entry-not-applied' });
  expect(again.fatal).toEqual([]);
});

test('a log that can not be read ends the start, though nobody is there to close it', async () => {
  const { near, far } = lines();
  far.post({ kind: 'not-opened', error: serializeError(new Error('damaged at byte 7')) });
  const pulse = { storeTime: 0, snapshotInterval: 1, entriesForSlowFollowers: 0, isSnapshotWanted: false };
  const ignore = () => undefined;
  const machine = new StoreMachine(new Store(), nextTurn);
  const on = { onFatal: ignore, onRemoved: ignore, onSnapshot: ignore };
  await expect(openLinkedLog({ line: near, machine, clock, nextTurn, pulse: () => pulse, ...on })).rejects.toThrow(
    'damaged at byte 7',
  );
});

test('a disk that breaks ends the member at both ends', async () => {
  const [first] = await clusterOf(['n1']);
  const { log, wal, fatal } = first as Member;
  wal.mood = 'broken' satisfies DiskMood;
  await expect(log.propose(entry(1))).rejects.toMatchObject({ code: 'outcome-unknown' });
  await settle(12);
  expect(fatal).toHaveLength(1);
  await expect(log.readBarrier()).rejects.toMatchObject({ code: 'log-failed' });
});

test('a store that is busy for 4 s keeps the lead, and finds what was committed meanwhile; one that is stuck for 6 s loses it', async () => {
  const members = await clusterOf(['n1', 'n2', 'n3']);
  const [first, second] = members as [Member, Member, Member];
  const { term } = second.log.leadership();
  first.held.isStuck = true;
  const proposed = second.log.propose(entry(1));
  await pass(4_000);
  await proposed;
  expect(second.log.leadership()).toMatchObject({ leader: 'n1', term });
  await pass(2_000);
  await until(() => second.log.leadership().leader !== 'n1');
  expect(first.notes.events).toContain('warn lead handed over: the store does not answer');
  // Nor does it stand again while the others are gone.
  await pass(5_000);
  expect(second.log.leadership().leader).not.toBe('n1');
});

test.each([
  'slow',
  'full',
] as const)('a leader whose disk stays %s hands over, where the others can elect without it', async (mood) => {
  const three = await clusterOf(['n1', 'n2', 'n3']);
  const two = await clusterOf(['n1', 'n2']);
  for (const { wal, log } of [...three.slice(0, 1), ...two.slice(0, 1)]) {
    wal.mood = mood;
    void Promise.allSettled([log.propose(entry(1))]);
  }
  await pass(12_000);
  expect(three[1]?.log.leadership().leader).toMatch(/n2|n3/);
  expect(two[1]?.log.leadership().leader).toBe('n1');
});

test('a read of the only voter waits for what a learner was told is written', async () => {
  const network = new TestNetwork();
  let busy: PromiseWithResolvers<void> | undefined;
  const machine = (store: Store) => Object.assign(new StoreMachine(store, nextTurn), { room: () => busy?.promise });
  const voter = await start(network, 'n1', { machine });
  await voter.log.opened;
  await until(() => voter.log.leadership().role === 'leader');
  const learner = await start(network, 'n2');
  await learner.log.opened;
  await voter.log.changeMembers([{ member: 'n2', part: 'learner' }]);
  await pass(1_000);
  busy = Promise.withResolvers();
  const written = learner.log.propose(entry(1));
  await until(() => learner.store.count('node') === 1);
  await written;
  const read = voter.log.readBarrier().then(() => voter.store.count('node'));
  await pass(TICK_MS);
  busy.resolve();
  busy = undefined;
  await pass(TICK_MS);
  expect(await read).toBe(1);
});
