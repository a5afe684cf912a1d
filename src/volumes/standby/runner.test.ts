/** The runner and the ledgers of two nodes, with snapshots that are strings. */
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { SyncPlan } from '../../control/index.ts';
import { findCompleteCopy, type NodeId, type StandbyVolume } from '../../model/index.ts';
import { volumeDataError } from '../errors.ts';
import { type VolumeMark, VolumeMarks } from '../host/marks.ts';
import type { LocalSnapshot } from '../pool/retention.ts';
import { type LedgerState, StandbyLedger } from './ledger.ts';
import { StandbyRunner, type StandbyTransport } from './runner.ts';

const never = new AbortController().signal;
const NAMES = ['db', 'files'];
const volumesOf = (generation: number): StandbyVolume[] => NAMES.map((name) => ({ recordId: name, name, generation }));

class FakeNode {
  readonly live = new Map(NAMES.map((name) => [name, 'first']));
  readonly snapshots = new Map<string, LocalSnapshot & { content: string }>();
  readonly marks = new Map<string, VolumeMark>();
  state: LedgerState | undefined;
  isRelated = true;
  readonly trashed: string[] = [];
  readonly ledger = new StandbyLedger(
    {
      read: async () => this.state,
      write: async (state) => {
        this.state = state;
      },
      listSnapshots: () => [...this.snapshots.values()],
      setHold: async (id, holder, isHeld) => {
        this.snapshots.set(id, { ...(this.snapshots.get(id) ?? expect.unreachable()), holds: isHeld ? [holder] : [] });
      },
      setTrashed: async (id) => void this.trashed.push(id),
      areRelated: async () => this.isRelated,
    },
    new VolumeMarks({
      read: async (name) => this.marks.get(name),
      write: () => expect.unreachable(),
      remove: () => expect.unreachable(),
      fingerprint: async () => 'same',
    }),
  );

  own(Generation: number): void {
    for (const Name of NAMES)
      this.marks.set(Name, { ID: Name, Name, Generation, IsRequired: true, Fingerprint: 'same' });
  }

  /** Equal data has an equal ID. */
  take(): LocalSnapshot[] {
    return NAMES.map((volume) => {
      const content = this.live.get(volume) ?? '';
      const id = `${volume}=${content}`;
      const times = { takenAt: this.snapshots.size, unchangedUntil: 0, expiresAt: 0 };
      const fresh = {
        id,
        volume,
        recordId: volume,
        subvolume: '',
        reason: 'automatic',
        holds: [],
        content,
        ...times,
      } as const;
      return this.snapshots.getOrInsert(id, fresh);
    });
  }

  /** Deletes every snapshot without a hold, and returns the contents of the complete copy. */
  async copy(): Promise<unknown[] | undefined> {
    for (const { id, holds } of this.snapshots.values()) if (holds.length === 0) this.snapshots.delete(id);
    const copy = findCompleteCopy(await this.ledger.describe(NAMES, never), NAMES);
    return copy?.snapshotIds.map((id) => this.snapshots.get(id)?.content);
  }
}

function start() {
  const [a, b] = [new FakeNode(), new FakeNode()];
  a.own(1);
  const clock = new ManualClock();
  const nodeOf = (id: NodeId) => (id === 'a' ? a : b);
  const streams: string[] = [];
  const hooks = { onStream: async (_stream: string): Promise<unknown> => undefined };
  const transport: StandbyTransport = {
    describeStandby: (id, recordIds) => nodeOf(id).ledger.describe(recordIds, never),
    takeForStandby: (id, { volumes, offeredIds }) =>
      nodeOf(id).ledger.take(volumes, offeredIds, async () => nodeOf(id).take(), never),
    async relaySnapshot({ from, to }, { volume, id, parentId }) {
      const stream = parentId === undefined ? id : `${id} from ${parentId}`;
      const snapshot = nodeOf(from).snapshots.get(id) ?? expect.unreachable();
      await nodeOf(to).ledger.admit(volume, never);
      streams.push(stream);
      await hooks.onStream(stream);
      nodeOf(to).snapshots.set(id, { ...snapshot, holds: [], isReceived: true });
      await nodeOf(to).ledger.noteArrival(volume, id, never);
    },
    commitStandby: (id, request) => nodeOf(id).ledger.commit(request, never),
    measureSnapshot: async () => 1,
    cloneSnapshot: () => expect.unreachable(),
    retire: () => expect.unreachable(),
    prepare: () => expect.unreachable(),
  };
  const manager = () => ({ view: () => expect.unreachable(), storeNow: () => clock.now() });
  const runner = new StandbyRunner({ clock, manager, transport });
  const sync = (from = 'a', generation = 1) => {
    const to = from === 'a' ? 'b' : 'a';
    const plan = { from, to, volumes: volumesOf(generation), snapshots: { volumes: [], retentionMs: 0 } };
    streams.length = 0;
    return runner.sync(plan as unknown as SyncPlan, never);
  };
  const write = (node: FakeNode, content: string) => {
    for (const name of NAMES) node.live.set(name, content);
  };
  return { a, b, clock, streams, hooks, sync, write };
}

const failure = (code: 'volume-node-failed' | 'volume-node-unreachable') =>
  volumeDataError(code, { node: 'b', reason: 'a fault' });

