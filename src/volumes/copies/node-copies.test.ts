import { describe, expect, test } from 'vitest';
import { type CopyReview, keptCopyId, MIN_TRASH_MS, standbyHolder, TRASH_MS } from '../../model/index.ts';
import { markFormat } from '../formats/formats.ts';
import { isTrashed, type VolumeMark, VolumeMarks } from '../host/marks.ts';
import { HoldReconciler } from '../pool/holds.ts';
import type { LocalSnapshot } from '../pool/retention.ts';
import { NodeCopies, type SnapshotStorage } from './node-copies.ts';
import { type VolumeStorage, VolumeTrash } from './volume-trash.ts';

const never = new AbortController().signal;
const expected = { ID: 'record', Name: 'data', Generation: 1, State: 'unmarked', IsRequired: true } as const;

/** A node whose volumes contain a string. It starts with the volume `data` of the record `record`. */
class FakeNode {
  readonly volumes = new Map([['data', { fingerprint: 'first', content: 'orders' }]]);
  readonly markFiles = new Map<string, VolumeMark>();
  readonly damagedMarks = new Set<string>();
  readonly snapshots = new Map<string, LocalSnapshot>();
  wall = 1_000;
  isPooled = false;
  /** After this many writes, the power fails, and every further write throws. */
  writesLeft = Number.POSITIVE_INFINITY;
  #ids = 0;

  readonly marks = new VolumeMarks({
    read: async (name) => {
      if (this.damagedMarks.has(name)) throw markFormat.damaged(name, 'it is cut off');
      return this.markFiles.get(name);
    },
    write: (mark) => this.#write(() => this.markFiles.set(mark.Name, mark)),
    remove: (name) => this.#write(() => this.markFiles.delete(name)),
    fingerprint: async (name) => this.volumes.get(name)?.fingerprint,
  });

  readonly storage: VolumeStorage = {
    inspect: async (name) => {
      const volume = this.volumes.get(name);
      const subvolume = this.isPooled ? 'subvolume' : undefined;
      return volume && { stack: 'shop', subvolume, hasData: volume.content !== '' };
    },
    requireUnused: async () => undefined,
    create: (name) => this.#write(() => this.volumes.set(name, { fingerprint: name, content: '' })),
    moveData: (from, to) =>
      this.#write(() => {
        const [source = expect.unreachable(), target = expect.unreachable()] = [from, to].map((name) =>
          this.volumes.get(name),
        );
        [target.content, source.content] = [source.content, ''];
      }),
    deleteVolume: (name) => this.#write(() => this.volumes.delete(name)),
  };

  copies = this.#open();

  static async marked(): Promise<FakeNode> {
    const node = new FakeNode();
    await node.marks.check(expected, never);
    return node;
  }

  restart(): void {
    this.writesLeft = Number.POSITIVE_INFINITY;
    this.copies = this.#open();
  }

  /** Adds a snapshot whose retention has ended. */
  addSnapshot(id: string, fields: Partial<LocalSnapshot> = {}): void {
    const times = { takenAt: this.snapshots.size, unchangedUntil: 0, expiresAt: 0 };
    const identity = { id, volume: 'data', recordId: 'record', generation: 1, subvolume: '' };
    this.snapshots.set(id, { ...identity, ...times, reason: 'automatic', holds: [], ...fields });
  }

  review(now: number, fields: Partial<CopyReview> = {}): Promise<void> {
    return this.copies.review(
      { clusterId: 'cluster', now, removedIds: [], unreachableIds: [], revertibleIds: [], ...fields },
      never,
    );
  }

  /** Returns the IDs of the snapshots and of the volumes in the trash. */
  async list(): Promise<string[]> {
    const all = [...this.snapshots.values(), ...(await this.copies.listTrashedVolumes(never))];
    return all.map(({ id, trashedAt }) => (trashedAt === undefined ? id : `${id} in the trash`));
  }

  async #write(change: () => unknown): Promise<void> {
    if (this.writesLeft-- <= 0) throw new Error('the power has failed');
    change();
  }

  #open(): NodeCopies {
    const snapshots: SnapshotStorage = {
      list: () => [...this.snapshots.values()],
      change: async (id, update) => void this.snapshots.set(id, update(this.snapshots.get(id) ?? expect.unreachable())),
      deleteIf: async (id, isAllowed) =>
        isAllowed(this.snapshots.get(id) ?? expect.unreachable()) && this.snapshots.delete(id),
    };
    return new NodeCopies({
      marks: this.marks,
      volumes: this.storage,
      trash: new VolumeTrash(this.storage, this.marks, [...this.markFiles.values()].filter(isTrashed)),
      snapshots,
      wall: () => this.wall,
      newId: () => `volume${++this.#ids}`,
      log: { info: () => undefined, warn: () => undefined },
    });
  }
}

