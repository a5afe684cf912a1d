/** The runner and the ledgers of two nodes, with snapshots that are strings. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { firstRecord } from '../../../test/support/control/copy-histories.ts';
import type { SyncPlan } from '../../control/index.ts';
import { findCompleteCopy, LEVEL_0_7, type NodeId, type StandbyVolume } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { volumeDataError } from '../errors.ts';
import { type VolumeMark, VolumeMarks } from '../host/marks.ts';
import type { LocalSnapshot } from '../pool/retention.ts';
import type { ProofRequest } from '../transport/operations.ts';
import { nextAncestry } from './ancestry.ts';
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
  /** It is undefined for version 0.5, whose snapshots have no ancestry. */
  timeline: string | undefined = 'boot';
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
      markSuspect: async (id) => {
        this.snapshots.set(id, { ...(this.snapshots.get(id) ?? expect.unreachable()), isSuspect: true });
      },
      areRelated: async () => this.isRelated,
    },
    new VolumeMarks({
      read: async (name) => this.marks.get(name),
      write: async (mark) => void this.marks.set(mark.Name, mark),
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
      const live = { recordId: volume, generation: this.marks.get(volume)?.Generation ?? 0 };
      const ancestry = this.timeline && nextAncestry([...this.snapshots.values()], live, this.timeline);
      const fresh = {
        id,
        ...live,
        ...(ancestry && { ancestry }),
        volume,
        subvolume: '',
        reason: 'automatic',
        holds: [],
        content,
        ...times,
      } as const;
      return this.snapshots.getOrInsert(id, fresh);
    });
  }

  /** Returns a function that boots the node from the disk as it is now. */
  saveImage(): () => void {
    const [live, snapshots, marks] = [new Map(this.live), new Map(this.snapshots), new Map(this.marks)];
    const restore = <Value>(target: Map<string, Value>, saved: Map<string, Value>) => {
      target.clear();
      for (const [key, value] of saved) target.set(key, value);
    };
    return () => {
      restore(this.live, live);
      restore(this.snapshots, snapshots);
      restore(this.marks, marks);
      this.timeline &&= 'boot from the image';
    };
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
    check: () => expect.unreachable(),
    proveAncestry: () => expect.unreachable(),
    takeForStandby: (id, request) => nodeOf(id).ledger.take(request, async () => nodeOf(id).take(), never),
    async relaySnapshot({ from, to }, { volume, id, parentId }) {
      const stream = parentId === undefined ? id : `${id} from ${parentId}`;
      const snapshot = nodeOf(from).snapshots.get(id) ?? expect.unreachable();
      await nodeOf(to).ledger.admit({ volume, ...(parentId && { parentId }) }, never);
      streams.push(stream);
      await hooks.onStream(stream);
      nodeOf(to).snapshots.set(id, { ...snapshot, holds: [], isReceived: true });
      await nodeOf(to).ledger.holdReceived({ volume, id, ...(parentId && { parentId }) }, never);
    },
    commitStandby: (id, request) => nodeOf(id).ledger.commit(request, never),
    compareSnapshot: () => expect.unreachable(),
    measureSnapshot: async () => 1,
    cloneSnapshot: () => expect.unreachable(),
    retire: () => expect.unreachable(),
    prepare: () => expect.unreachable(),
    fetch: () => expect.unreachable(),
  };
  const view = { cluster: () => ({ Internal: { FeatureLevel: LEVEL_0_7 } }) } as unknown as View;
  const manager = () => ({ view: () => view, storeNow: () => clock.now() });
  const runner = new StandbyRunner({ clock, manager, transport });
  const sync = (from = 'a', generation = 1, method: 'sync' | 'syncForMove' = 'sync') => {
    const to = from === 'a' ? 'b' : 'a';
    const plan = { from, to, volumes: volumesOf(generation), snapshots: { volumes: [], retentionMs: 0 } };
    streams.length = 0;
    return runner[method](plan as unknown as SyncPlan, never);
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

test('starts no sync while that of a move is running, which would have to begin again', async () => {
  const { a, streams, hooks, sync, write } = start();
  const [streaming, mayFinish] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  await sync();
  write(a, 'second');
  hooks.onStream = () => {
    streaming.resolve();
    return mayFinish.promise;
  };
  const ofMove = sync('a', 1, 'syncForMove');
  await streaming.promise;
  const periodic = sync();
  await setImmediate();
  expect(streams).toEqual([]);
  mayFinish.resolve();
  expect((await periodic).snapshotIds).toEqual((await ofMove).snapshotIds);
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
  expect(b.trashed).toEqual([]);
});

test.each(['first', 'fork'])(
  'keeps what an interrupted sync has brought, if the primary returns with an older disk that has %s',
  async (content) => {
    const { a, b, hooks, sync, write } = start();
    await sync();
    const restoreImage = a.saveImage();
    write(a, 'second');
    hooks.onStream = async (stream) => stream.startsWith('files') && Promise.reject(failure('volume-node-unreachable'));
    await expect(sync()).rejects.toThrow('a fault');
    hooks.onStream = async () => undefined;
    restoreImage();
    write(a, content);
    await sync();
    expect(b.trashed).toEqual(['db=second']);
  },
);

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

describe('the ancestry', () => {
  test.each([0, 5])('stops a primary with an older disk that has since taken %i snapshots', async (snapshots) => {
    const { a, b, sync, write } = start();
    await sync();
    const restoreImage = a.saveImage();
    write(a, 'today');
    await sync();
    restoreImage();
    for (let count = 0; count < snapshots; count++) {
      write(a, `fork ${count}`);
      a.take();
    }
    await expect(sync()).rejects.toThrow('lacks writes that its standby has');
    expect(await b.copy()).toEqual(['today', 'today']);
    expect(a.marks.get('db')?.DivergedFrom).toBe(1);

    // Only a user ends the divergence, and not the loss of the copy.
    b.snapshots.clear();
    await expect(sync()).rejects.toThrow('lacks writes that its standby has');
  });

  test('accepts a primary that has got its newest disk back', async () => {
    const { a, sync, write } = start();
    await sync();
    const restoreOld = a.saveImage();
    write(a, 'today');
    await sync();
    const restoreNewest = a.saveImage();
    restoreOld();
    await expect(sync()).rejects.toThrow('lacks writes');
    const marks = [...a.marks];
    restoreNewest();
    for (const [name, mark] of marks) a.marks.set(name, mark);
    await sync();
    expect(a.marks.get('db')?.DivergedFrom).toBeUndefined();
  });

  test.each([
    [3, []],
    [30, ['db=first', 'files=first']],
  ])('accepts a primary that has restarted %i times, and no longer has the copied snapshot', async (boots, trashed) => {
    const { a, b, sync, write } = start();
    await sync();
    for (let boot = 0; boot < boots; boot++) {
      a.timeline = `boot ${boot}`;
      write(a, `after boot ${boot}`);
      a.take();
    }
    for (const name of NAMES) a.snapshots.delete(`${name}=first`);
    await sync();
    expect(b.trashed).toEqual(trashed);
  });

  test('a copy from version 0.5 keeps being updated', async () => {
    const { a, b, sync, write } = start();
    a.timeline = undefined;
    await sync();
    a.timeline = 'upgraded';
    await sync();
    write(a, 'second');
    await sync();
    expect([await b.copy(), b.trashed]).toEqual([['second', 'second'], []]);
  });

  test('a copy from version 0.5 goes to the trash if the primary does not know it', async () => {
    const { a, b, sync, write } = start();
    a.timeline = undefined;
    await sync();
    const restoreImage = a.saveImage();
    write(a, 'today');
    await sync();
    restoreImage();
    await sync();
    expect(b.trashed).toEqual(['db=today', 'files=today']);
  });

  test("a copy of a later generation than the primary's counts as a divergence", async () => {
    const { a, sync } = start();
    a.own(3);
    await sync('a', 3);
    a.own(1);
    await expect(sync()).rejects.toThrow('lacks writes');
    expect(a.marks.get('db')?.DivergedFrom).toBe(3);
  });
});

describe('the proof before a start', () => {
  const Until = '2026-01-02T00:00:00Z';

  /** Node `a` has generation 2 of the record. Node `b` has this copy, and a volume with the given generation. */
  function proveWith(copy: object, generation: number | undefined, nodeIds = ['a', 'b']) {
    const record = {
      ...firstRecord,
      State: 'marked',
      IsPooled: true,
      Generation: 2,
      Copies: [{ NodeID: 'b', ...copy }],
    };
    const view = {
      find: () => [record],
      get: (_table: string, id: string) =>
        nodeIds.includes(id) ? { Status: { State: 'ready' }, Internal: {} } : undefined,
    };
    const check = async () => (generation === undefined ? Promise.reject(new Error('silent')) : [{ generation }]);
    const manager = () => ({ view: () => view as unknown as View, storeNow: () => 0 });
    const transport = { check, describeStandby: check } as unknown as StandbyTransport;
    return new StandbyRunner({ clock: new ManualClock(), manager, transport }).proveAncestry(firstRecord.NodeID, never);
  }

  test.each([
    { State: 'receiving', Generation: 2 },
    { State: 'released', Generation: 1, Until },
    { State: 'retired', Generation: 1, Until },
  ])('finds a forgotten failover to a node whose copy is $State', async (copy) => {
    expect(await proveWith(copy, 3)).toEqual({ isComplete: true, supersededIds: [firstRecord.ID], unprovenIds: [] });
  });

  test('accepts the generation that the store has assigned to that node, as in a restore that has failed', async () => {
    const proof = await proveWith({ State: 'retired', Generation: 3, Until }, 3);
    expect(proof).toEqual({ isComplete: true, supersededIds: [], unprovenIds: [] });
  });

  test('names the record whose synced standby is silent', async () => {
    const proof = await proveWith({ State: 'synced', Generation: 2 }, undefined);
    expect(proof).toMatchObject({ isComplete: false, unprovenIds: [firstRecord.ID] });
  });

  test('is incomplete while a holder is silent, unless that node was removed', async () => {
    const copy = { State: 'retired', Generation: 1, Until };
    expect(await proveWith(copy, undefined)).toEqual({ isComplete: false, supersededIds: [], unprovenIds: [] });
    expect(await proveWith(copy, undefined, ['a'])).toEqual({ isComplete: true, supersededIds: [], unprovenIds: [] });
  });
});

describe('the proof while the standby is down', () => {
  /** The standby has the state `today`, and the managers know that. The primary has an image from before it. */
  async function lose({ managers = ['a', 'b', 'c'], DownSince = 5_000, Epoch = 1 } = {}) {
    const { a, sync, write } = start();
    await sync();
    const restoreImage = a.saveImage();
    write(a, 'today');
    const { entries } = await sync();
    a.timeline = 'reboot';
    const records = entries.map((Entry) => ({
      ID: Entry.recordId,
      Name: Entry.recordId,
      NodeID: 'a',
      Generation: 1,
      Copies: [{ NodeID: 'b', State: 'synced', Generation: 1 }],
      KnownCopy: { Entry, Epoch: 1, At: 0 },
    }));
    const view = {
      cluster: () => ({ Internal: { Epoch } }),
      find: (table: string) => (table === 'node' ? managers.map((ID) => ({ ID })) : records),
      get: () => ({ Status: { State: 'down' }, Internal: { DownSince } }),
    } as unknown as View;
    const transport = {
      check: async () => NAMES.map((name) => (a.marks.get(name)?.DivergedFrom ? { problem: 'diverged' } : {})),
      proveAncestry: (_id: string, request: ProofRequest) => a.ledger.prove(request, never),
    } as unknown as StandbyTransport;
    // The manager starts at the store time 1,000.
    const clock = new ManualClock();
    const manager = () => ({ view: () => view, storeNow: () => 11_000 });
    const runner = new StandbyRunner({ clock, manager, transport });
    clock.advance(10_000);
    const prove = async () => {
      const { unprovenIds } = await runner.proveAncestry('a' as NodeId, never);
      if (unprovenIds?.length) return 'waits';
      return a.marks.get('db')?.DivergedFrom ? 'diverged' : 'starts';
    };
    return { a, restoreImage, prove };
  }

  test('tells an intact disk from an old one', async () => {
    const { restoreImage, prove } = await lose();
    expect(await prove()).toBe('starts');
    restoreImage();
    expect(await prove()).toBe('diverged');
  });

  test('keeps a divergence that the standby has shown', async () => {
    const { a, prove } = await lose();
    for (const [name, mark] of a.marks) a.marks.set(name, { ...mark, DivergedFrom: 1 });
    expect(await prove()).toBe('diverged');
  });

  test.each([
    ['waits', 'the cluster has been restored', { Epoch: 2 }],
    ['waits', 'the only manager learns of the outage after its start', { managers: ['a'] }],
    ['starts', 'the only manager knew of the outage before its start', { managers: ['a'], DownSince: 500 }],
  ])('%s if %s', async (expected, _case, options) => {
    const { prove } = await lose(options);
    expect(await prove()).toBe(expected);
  });
});
