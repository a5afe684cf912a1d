import { expect } from 'vitest';
import {
  clusterRestoreStart,
  findOperation,
  operationCreation,
  planClusterRestore,
  planMove,
  planRestore,
  repositoryUpdate,
  restoredStateChanges,
} from '../../../src/control/index.ts';
import { type BackupSnapshot, CLUSTER_RESTORE_ID, DEFAULT_RETENTION, timestamp } from '../../../src/model/index.ts';
import type { Transaction } from '../../../src/store/index.ts';
import { operationJob } from './operation-job.ts';
import { RouteWorld } from './route-world.ts';

const STEP_RESULT = { TotalBytes: 1, Receipts: ['1-1'], KeptVolumes: [] };
const Credentials = { Password: 'x' };

/** A cluster that also moves and restores the volume `shop_data`. All I/O succeeds at once, and each operation has the ID `op`. */
export class OperationWorld extends RouteWorld {
  constructor() {
    super();
    const Spec = { Location: '/backups', Retention: DEFAULT_RETENTION };
    this.commit(repositoryUpdate(this.view, { Spec, Credentials }, this.now));
  }

  get now(): number {
    return this.clock.now();
  }

  get context() {
    return { now: this.now, random: this.random };
  }

  /** The status of the move or the restore. */
  get operation() {
    const operation = findOperation(this.view, 'op');
    return operation?.Status ?? expect.unreachable('no operation');
  }

  commit(transaction: Transaction | undefined): void {
    if (transaction !== undefined) this.apply([transaction]);
  }

  /** Runs the cluster for a second, and then records one step of each move and restore that is due. */
  step(): void {
    this.run(1);
    for (const key of operationJob.keys(this.view))
      if ((operationJob.dueAt(this.view, key, undefined) ?? Number.POSITIVE_INFINITY) <= this.now)
        this.commit(operationJob.record(this.view, key, { kind: 'succeeded', result: STEP_RESULT }, this.context));
  }

  work(seconds: number): void {
    for (let second = 0; second < seconds; second++) this.step();
  }

  snapshot(key: string, Kind: 'files' | 'dump'): BackupSnapshot {
    const { ID: ServiceID } = this.named(key);
    const { NodeID, Slot, Internal } = this.assignedTask(ServiceID);
    const VolumeIDs = (Internal.Volumes ?? []).map(({ ID }) => ID);
    const file = { ID: 'abc', Time: timestamp(this.now), Kind, Path: '/file', SizeBytes: 1 };
    const origin = { ClusterID: 'c', NodeID, Hostname: '', Stack: 'shop', Service: `shop_${key}`, ServiceID, Slot };
    return { ...file, ...origin, VolumeIDs, ...(Kind === 'files' && { Volume: 'shop_data' }) };
  }

  startMove(key: string): void {
    const plan = planMove(this.view, { service: this.named(key), slot: undefined, target: this.addNode() });
    this.commit(operationCreation(this.view, 'op', plan, this.now));
  }

  /** Returns the warnings of the plan. */
  startRestore(snapshot: BackupSnapshot): readonly string[] {
    const plan = planRestore(this.view, {
      snapshots: [snapshot],
      node: undefined,
      name: undefined,
      volumes: undefined,
    });
    this.commit(operationCreation(this.view, 'op', plan, this.now));
    return plan.warnings.map(({ message }) => message);
  }

  /** Replaces all nodes with two new ones, and returns the warnings of the plan. */
  startClusterRestore(snapshot: BackupSnapshot): readonly string[] {
    const plan = planClusterRestore(this.view, { Location: '/backups', SavedAt: '', IsRehearsal: false }, [snapshot]);
    for (const change of restoredStateChanges(this.view, plan, Credentials, this.context)) this.commit(change);
    this.changeLeader();
    this.forgetAddresses();
    this.addNodes(2);
    const restore = this.view.get('clusterRestore', CLUSTER_RESTORE_ID) ?? expect.unreachable();
    this.commit(clusterRestoreStart(this.view, restore));
    return plan.spec.Warnings;
  }
}