describe('the retention', () => {
  test('deletes an expired snapshot whose volume is on the node', async () => {
    const node = await FakeNode.marked();
    node.addSnapshot('old');
    node.addSnapshot('held', { holds: ['release'] });
    await node.copies.applyRetention();
    expect(await node.list()).toEqual(['held']);
  });

  test.each([
    ['is on another node', undefined],
    ['has been replaced by a restore', { Generation: 2 }],
    ['has given its name to another one', { ID: 'other' }],
  ])('moves the last snapshot to the trash if its volume %s', async (_case, change) => {
    const node = new FakeNode();
    if (change !== undefined) await node.marks.check({ ...expected, ...change }, never);
    node.addSnapshot('old');
    node.addSnapshot('last');
    await node.copies.applyRetention();
    await node.copies.applyRetention();
    expect(await node.list()).toEqual(['last in the trash']);
  });

  test("keeps a former standby's complete copy, although a later sync was interrupted", async () => {
    const node = new FakeNode();
    for (const id of ['complete', 'interrupted'])
      node.addSnapshot(id, { isReceived: true, holds: [standbyHolder('record')] });
    const holds = new HoldReconciler();
    for (const now of [0, 60_000])
      for (const changed of holds.reconcile(node.snapshots.values(), [], now)) node.snapshots.set(changed.id, changed);
    await node.copies.applyRetention();
    expect(await node.list()).toEqual(['complete in the trash', 'interrupted in the trash']);
  });

  test('does not take a volume for a newer state of a copy that version 0.5 has received', async () => {
    const node = await FakeNode.marked();
    node.addSnapshot('own');
    node.addSnapshot('received', { isReceived: true });
    for (const [id, { generation: _unknown, ...stored }] of node.snapshots) node.snapshots.set(id, stored);
    await node.copies.applyRetention();
    expect(await node.list()).toEqual(['received in the trash']);
  });

  test('keeps the snapshots of a volume whose mark is damaged, and continues with the other volumes', async () => {
    const node = await FakeNode.marked();
    node.damagedMarks.add('other');
    node.addSnapshot('of the other volume', { volume: 'other', recordId: 'other' });
    node.addSnapshot('old');
    await node.copies.applyRetention();
    expect(await node.list()).toEqual(['of the other volume']);
  });

  test('stops while the current data is unreachable', async () => {
    const node = await FakeNode.marked();
    node.addSnapshot('old');
    await node.review(0, { unreachableIds: ['record'] });
    await node.copies.applyRetention();
    expect(await node.list()).toEqual(['old']);
  });
});

