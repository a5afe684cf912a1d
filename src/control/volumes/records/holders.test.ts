import { expect, test } from 'vitest';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import { Labels, service } from '../../../../test/support/control/stack-world.ts';
import {
  clockOffsetMs,
  type NodeId,
  type ReportedSnapshot,
  TRASH_MS,
  type VolumeRecord,
} from '../../../model/index.ts';
import { recordRemoval } from './discard.ts';
import { verifyCopy } from './holders.ts';
import { RecordWrites } from './records.ts';

const Mounts = [{ Type: 'volume' as const, Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }];
const HOUR_MS = 3_600_000;

class HolderWorld extends OperationWorld {
  readonly first: VolumeRecord;

  constructor() {
    super();
    this.deploy([service('db', 'db:1', { container: { Mounts }, Labels: { 'ruche.volume.affinity': 'require' } })]);
    this.first = this.volume;
  }

  get volume(): VolumeRecord {
    return [...this.view.find('volumeRecord', 'volume', 'shop_data')][0] ?? expect.unreachable();
  }

  wait(ms: number): void {
    this.clock.advance(ms);
    this.run(1);
  }

  write(change: (writes: RecordWrites) => void): void {
    const writes = new RecordWrites(this.view, this.context);
    change(writes);
    this.apply(writes.transactions());
  }

  /** Returns a snapshot that the first primary could have taken now. */
  copy(fields: Partial<ReportedSnapshot> = {}): ReportedSnapshot {
    const takenAt = this.now + clockOffsetMs(this.view);
    const names = { id: 's1', volume: 'shop_data', stack: 'shop', recordId: this.first.ID };
    return { ...names, generation: 1, reason: 'automatic', takenAt, unchangedUntil: takenAt, expiresAt: 0, ...fields };
  }

  believes(nodeId: NodeId, copy = this.copy()): boolean {
    return verifyCopy(this.view, nodeId, copy).isVerified;
  }
}

test('a node that never had a volume has no verified copy of it, even if it knows the ID', () => {
  const world = new HolderWorld();
  const stranger = world.addNode().ID;
  const copies = [world.copy(), world.copy({ recordId: '', reason: 'removed' }), world.copy({ isReceived: true })];
  expect(copies.map((copy) => world.believes(stranger, copy))).toEqual([false, false, false]);
  expect(copies.map((copy) => world.believes(world.first.NodeID, copy))).toEqual([true, true, true]);
});

test('a holder of one volume cannot report a copy of another name or stack', () => {
  const world = new HolderWorld();
  const { NodeID } = world.first;
  expect(world.believes(NodeID, world.copy({ recordId: '', volume: 'keys' }))).toBe(false);
  expect(world.believes(NodeID, world.copy({ recordId: '', stack: 'blog' }))).toBe(false);
  expect(verifyCopy(world.view, NodeID, world.copy({ stack: 'blog' })).owner?.Stack).toBe('shop');
});

test('a former primary has verified copies only from its own time and generations', () => {
  const world = new HolderWorld();
  const earlier = world.copy();
  world.startMove('db');
  world.work(90);
  world.wait(HOUR_MS);
  const believes = (copy: ReportedSnapshot) => world.believes(world.first.NodeID, copy);
  expect([earlier, world.copy({ reason: 'superseded' })].map(believes)).toEqual([true, true]);
  const extended = { ...earlier, unchangedUntil: world.copy().takenAt };
  const forged = [
    world.copy(),
    extended,
    { ...earlier, generation: 2 },
    world.copy({ reason: 'removed', generation: 2 }),
  ];
  expect(forged.map(believes)).toEqual([false, false, false, false]);
});

test('a standby has only verified copies that it has received, also after it was replaced', () => {
  const world = new HolderWorld();
  const { ID: NodeID } = world.addNode();
  const received = world.copy({ isReceived: true });
  const copies = [received, world.copy(), { ...received, reason: 'removed' } as const];
  for (const Standby of [{ NodeID }, undefined]) {
    world.write((writes) => writes.update(world.volume, { Standby }));
    expect(copies.map((copy) => world.believes(NodeID, copy))).toEqual([true, false, false]);
  }
});

test('the holders of a removed volume are known for as long as it stays in the trash', () => {
  const world = new HolderWorld();
  world.remove();
  world.commit(recordRemoval(world.view, world.volume, world.now));
  const copy = world.copy({ reason: 'removed' });
  world.wait(TRASH_MS);
  expect([world.first.NodeID, world.addNode().ID].map((id) => world.believes(id, copy))).toEqual([true, false]);
  world.wait(2 * HOUR_MS);
  expect(world.view.count('trashedObject')).toBe(0);
});

test('a record that is replaced again and again does not fill the trash', () => {
  const world = new HolderWorld();
  const { Name, NodeID, Hostname } = world.first;
  for (let round = 0; round < 40; round++)
    world.write((writes) => writes.create({ Name, NodeID, Hostname, State: 'unmarked', IsRequired: false }));
  expect([...world.view.list('trashedObject')]).toMatchObject([{ Internal: { Item: { Records: { length: 16 } } } }]);
});
