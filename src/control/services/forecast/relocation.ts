import type { VolumeOperation } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import {
  createTask,
  isLive,
  parseSlotKey,
  put,
  type SlotKey,
  tasksInSlot,
  withDesiredState,
} from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { allOf } from '../../runtime/writes.ts';
import { dataRelocation, findVolumeRecord } from '../../volumes/records/index.ts';

/** Returns the end result of a move or a failover as one write: the data is on the target, and the held slots have new tasks. */
export function completedRelocation(view: View, spec: VolumeOperation['Spec'], context: LoopContext): Transaction {
  const { Source, Target, Volumes, MovedSlots, HeldSlots } = spec;
  const relocated = Volumes.map(({ Volume: volume }) => ({
    volume,
    record: 'NodeID' in Source ? findVolumeRecord(view, Source.NodeID, volume.Name) : undefined,
  }));
  const changes = HeldSlots.flatMap((key) => {
    const { serviceId, slotRef } = parseSlotKey(key as SlotKey); // The plan has made the keys.
    const service = view.get('service', serviceId);
    const live = tasksInSlot(view, serviceId, slotRef).filter(isLive);
    if (service === undefined || live.length === 0) return [];
    return [...live.map((task) => put(withDesiredState(task, 'shutdown'))), createTask(service, { slotRef }, context)];
  });
  const relocation = dataRelocation(view, { nodeId: Target.NodeID, relocated, slots: MovedSlots }, context);
  return allOf([relocation, { preconditions: [], changes }]);
}
