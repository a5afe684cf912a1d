import { describe, expect, test } from 'vitest';
import { stackOf } from '../../../../test/support/compose-model.ts';
import { noOperationIo } from '../../../../test/support/control/operation-job.ts';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import { stackRequestOf } from '../../../compose/index.ts';
import {
  FENCING_DELAY_MS,
  isExclusive,
  type NodeDescription,
  type NodeId,
  type StandbyAssignment,
  type StandbyInventory,
} from '../../../model/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { listOperations } from '../../volumes/records/index.ts';
import { findStandbyGroup, planSync } from '../standby/index.ts';
import { chooseCopy, findFailoverObstacle, volumeOperationJob } from './index.ts';

const STANDBY = { 'ruche.volume.standby': '10s' };
const KEEP = { 'ruche.unreachable.action': 'keep' };
const shipper = { image: 'app:1', restart: 'always', volumes: ['data:/data:ro'], deploy: { mode: 'global' } };

function requestOf(labels: object, others: object) {
  const deploy = { labels: { ...STANDBY, ...labels } };
  const db = { image: 'app:1', restart: 'always', volumes: ['data:/data'], deploy };
  const file = JSON.stringify({ services: { db, ...others }, volumes: { data: {} } });
  const request = stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
  return [request.Services ?? [], request] as const;
}

/** The service `shop_db` with a standby that has a copy. The managers run no tasks, and one worker is spare. */
class FailoverWorld extends OperationWorld {
  readonly primary: NodeId;
  readonly standby: NodeId;

  constructor({ managers = 3, labels = {}, others = {} } = {}) {
    super();
    for (const { ID } of [...this.view.list('node')]) this.removeNode(ID);
    for (let count = 0; count < managers; count++) this.addManager();
    this.addNodes(3);
    expect(this.deploy(...requestOf(labels, others)).State).toBe('succeeded');
    this.apply([putIfUnchanged('volumeRecord', { ...this.volume, State: 'marked', IsPooled: true })]);
    this.run(20);
    this.changeAssignment({ HasCopy: true });
    this.primary = this.volume.NodeID;
    this.standby = this.volume.Standby?.NodeID ?? expect.unreachable('no standby');
  }

  get volume() {
    return [...this.view.find('volumeRecord', 'volume', 'shop_data')][0] ?? expect.unreachable('no volume');
  }

  get group() {
    return findStandbyGroup(this.view, this.volume) ?? expect.unreachable('no group');
  }

  get task() {
    return this.assignedTask(this.named('db').ID);
  }

  get newestOperation() {
    return listOperations(this.view).at(-1) ?? expect.unreachable('no operation');
  }

  addManager(): NodeId {
    const { ID } = this.addNode({ role: 'manager' });
    this.setAvailability(ID, 'drain');
    this.changeNode(ID, (node) => ({ ...node, ManagerStatus: { Reachability: 'reachable', Addr: `${ID}:2377` } }));
    return ID;
  }

  removeManager(): void {
    const [manager = expect.unreachable('no manager')] = this.view.find('node', 'has', 'managerStatus');
    this.removeNode(manager.ID);
  }

  changeAssignment(change: Partial<StandbyAssignment>): void {
    this.apply([putIfUnchanged('volumeRecord', { ...this.volume, Standby: { ...this.volume.Standby, ...change } })]);
  }

  /** Replaces what a node reports about itself, and lets the loops react. */
  report(id: NodeId, Internal: NonNullable<NodeDescription['Internal']>): void {
    this.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, Internal } }));
    this.run(1);
  }

  inventory(ageMs: number): StandbyInventory {
    const { ID: recordId, Generation: generation } = this.volume;
    const entry = { recordId, generation, snapshotId: 's1', sequence: 1, confirmedAt: this.now - ageMs };
    return { sequence: 1, entries: [entry], snapshotIds: [] };
  }

  obstacle(inventory = this.inventory(1_000)) {
    return findFailoverObstacle(this.view, this.group, { inventory, now: this.now });
  }

  runningOn(key: string) {
    return this.running(this.named(key).ID).map(({ NodeID }) => NodeID);
  }
}

