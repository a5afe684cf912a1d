/**
 * Creates volume records for data that tasks already use, without restarting them. For example, a host path needs a
 * record once its service gets `ruche.volume.affinity=require`.
 */

import {
  desiredReplicas,
  expectedVolumeOf,
  hasBackupSchedule,
  hasStandby,
  type Service,
  STACK_LABEL,
  type Task,
  type VolumeRecord,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { slotsOf } from '../../replicas/state/index.ts';
import { isGlobal, isReplicated, replaceTask, type SlotKey, slotKey } from '../../replicas/tasks/index.ts';
import { isRejectedOn, mountsOfTask, namedAfter } from './mounts.ts';
import { locateReplica } from './placement.ts';
import { findVolumeRecord, placeOf, type RecordWrites, recordsOfSlot } from './records.ts';

/**
 * Adopts the data of a slot, and reports whether there was any to adopt.
 *
 * @param last The newest task that has run. The records are added to its expected volumes, so that its data is adopted
 *   only once.
 */
export function adoptSlot(writes: RecordWrites, service: Service, key: SlotKey, last: Task | undefined): boolean {
  const { view } = writes;
  const node = view.get('node', last?.NodeID ?? '');
  if (last === undefined || node === undefined) return false;
  const expectedVolumes = last.Internal.Volumes ?? [];
  const unbound = mountsOfTask(view, last, node)
    .filter(({ name, isWritable }) => isWritable && !expectedVolumes.some(({ Name }) => Name === name))
    .filter((mount) => !isRejectedOn(view, node.ID, mount));
  if (unbound.length === 0) return false;

  const IsRequired = volumeAffinityOf(service.Spec) === 'require';
  const distinct = unbound.filter((mount, at) => unbound.findIndex(({ name }) => name === mount.name) === at);
  const records = distinct.map(
    (mount) =>
      findVolumeRecord(view, node.ID, mount.name) ??
      writes.create({ ...namedAfter(mount), ...placeOf(node), State: 'unmarked', IsRequired }),
  );
  // The data of an old task in the history must not displace what the slot has since got on another node.
  if (recordsOfSlot(view, key).every((record) => record.NodeID === node.ID)) writes.settle(key, records);
  else
    for (const record of records)
      if (record.Claims.length === 0) writes.update(record, { Released: { Reason: 'left-behind' } });
  const Volumes = [...expectedVolumes, ...records.map((record) => ({ ...expectedVolumeOf(record), IsRequired }))];
  writes.add(replaceTask(last, { ...last, Internal: { ...last.Internal, Volumes } }));
  return true;
}

/**
 * Lets a service that starts no task claim its data. Without a claim, the data would get no snapshots, no backups and no
 * standby, and that would prevent the failover of the whole group.
 *
 * @param user A service that has no task, or a run. The data of a run goes to the service that it was started from.
 * @param written The records that the run has written to.
 */
export function adoptWithoutTask(writes: RecordWrites, user: Service, written: readonly VolumeRecord[] = []): void {
  const { view } = writes;
  const origin = user.Internal.Run?.Origin;
  const owner = origin === undefined ? user : view.get('service', origin.ID);
  if (owner === undefined || isGlobal(owner) || slotsOf(view, owner).desired > 0) return;
  // A job or a one-shot service may be idle too, but its own tasks claim its data when they run.
  if (origin !== undefined && (!isReplicated(owner) || desiredReplicas(owner.Spec) > 0)) return;
  const records = origin === undefined ? findUnusedData(view, owner) : written;
  writes.settle(slotKey(owner.ID, { kind: 'slot', slot: origin?.Slot ?? 1 }), records);
}

/**
 * Returns the unused volumes that the first task of a protected service would get. A restored stack has such volumes,
 * because a job that has completed does not run again.
 */
function findUnusedData(view: View, service: Service): VolumeRecord[] {
  const { ID, Spec } = service;
  const isProtected = hasStandby(Spec) || hasBackupSchedule(Spec);
  if (!isProtected || [...view.find('volumeRecord', 'service', ID)].length > 0) return [];
  const data = locateReplica(view, service, 1);
  if (data.kind !== 'node') return [];
  return data.records.filter(({ Claims, Stack }) => Claims.length === 0 && Stack === Spec.Labels?.[STACK_LABEL]);
}
