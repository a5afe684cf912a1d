/**
 * Creates volume records for data that tasks already use, without restarting them. For example, a host path needs a
 * record once its service gets `ruche.volume.affinity=require`.
 */

import {
  expectedVolumeOf,
  hasBackupSchedule,
  hasStandby,
  type Service,
  STACK_LABEL,
  type Task,
  volumeAffinityOf,
} from '../../../model/index.ts';
import { slotsOf } from '../../replicas/state/index.ts';
import { isGlobal, replaceTask, type SlotKey, slotKey } from '../../replicas/tasks/index.ts';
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
 * Lets a protected service that starts no task claim the unused volumes that its first task would get. A restored stack
 * has such services, because a job that has completed does not run again. Without a claim, the data would get no
 * backups and no standby, and that would prevent the failover of the whole group.
 *
 * @param service It must have no task.
 */
export function adoptWithoutTask(writes: RecordWrites, service: Service): void {
  const { view } = writes;
  const { ID, Spec, Internal } = service;
  const isProtected = hasStandby(Spec) || hasBackupSchedule(Spec);
  if (!isProtected || isGlobal(service) || Internal.Run !== undefined || slotsOf(view, service).desired > 0) return;
  if ([...view.find('volumeRecord', 'service', ID)].length > 0) return;
  const data = locateReplica(view, service, 1);
  if (data.kind !== 'node') return;
  const unused = data.records.filter(
    ({ Claims, Stack }) => Claims.length === 0 && Stack === Spec.Labels?.[STACK_LABEL],
  );
  writes.settle(slotKey(ID, { kind: 'slot', slot: 1 }), unused);
}