describe('a dead pool', () => {
  test('stops the group, and hands it to the standby when its node confirms that', () => {
    const world = new FailoverWorld();
    world.report(world.primary, { PoolHealth: 'dead' });
    world.work(10);
    expect(world.runningOn('db')).toEqual([world.standby]);
    expect(world.node(world.primary).Internal.RevokedLeases).toBeUndefined();
  });

  test('waits for the revoked lease if its node confirms nothing', () => {
    const world = new FailoverWorld();
    const { ID } = world.task;
    world.agents.powerOff(world.primary);
    world.report(world.primary, { PoolHealth: 'dead' });
    world.work(FENCING_DELAY_MS / 1000);
    expect(world.node(world.primary).Internal.RevokedLeases).toMatchObject([{ TaskID: ID }]);
    expect(world.volume.NodeID).toBe(world.primary);
    world.work(10);
    expect(world.task).toMatchObject({ NodeID: world.standby, Status: { State: 'running' } });
  });

  test('stops nothing if no failover can follow', () => {
    const world = new FailoverWorld({ labels: KEEP });
    const { ID } = world.task;
    world.report(world.primary, { PoolHealth: 'dead' });
    world.work(60);
    expect([world.task.ID, listOperations(world.view)]).toEqual([ID, []]);
  });

  test('counts the lag from the first failed write', () => {
    const world = new FailoverWorld();
    world.report(world.primary, { PoolHealth: 'dead' });
    world.run(100);
    const choose = (ageMs: number) => chooseCopy(world.view, world.newestOperation, world.inventory(ageMs), world.now);
    expect(choose(165_000)).toMatchObject({ snapshotIds: ['s1'] });
    expect(choose(175_000)).toMatchObject({ refusal: expect.stringContaining('had a lag') });
  });

  test('keeps the data if it recovers before the promotion', () => {
    const world = new FailoverWorld();
    world.report(world.primary, { PoolHealth: 'dead' });
    world.step();
    world.report(world.primary, {});
    world.work(10);
    expect([world.newestOperation.Status.Phase, world.runningOn('db')]).toEqual(['failed', [world.primary]]);
  });
});

test('a pool with new errors moves its group to the standby, unless that pool has errors too', () => {
  const world = new FailoverWorld();
  world.report(world.standby, { PoolHealth: 'failing' });
  world.report(world.primary, { PoolHealth: 'failing' });
  world.work(10);
  expect(listOperations(world.view)).toEqual([]);
  world.report(world.standby, {});
  world.work(10);
  expect(world.newestOperation.Spec.Source).toMatchObject({ Kind: 'node', UsesStandby: true });
  expect(world.runningOn('db')).toEqual([world.standby]);
});

describe('a broken standby', () => {
  test('is neither synced nor promised, and keeps its copy until its successor has one', () => {
    const world = new FailoverWorld();
    world.report(world.standby, { PoolHealth: 'dead' });
    expect([planSync(world.view, world.group), world.obstacle()?.kind]).toEqual([undefined, 'blocked']);
    world.run(60);
    expect(world.volume.Standby).toMatchObject({ FormerNodeID: world.standby });
  });

  test('is replaced for failing syncs only if it is the node that fails them, and is not tried twice', () => {
    const world = new FailoverWorld();
    world.changeAssignment({ PassError: 'a file cannot be sent' });
    world.run(400);
    expect([world.volume.Standby?.NodeID, world.obstacle()?.kind]).toEqual([world.standby, 'blocked']);
    world.changeAssignment({ IsAtFault: true });
    world.run(400);
    const successor = world.volume.Standby?.NodeID;
    expect(successor).not.toBe(world.standby);
    world.changeAssignment({ PassError: 'the pool is full', IsAtFault: true });
    world.run(400);
    expect(world.volume.Standby).toMatchObject({ NodeID: successor, FormerNodeID: world.standby });
  });
});