describe('a clock that jumps ahead', () => {
  const MINUTE_MS = 60_000;
  const DAY_MS = 24 * 60 * MINUTE_MS;

  /** Returns a node that has taken a snapshot in each of three minutes. They expire after a week. */
  async function nodeWithHistory(): Promise<FakeNode> {
    const node = await FakeNode.marked();
    for (const [index, id] of ['first', 'second', 'third'].entries()) {
      node.wall = index * MINUTE_MS;
      node.addSnapshot(id, { takenAt: node.wall, unchangedUntil: node.wall, expiresAt: node.wall + 7 * DAY_MS });
    }
    await node.copies.applyRetention();
    return node;
  }

  test.each([
    ['two hours', 120 * MINUTE_MS, ['first in the trash', 'second in the trash', 'third']],
    ['a month', 30 * DAY_MS, ['first in the trash', 'second in the trash', 'third in the trash']],
  ])('by %s moves snapshots to the trash instead of deleting them', async (_name, jumpMs, remaining) => {
    const node = await nodeWithHistory();
    node.wall += jumpMs;
    await node.copies.applyRetention();
    await node.copies.applyRetention();
    expect(await node.list()).toEqual(remaining);
  });

  test('during a reboot deletes nothing, although a new snapshot comes before the retention', async () => {
    const node = await nodeWithHistory();
    node.wall += 30 * DAY_MS;
    node.restart();
    node.addSnapshot('new', { takenAt: node.wall, unchangedUntil: node.wall, expiresAt: node.wall + 7 * DAY_MS });
    await node.copies.applyRetention();
    expect(await node.list()).toEqual(['first in the trash', 'second in the trash', 'third in the trash', 'new']);
  });

  test('is not assumed if the time passes normally', async () => {
    const node = await nodeWithHistory();
    for (; node.wall < 120 * MINUTE_MS; node.wall += MINUTE_MS) await node.copies.applyRetention();
    expect(await node.list()).toEqual(['third']);
  });
});

describe('a removal', () => {
  test('moves a volume with a record to the trash, and its snapshots follow when the record is gone', async () => {
    const node = await FakeNode.marked();
    node.addSnapshot('history', { holds: [standbyHolder('record')] });
    await node.copies.removeVolume('data', false, never);
    expect(await node.copies.listTrashedVolumes(never)).toMatchObject([
      { volume: 'data', recordId: 'record', stack: 'shop', generation: 1 },
    ]);
    expect([...node.volumes]).toMatchObject([['ruche-trash-volume1', { content: 'orders' }]]);
    await node.review(0, { removedIds: ['record'] });
    expect(await node.list()).toEqual(['history in the trash', 'volume1 in the trash']);
    expect(await node.copies.purge(['history', 'volume1'])).toEqual([]);
    expect([await node.list(), node.volumes.size]).toEqual([[], 0]);
  });

  test("keeps the hostnames of the volume's replicas, also after a task's own check", async () => {
    const node = new FakeNode();
    await node.marks.check({ ...expected, Hostnames: 'queue.1 0123456789ab queue' }, never);
    await node.marks.check(expected, never);
    await node.copies.removeVolume('data', false, never);
    expect(await node.copies.listTrashedVolumes(never)).toMatchObject([{ hostnames: 'queue.1 0123456789ab queue' }]);
  });

  test('of another volume with the same name leaves the snapshots alone', async () => {
    const node = await FakeNode.marked();
    node.addSnapshot('history');
    node.volumes.set('data', { fingerprint: 'second', content: '' });
    await node.copies.removeVolume('data', false, never);
    expect([await node.list(), node.volumes.size]).toEqual([['history'], 0]);
  });

  test('is refused for a volume in the trash, which no prune takes either', async () => {
    const node = await FakeNode.marked();
    await node.copies.removeVolume('data', false, never);
    await expect(node.copies.removeVolume('ruche-trash-volume1', true, never)).rejects.toThrow(
      'ruche volume rm --purge data',
    );
    expect(await node.marks.isProtected('ruche-trash-volume1', never)).toBe(true);
  });

  test('puts the data back if the engine refuses it', async () => {
    const node = await FakeNode.marked();
    const { deleteVolume } = node.storage;
    node.storage.deleteVolume = (name) => (name === 'data' ? Promise.reject(new Error('in use')) : deleteVolume(name));
    await expect(node.copies.removeVolume('data', false, never)).rejects.toThrow('in use');
    expect([...node.volumes]).toMatchObject([['data', { content: 'orders' }]]);
    expect(await node.marks.check({ ...expected, State: 'marked' }, never)).toEqual({ generation: 1 });
  });

  async function withEmptyVolume(): Promise<FakeNode> {
    const node = await FakeNode.marked();
    node.volumes.set('data', { fingerprint: 'first', content: '' });
    return node;
  }

  test('keeps the empty volume of a record, so that a restore finds it', async () => {
    const node = await withEmptyVolume();
    await node.copies.removeVolume('data', true, never);
    node.restart();
    await node.review(500);
    const trashed = { volume: 'data', recordId: 'record', generation: 1, reason: 'removed' };
    expect(await node.copies.listTrashedVolumes(never)).toMatchObject([trashed]);
  });

  test.each(['was created again', 'has lost its pool'])('does not keep an empty volume that %s', async (cause) => {
    const node = await withEmptyVolume();
    const { inspect } = node.storage;
    if (cause === 'was created again') node.volumes.set('data', { fingerprint: 'second', content: '' });
    else node.storage.inspect = (...call) => inspect(...call).then((found) => found && { ...found, isLost: true });
    await node.copies.removeVolume('data', true, never);
    expect([await node.list(), node.volumes.size]).toEqual([[], 0]);
  });

  test.each([0, 1, 2, 3, 4, 5, 6])('has an empty volume once if the power fails after %i writes', async (writes) => {
    const node = await withEmptyVolume();
    node.writesLeft = writes;
    await expect(node.copies.removeVolume('data', false, never)).rejects.toThrow('power');
    node.restart();
    expect(await node.list()).toEqual(node.volumes.has('data') ? [] : ['volume1 in the trash']);
  });

  test.each([0, 1, 2, 3, 4, 5, 6])('loses nothing if the power fails after %i writes', async (writes) => {
    const node = await FakeNode.marked();
    node.writesLeft = writes;
    await expect(node.copies.removeVolume('data', false, never)).rejects.toThrow('power');
    node.restart();
    const trashed = await node.list();
    const isInPlace = node.volumes.get('data')?.content === 'orders';
    expect(trashed).toEqual(isInPlace ? [] : ['volume1 in the trash']);
    // No task starts on the emptied volume, and no prune deletes the data.
    if (!isInPlace) expect(await node.marks.check({ ...expected, State: 'marked' }, never)).toHaveProperty('problem');
    expect(await node.marks.isProtected(isInPlace ? 'data' : 'ruche-trash-volume1', never)).toBe(true);
  });
});

