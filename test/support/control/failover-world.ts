import { expect } from 'vitest';
import { stackRequestOf } from '../../../src/compose/index.ts';
import { findFailoverObstacle, findStandbyGroup, listOperations, putIfUnchanged } from '../../../src/control/index.ts';
import type { NodeDescription, NodeId, StandbyAssignment, StandbyInventory } from '../../../src/model/index.ts';
import { stackOf } from '../compose-model.ts';
import { changedRecord, SYNCED } from './copies.ts';
import { OperationWorld } from './operation-world.ts';

export const STANDBY = { 'ruche.volume.standby': '10s' };

export function requestOf(labels: object, others: object) {
  const deploy = { labels: { ...STANDBY, ...labels } };
  const db = { image: 'app:1', restart: 'always', volumes: ['data:/data'], deploy };
  const file = JSON.stringify({ services: { db, ...others }, volumes: { data: {} } });
  const request = stackRequestOf(stackOf({ files: { 'compose.yaml': file } }));
  return [request.Services ?? [], request] as const;
}

/** The service `shop_db` with a standby that has a copy. The managers run no tasks, and one worker is spare. */
export class FailoverWorld extends OperationWorld {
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
    this.apply([putIfUnchanged('volumeRecord', changedRecord(this.volume, {}, SYNCED))]);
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

  losePrimary(): void {
    this.loseNode(this.primary, { By: this.standby, LostCount: 1 });
  }

  runningOn(key: string) {
    return this.running(this.named(key).ID).map(({ NodeID }) => NodeID);
  }
}
