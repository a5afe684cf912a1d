/**
 * Creates volume records for data that tasks already use, without restarting them. For example, a host path needs a
 * record once its service gets `ruche.volume.affinity=require`.
 */

import { expectedVolumeOf, type Service, type Task, volumeAffinityOf } from '../../../model/index.ts';
import { replaceTask, type SlotKey } from '../../replicas/tasks/index.ts';
import { isRejectedOn, mountsOfTask, namedAfter } from './mounts.ts';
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