test('sends everything once, then only changed volumes, and confirms an idle one without a stream', async () => {
  const { a, b, clock, streams, sync } = start();
  await sync();
  expect(streams).toEqual(['db=first', 'files=first']);
  a.live.set('db', 'second');
  await a.copy();
  await sync();
  expect(streams).toEqual(['db=second from db=first']);
  clock.advance(10_000);
  expect(await sync()).toMatchObject({ confirmedAt: clock.now() });
  expect(streams).toEqual([]);
  expect(await b.copy()).toEqual(['second', 'first']);
  await a.copy();
  expect([a.snapshots.size, b.snapshots.size]).toEqual([2, 2]);
});

test('confirms the time from before the snapshots, however long the sync takes', async () => {
  const { clock, hooks, sync } = start();
  const startedAt = clock.now();
  hooks.onStream = async () => clock.advance(100_000);
  expect(await sync()).toMatchObject({ confirmedAt: startedAt });
});

test('keeps the last complete copy during an interrupted sync, and continues from what has arrived', async () => {
  const { a, b, streams, hooks, sync, write } = start();
  await sync();
  hooks.onStream = async (stream) => stream.startsWith('files') && Promise.reject(failure('volume-node-unreachable'));
  for (const content of ['second', 'third']) {
    write(a, content);
    await expect(sync()).rejects.toThrow('a fault');
    expect(await b.copy()).toEqual(['first', 'first']);
    await a.copy();
  }
  expect(streams).toEqual(['db=third from db=second', 'files=third from files=first']);
  expect(b.snapshots.size).toBe(3);
  hooks.onStream = async () => undefined;
  await sync();
  expect(streams).toEqual(['files=third from files=first']);
  expect(await b.copy()).toEqual(['third', 'third']);
});

test('sends a full stream after a rejected incremental one, and for unrelated data', async () => {
  const { a, b, streams, hooks, sync } = start();
  await sync();
  a.live.set('db', 'second');
  hooks.onStream = async (stream) => stream.includes('from') && Promise.reject(failure('volume-node-failed'));
  await sync();
  expect(streams).toEqual(['db=second from db=first', 'db=second']);
  a.live.set('db', 'imported');
  a.isRelated = false;
  await sync();
  expect(streams).toEqual(['db=imported']);
  expect(await b.copy()).toEqual(['imported', 'first']);
});

test('a sync that another one has overtaken takes new snapshots instead of putting back older ones', async () => {
  const { a, b, hooks, sync, write } = start();
  await sync();
  write(a, 'older');
  hooks.onStream = async (stream) => {
    if (!stream.startsWith('files=older')) return;
    write(a, 'newer');
    await sync();
  };
  await sync();
  expect(await b.copy()).toEqual(['newer', 'newer']);
});

test('a promoted standby fences the previous generation, even in the middle of its sync', async () => {
  const { a, b, hooks, sync, write } = start();
  await sync();
  write(a, 'late');
  hooks.onStream = async (stream) => stream.startsWith('files') && b.own(2);
  await expect(sync()).rejects.toThrow('generation 1 of volume db has been replaced');
  expect(b.state?.entries.map(({ snapshotId }) => snapshotId)).toEqual(['db=first', 'files=first']);
});

test('a former primary offers no copy from before its own volume', async () => {
  const { a, b, sync } = start();
  await sync();
  for (const [name, mark] of a.marks) b.marks.set(name, { ...mark, Generation: 3, IsSuperseded: true });
  expect(await b.copy()).toBeUndefined();
  a.own(3);
  await sync('a', 3);
  expect(await b.copy()).toEqual(['first', 'first']);
});

test('a promoted standby no longer offers its copy for another promotion', async () => {
  const { b, sync } = start();
  await sync();
  b.own(2);
  expect(await b.copy()).toBeUndefined();
});

test('the last copy of a replaced generation becomes part of the history', async () => {
  const { a, b, sync, write } = start();
  await sync();
  write(a, 'latest');
  await sync();
  expect(b.trashed).toEqual([]);
  a.own(2);
  write(a, 'restored');
  await sync('a', 2);
  expect(b.trashed).toEqual(['db=latest', 'files=latest']);
});

test('after a promotion, the old primary gets only the differences, and can no longer act as the primary', async () => {
  const { a, b, streams, hooks, sync, write } = start();
  await sync();
  write(a, 'unsent');
  hooks.onStream = () => Promise.reject(failure('volume-node-unreachable'));
  await expect(sync()).rejects.toThrow('a fault');
  await a.copy();
  hooks.onStream = async () => undefined;
  b.own(2);
  write(b, 'promoted');
  await expect(sync()).rejects.toThrow('has been replaced');
  await sync('b', 2);
  expect(streams).toEqual(['db=promoted from db=first', 'files=promoted from files=first']);
  await expect(sync()).rejects.toThrow('does not have the data of generation 1');
  expect(await a.copy()).toEqual(['promoted', 'promoted']);
});

test('a primary sends nothing of a volume that was replaced or superseded', async () => {
  const { a, sync } = start();
  const mark = a.marks.get('files') ?? expect.unreachable();
  for (const change of [
    { Fingerprint: 'other' },
    { ID: 'other' },
    { Generation: 2 },
    { IsSuperseded: true as const },
  ]) {
    a.marks.set('files', { ...mark, ...change });
    await expect(sync()).rejects.toThrow('volume files does not have the data');
  }
});

test('a standby that has lost a snapshot has no complete copy until the next sync', async () => {
  const { b, streams, sync } = start();
  await sync();
  b.snapshots.delete('files=first');
  expect(await b.copy()).toBeUndefined();
  await sync();
  expect(streams).toEqual(['files=first']);
  expect(await b.copy()).toEqual(['first', 'first']);
});
