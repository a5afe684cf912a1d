/** Checks that a node has the resources for the replicas whose data would be restored there. */
import { isJob, type Node, nameOf, type Service } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { findRejection } from '../../placement/scheduler/index.ts';
import { isAssigned, isLive, parseSlotKey, type SlotKey, slotKey, tasksInSlot } from '../../replicas/tasks/index.ts';
import { activeOperations, slotOfClaim } from '../../volumes/records/index.ts';

/**
 * Returns why some replicas could not start on a node after their data was restored there, or `undefined` if they
 * could. This must be known before the restore: nothing moves the data a second time, so the replicas would stay
 * pending even after a larger node has joined.
 */
export function arrivalObstacle(view: View, node: Node, slots: readonly SlotKey[]): string | undefined {
  const servicesOf = (keys: readonly SlotKey[]) => keys.flatMap((key) => serviceToPlace(view, node, key) ?? []);
  const rejection = findRejection(view, node, servicesOf(slots), {
    expected: servicesOf(slotsTiedTo(view, node).filter((key) => !slots.includes(key))),
    // Conditions are temporary, and the services that an affinity rule names may be waiting for their own data.
    ignored: ['condition', 'affinity'],
  });
  if (rejection === undefined) return undefined;
  const reasons = rejection.reasons.map(({ text }) => text).join('; ');
  return `${nameOf('service', rejection.service)} cannot run on ${nameOf('node', node)} (${reasons})`;
}

/** Returns the slots whose data is on a node or on its way there. */
function slotsTiedTo(view: View, node: Node): SlotKey[] {
  const records = [...view.find('volumeRecord', 'node', node.ID)];
  const present = records.flatMap((record) => record.Claims.map((claim) => slotOfClaim(record, claim)));
  const arriving = activeOperations(view)
    .filter(({ Spec }) => Spec.Target.NodeID === node.ID)
    .flatMap(({ Spec }) => Spec.MovedSlots)
    .map(({ ServiceID, Slot }) => slotKey(ServiceID, { kind: 'slot', slot: Slot }));
  return [...new Set([...present, ...arriving])];
}

/**
 * Returns the service of a slot for which the node still needs room. Returns `undefined` if the slot should not run, or
 * if its task has already reserved its resources on the node.
 */
function serviceToPlace(view: View, node: Node, key: SlotKey): Service | undefined {
  const { serviceId, slotRef } = parseSlotKey(key);
  const service = view.get('service', serviceId);
  if (service === undefined || isJob(service.Spec)) return undefined;
  const tasks = tasksInSlot(view, serviceId, slotRef).filter(isLive);
  const isPlaced = tasks.some((task) => isAssigned(task) && task.NodeID === node.ID);
  return tasks.length === 0 || isPlaced ? undefined : service;
}