describe('the trash', () => {
  async function withTrash(): Promise<FakeNode> {
    const node = await FakeNode.marked();
    await node.copies.removeVolume('data', false, never);
    await node.review(500);
    return node;
  }

  test('expires after seven days of store time, across a restart and whatever the wall clock says', async () => {
    const node = await withTrash();
    node.wall += 10 * TRASH_MS;
    node.restart();
    await node.review(499 + TRASH_MS);
    expect(await node.list()).toHaveLength(1);
    await node.review(500 + TRASH_MS);
    expect([await node.list(), node.volumes.size]).toEqual([[], 0]);
  });

  test.each([
    ['the current data is unreachable', { unreachableIds: ['record'] }],
    ['the time is that of another cluster', { clusterId: 'other' }],
  ])('does not expire while %s', async (_case, fields) => {
    const node = await withTrash();
    await node.review(2 * TRASH_MS, fields);
    expect(await node.list()).toHaveLength(1);
  });

  test('is all that a purge deletes, except for what is being read', async () => {
    const node = await withTrash();
    node.addSnapshot('history');
    using _reader = node.copies.openTrashedVolume('volume1');
    expect(await node.copies.purge(['history', 'volume1'])).toEqual(['history', 'volume1']);
  });
});

test('a full pool gives up old snapshots and then the oldest trash, but no hold and no writes that a failover has left', async () => {
  const node = await FakeNode.marked();
  node.isPooled = true;
  await node.copies.removeVolume('data', false, never);
  node.addSnapshot('its history', { trashedAt: 2_000 });
  node.addSnapshot('later trash', { recordId: 'later', trashedAt: 3_000 });
  node.addSnapshot('snapshot', { recordId: 'live' });
  node.addSnapshot('held', { recordId: 'live', holds: ['release'] });
  node.addSnapshot('lost writes', { recordId: 'live', reason: 'superseded', trashedAt: 1 });
  expect(await node.copies.freeDiskSpace()).toBe(false);
  const users = ['subvolume', ...node.snapshots.keys()];
  const usage = { sampleBytes: 1, samples: users.flatMap((id) => Array.from({ length: 10 }, () => [id])) };
  expect(await node.copies.freePoolSpace({ ...usage, samples: [] }, 10)).toBe(false);
  expect(node.copies.earlyDeletion).toBeUndefined();

  const deleted: string[] = [];
  for (let before = await node.list(); await node.copies.freePoolSpace(usage, 10); before = await node.list())
    deleted.push(...new Set(before).difference(new Set(await node.list())));
  expect(deleted).toEqual(['snapshot', 'its history in the trash', 'volume1 in the trash', 'later trash in the trash']);
});