describe('something in the way on the standby', () => {
  test('a global reader is restarted with the promoted data', () => {
    const world = new FailoverWorld({ others: { shipper } });
    const readerOnStandby = () =>
      world.running(world.named('shipper').ID).find(({ NodeID }) => NodeID === world.standby);
    const before = readerOnStandby();
    expect(world.obstacle()).toBeUndefined();
    world.loseNode(world.primary);
    world.work(70);
    expect([world.newestOperation.Status.Phase, world.task.NodeID]).toEqual(['complete', world.standby]);
    expect(readerOnStandby()?.ID).toEqual(expect.not.stringMatching(before?.ID ?? ''));
  });

  test('a standalone container is predicted, and delays the failover without ending it', () => {
    const world = new FailoverWorld();
    const obstacles = [{ recordId: world.volume.ID, reason: 'container abc uses volume shop_data' }];
    const inventory = { ...world.inventory(1_000), obstacles };
    expect(world.obstacle(inventory)).toEqual({ kind: 'blocked', reason: expect.stringContaining('container abc') });
    world.loseNode(world.primary);
    world.run(40);
    expect(() => chooseCopy(world.view, world.newestOperation, inventory, world.now)).toThrow('container abc');
  });

  test('a swap that the standby refuses is tried again', async () => {
    const world = new FailoverWorld();
    world.loseNode(world.primary);
    world.run(40);
    while (world.newestOperation.Status.Phase !== 'swapping') world.step();
    const { ID } = world.newestOperation;
    const job = volumeOperationJob({ ...noOperationIo, swap: async () => ({ refusal: 'a container uses it' }) });
    const input = job.input(world.view, ID) ?? expect.unreachable();
    const error: unknown = await job.perform(input, new AbortController().signal).catch((thrown) => thrown);
    world.commit(job.record(world.view, ID, { kind: 'failed', error, failures: 10 }, world.context));
    expect(world.newestOperation.Status).toMatchObject({ Phase: 'swapping', Error: 'a container uses it' });
  });
});

test('no failover is promised for a copy that would be too old once the failure is noticed', () => {
  const world = new FailoverWorld();
  expect(world.obstacle(world.inventory(39_000))).toBeUndefined();
  expect(world.obstacle(world.inventory(41_000))?.kind).toBe('pending');
});

describe('the leases of a group', () => {
  test('are granted without a restart once there are three managers, and count when the node confirms them', () => {
    const world = new FailoverWorld({ managers: 2 });
    const { ID } = world.task;
    expect(world.obstacle()).toEqual({ kind: 'final', reason: expect.stringContaining('three managers') });
    world.addManager();
    world.run(6);
    expect(world.obstacle()?.kind).toBe('pending');
    world.report(world.primary, { LeaseGrants: [world.task.Internal.LeaseGrant ?? ''] });
    expect(world.obstacle()).toBeUndefined();
    world.deploy(...requestOf({}, {}));
    expect(world.task.ID).toBe(ID);
  });

  test('do not count a confirmation of an earlier grant', () => {
    const world = new FailoverWorld({ managers: 2 });
    world.addManager();
    world.run(6);
    world.report(world.primary, { LeaseGrants: [world.task.Internal.LeaseGrant ?? ''] });
    const setLabels = (labels: object) =>
      world.updateService(world.named('db').ID, (spec) => ({ ...spec, Labels: { ...STANDBY, ...labels } }));
    setLabels(KEEP);
    world.run(6);
    expect([world.task.Internal.LeaseGrant, world.obstacle()?.kind]).toEqual([undefined, 'chosen']);
    setLabels({});
    world.run(6);
    expect(world.obstacle()?.kind).toBe('pending');
  });

  test('survive a deployment while a manager is being replaced', () => {
    const world = new FailoverWorld();
    const { ID } = world.task;
    world.removeManager();
    world.deploy(...requestOf({}, {}));
    expect([isExclusive(world.named('db').Spec.Labels), world.task.ID]).toEqual([true, ID]);
  });
});
