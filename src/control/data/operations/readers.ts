/**
 * Keeps the replicas that only read a volume with its data, when an operation restarts them. Such a replica has no claim
 * that ties it to a node, so the scheduler could otherwise start it beside an old copy or an empty volume.
 */
import type { VolumeOperation } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import {
  isAssigned,
  isLive,
  parseSlotKey,
  replaceTask,
  type SlotKey,
  tasksInSlot,
} from '../../replicas/tasks/index.ts';
import { dataMountsOn, localMountsOn } from '../../volumes/records/index.ts';

/** Returns the writes that send the waiting task of each reader that an operation has stopped to the operation's target. */
export function directReaders(view: View, { HeldSlots, Target, Volumes }: VolumeOperation['Spec']): Transaction[] {
  const target = view.get('node', Target.NodeID);
  if (target === undefined) return [];
  const names = Volumes.map(({ Volume }) => Volume.Name);
  return HeldSlots.flatMap((key) => {
    const { serviceId, slotRef } = parseSlotKey(key as SlotKey); // The plan has made the keys.
    const service = view.get('service', serviceId);
    if (service === undefined || slotRef.kind !== 'slot') return [];
    const replica = { service, slot: slotRef.slot };
    const mountsVolume = localMountsOn(replica, target).some(({ Source = '' }) => names.includes(Source));
    if (!mountsVolume || dataMountsOn(replica, target).length > 0) return [];
    const waiting = tasksInSlot(view, serviceId, slotRef).filter((task) => isLive(task) && !isAssigned(task));
    return waiting.map((task) => replaceTask(task, { ...task, Internal: { ...task.Internal, MoveTo: target.ID } }));
  });
}