test('disk pressure spares a volume for a day after its removal', async () => {
  const node = await FakeNode.marked();
  await node.copies.removeVolume('data', false, never);
  node.wall += MIN_TRASH_MS - 1;
  expect(await node.copies.freeDiskSpace()).toBe(false);
  node.wall += 1;
  expect(await node.copies.freeDiskSpace()).toBe(true);
  expect(await node.list()).toEqual([]);
});

describe('replaced data', () => {
  const replace = (node: FakeNode, heldBy?: string) =>
    node.copies.startReplacement('operation')('data', {
      keptName: 'kept',
      heldBy,
      moveData: () => node.storage.moveData('data', 'kept'),
    });

  test.each([0, 1, 2, 3, 4])('reaches the trash with its record after a power failure at write %i', async (writes) => {
    const node = await FakeNode.marked();
    node.writesLeft = writes;
    await expect(replace(node)).rejects.toThrow('the power has failed');
    node.restart();
    await replace(node);
    expect(node.volumes.get('kept')?.content).toBe('orders');
    expect(await node.marks.markOf('data', never)).toBeUndefined();
    expect(await node.copies.listTrashedVolumes(never)).toMatchObject([
      { id: keptCopyId('data', 'operation'), volume: 'data', recordId: 'record', generation: 1, reason: 'replaced' },
    ]);
  });

  test('of a preview is deleted with its volume', async () => {
    const node = await FakeNode.marked();
    await replace(node, 'restore');
    await node.copies.deletePreviewVolume('data', never);
    expect([...node.volumes.keys()]).toEqual([]);
  });

  test('is neither purged nor given up for space while its restore can be reverted', async () => {
    const node = await FakeNode.marked();
    await replace(node, 'restore');
    const id = keptCopyId('data', 'operation');
    await node.review(0, { revertibleIds: ['restore'] });
    node.wall += MIN_TRASH_MS;
    expect(await node.copies.purge([id])).toEqual([id]);
    expect(await node.copies.freeDiskSpace()).toBe(false);
    expect(node.copies.earlyDeletion).toBeUndefined();

    await node.review(1);
    await node.copies.freeDiskSpace();
    expect([await node.list(), node.copies.earlyDeletion]).toEqual([[], 'trash']);
    node.wall += 3_600_000;
    expect(node.copies.earlyDeletion).toBeUndefined();
  });
});

test('a late retirement leaves a volume alone that has been put back into use', async () => {
  const node = await FakeNode.marked();
  await node.marks.supersede({ ...expected, Generation: 2 }, never);
  const mark = (await node.marks.markOf('data', never)) ?? expect.unreachable();
  await node.marks.forget('data', never);
  await node.copies.trashSuperseded(mark, never);
  expect(await node.list()).toEqual([]);
});
