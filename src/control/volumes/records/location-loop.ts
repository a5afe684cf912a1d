import {
  localVolumeMounts,
  type ServiceId,
  type Task,
  timestamp,
  type VolumeLocation,
  volumeLocationId,
} from '../../../model/index.ts';
import type { Changed, Precondition, Transaction, View } from '../../../store/index.ts';
import { parseSlotKey, type SlotKey, slotKey, slotKeyOf } from '../../replicas/tasks/index.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, earliest, MAX_CHANGES_PER_PASS, settled, Worklist } from '../../runtime/worklist.ts';
import { unchanged } from '../../runtime/writes.ts';
import { findLocation, hasRun } from './locate.ts';
import { hasVolumeRecords } from './records.ts';

/**
 * Creates the loop that records the node on which each slot last ran with local volumes, and deletes the records of
 * removed services. It runs before the loops that replace and delete tasks, and only until the cluster has volume records.
 */
export function volumeLocationLoop(): Loop {
  const slots = new Worklist<SlotKey>('volumes');
  const removedServices = new Worklist<ServiceId>('volumes');
  /** The services that have had local volumes. Task changes of all other services are ignored. */
  const tracked = new Set<ServiceId>();

  const markChanged = (changed: Changed) => {
    if (changed.table === 'task') {
      const { before, after } = changed;
      if (tracked.size === 0 || after === undefined || !tracked.has(after.ServiceID)) return;
      if (hasRun(after) && (before === undefined || !hasRun(before))) slots.mark(slotKeyOf(after));
    } else if (changed.table === 'service') {
      const id = changed.id as ServiceId;
      if (changed.after === undefined && tracked.delete(id)) removedServices.mark(id);
      if (localVolumeMounts(changed.after?.Spec.TaskTemplate).length > 0) tracked.add(id);
    } else if (changed.table === 'volumeLocation') {
      // The change may be the revert of a dropped write.
      const location = changed.after ?? changed.before;
      if (location !== undefined) markLocation(location);
    }
  };

  const markLocation = ({ ServiceID, Slot }: VolumeLocation) => {
    slots.mark(slotKey(ServiceID, { kind: 'slot', slot: Slot }));
    removedServices.mark(ServiceID);
  };

  function* initialScan(view: View) {
    const markTask = (task: Task) => {
      if (hasRun(task)) slots.mark(slotKeyOf(task));
    };
    yield* eachInSteps(view.list('volumeLocation'), ({ ServiceID }) => {
      tracked.add(ServiceID);
      // The service may have been removed while there was no leader.
      removedServices.mark(ServiceID);
    });
    yield* eachInSteps(view.list('template'), ({ ServiceID, Spec }) => {
      if (localVolumeMounts(Spec).length > 0) tracked.add(ServiceID);
    });
    for (const id of [...tracked]) yield* eachInSteps(view.tasksOfService(id), markTask);
  }

  return {
    name: 'volumes',
    start(view) {
      for (const list of [slots, removedServices, tracked]) list.clear();
      return initialScan(view);
    },
    mark(commit) {
      commit.changes.forEach(markChanged);
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      slots.decide(context, out, (key) => recordLocation(view, key, context));
      removedServices.decide(context, out, (id) => deleteLocations(view, id));
      return out;
    },
    nextDeadline: () => earliest(slots.nextDeadline(), removedServices.nextDeadline()),
  };
}

function recordLocation(view: View, key: SlotKey, { now }: LoopContext): Decision {
  const { serviceId, slotRef } = parseSlotKey(key);
  if (hasVolumeRecords(view) || slotRef.kind !== 'slot' || view.get('service', serviceId) === undefined) return settled;
  const ID = volumeLocationId(serviceId, slotRef.slot);
  const stored = view.get('volumeLocation', ID);
  const site = findLocation(view, serviceId, slotRef.slot);
  if (site === undefined || site === stored) return settled;
  const object: VolumeLocation = {
    ...site,
    ID,
    Version: { Index: 0 },
    CreatedAt: timestamp(now),
    UpdatedAt: timestamp(now),
    ServiceID: serviceId,
    Slot: slotRef.slot,
    Internal: { Revision: 0 },
  };
  const preconditions: Precondition[] = [
    { kind: 'exists', table: 'service', id: serviceId },
    stored === undefined ? { kind: 'absent', table: 'volumeLocation', id: ID } : unchanged('volumeLocation', stored),
  ];
  return { transactions: [{ preconditions, changes: [{ kind: 'put', table: 'volumeLocation', object }] }] };
}

function deleteLocations(view: View, id: ServiceId): Decision {
  if (view.get('service', id) !== undefined) return settled;
  const transactions: Transaction[] = [];
  for (const location of view.find('volumeLocation', 'service', id)) {
    if (transactions.length >= MAX_CHANGES_PER_PASS) return { transactions, more: true };
    transactions.push({
      preconditions: [unchanged('volumeLocation', location)],
      changes: [{ kind: 'remove', table: 'volumeLocation', id: location.ID }],
    });
  }
  return { transactions };
}
