/**
 * A claim is an entry in a volume record that names a replica which writes to the volume. It is pending from the
 * assignment of a task until that task has run. This file confirms claims, and releases those that are no longer
 * needed.
 */

import {
  dataMounts,
  desiredReplicas,
  type ExpectedVolume,
  isHostPath,
  isTerminal,
  type Mount,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  type Task,
  type VolumeRecord,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  isLive,
  isReplicated,
  newestOf,
  parseSlotKey,
  type SlotKey,
  slotKeyOf,
  tasksInSlot,
} from '../../replicas/tasks/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { adoptSlot, adoptWithoutTask } from './adoption.ts';
import { adoptHostname } from './hostnames.ts';
import { findVolumeLocations, hasRun } from './locate.ts';
import { implicitMounts, mountsOfReplica, volumeOriginOf } from './mounts.ts';
import {
  findClaim,
  findVolumeRecord,
  isDispensable,
  isInRecovery,
  isOfGlobalService,
  RecordWrites,
  requiresData,
  slotOfClaim,
} from './records.ts';

/** Confirms the claims of the task that has run last in a slot. It also adopts data that has no record yet. */
export function updateSlotClaims(writes: RecordWrites, key: SlotKey): void {
  const { view } = writes;
  const { serviceId, slotRef } = parseSlotKey(key);
  const service = view.get('service', serviceId);
  if (service === undefined) return;
  const last = newestOf(
    tasksInSlot(view, serviceId, slotRef).filter((task) => hasRun(task) && task.DesiredState !== 'remove'),
  );
  if (adoptSlot(writes, service, key, last) || last?.NodeID === undefined) return;

  const { NodeID } = last;
  const bound = (last.Internal.Volumes ?? []).flatMap(({ Name }) => findVolumeRecord(view, NodeID, Name) ?? []);
  const records = bound.filter((record) => isWrittenBy(view, service, key, record));
  // The data may have been moved, restored or reset since a task ended, so such a task only confirms pending claims.
  const isCurrent = isLive(last) && !isTerminal(last.Status.State);
  adoptHostname(writes, last, records, isCurrent);
  if (!isCurrent && !records.some((record) => findClaim(record, key)?.IsPending)) return;
  writes.settle(key, records, volumeAffinityOf(service.Spec) === 'none' ? 'surplus' : 'left-behind');
  if (service.Internal.Run !== undefined) adoptWithoutTask(writes, service, records);
}

/**
 * Takes a record out of the state `new` after a task has run with it. For a required volume, the node has saved the
 * record's ID before starting the container, so it is `marked`. Other data is marked at the node's next volume check.
 */
export function confirmFirstUse(writes: RecordWrites, { ID, Name, IsRequired }: ExpectedVolume): void {
  const record = writes.view.get('volumeRecord', ID);
  if (record?.State === 'new')
    writes.update(record, { State: IsRequired && !isHostPath(Name) ? 'marked' : 'unmarked' });
}

/**
 * Releases the claims that their services no longer need, and forgets a record that nobody can miss once its node was
 * removed.
 */
export function updateRecordClaims(
  writes: RecordWrites,
  record: VolumeRecord,
  hasAllData: (service: Service) => boolean,
): void {
  const { view } = writes;
  const endsWithNode = isOfGlobalService(record) && !isInRecovery(view, record);
  const isUnwanted = record.Claims.length === 0 && isDispensable(record);
  if (view.get('node', record.NodeID) === undefined && (endsWithNode || isUnwanted)) {
    writes.remove(record);
    return;
  }
  const users: ServiceSpec[] = [];
  for (const claim of record.Claims) {
    const key = slotOfClaim(record, claim);
    const service = view.get('service', claim.ServiceID);
    if (service === undefined || !isWrittenBy(view, service, key, record)) writes.release(record, key, 'unused');
    else if (claim.Slot !== undefined && !isOccupied(view, service, claim.Slot) && hasAllData(service))
      writes.release(record, key, 'surplus');
    else if (service.Internal.Run === undefined) users.push(service.Spec);
  }
  const [Origin] = users.flatMap((spec) =>
    implicitMounts(spec)
      .filter(({ Source }) => Source === record.Name)
      .map(({ Target = '' }) => volumeOriginOf(spec, Target)),
  );
  if (Origin !== undefined) writes.update(record, { Origin });
  // `IsRequired` protects the data from being forgotten or pruned. Any service can set it, but only a service of the
  // volume's own stack can clear it.
  if (users.some((spec) => requiresData(spec, record))) writes.update(record, { IsRequired: true });
  else if (users.some(({ Labels }) => Labels?.[STACK_LABEL] === record.Stack))
    writes.update(record, { IsRequired: false });
}

/** Reports whether each replica of a service has its data. A service that is scaled to zero keeps all of its claims. */
export function hasDataForAllReplicas(view: View, service: Service): boolean {
  const replicas = desiredReplicas(service.Spec);
  if (!isReplicated(service) || replicas === 0) return false;
  return findVolumeLocations(view, service.ID).filter(({ Slot }) => isOccupied(view, service, Slot)).length >= replicas;
}

function isOccupied(view: View, service: Service, slot: number): boolean {
  return [...view.tasksOfSlot(service.ID, slot)].some(({ DesiredState }) => DesiredState !== 'remove');
}

function isWrittenBy(view: View, service: Service, key: SlotKey, { NodeID, Name }: VolumeRecord): boolean {
  if (service.Internal.Run !== undefined) return true;
  const node = view.get('node', NodeID);
  const dependsOnNode = ({ Source = '' }: Mount) => Source.includes('.Node');
  if (node === undefined && dataMounts(service.Spec).some(dependsOnNode)) return true;
  const { slotRef } = parseSlotKey(key);
  const mounts = mountsOfReplica(service, slotRef.kind === 'slot' ? slotRef.slot : undefined, node);
  return mounts.some(({ name, isWritable }) => isWritable && name === Name);
}

/**
 * Reports whether the claims of a task's slot still need an update. They can lag behind the tasks, because the loop
 * that updates them does a limited amount of work in each pass.
 */
export function areClaimsOutdated(view: View, task: Task, context: WriteContext): boolean {
  const writes = new RecordWrites(view, context);
  updateSlotClaims(writes, slotKeyOf(task));
  return writes.transactions().length > 0;
}
