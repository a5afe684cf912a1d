import { relationsOf } from '../../../src/control/placement/groups/index.ts';
import type { Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { DISK_LABEL } from '../workload/placement.ts';
import { consumesResources, hasCapacityFor, isDesired, nodeUsage, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { isNewAssignment } from './reservations-fit.ts';
import { slotName, tasksInSameSlot } from './slots.ts';

/** Checks the spread preference of start-first replacements. The workload spreads over one label, its "zones". */
export const updatesKeepSpread: Invariant = {
  name: 'updates-keep-spread',
  description: "a start-first replacement does not leave its predecessor's zone for one with more replicas",
  observe: (world) => ({
    onCommit: ({ changes, index }, view) => {
      // The scheduler may not have seen the entries that were in flight. Each manager can have one.
      const firstUnseen = index - [...world.managers()].length;
      for (const { table, before, after } of changes) {
        if (table !== 'task' || after?.Internal.ByUpdate !== true || !isNewAssignment(before, after)) continue;
        if (isInFullerZone(view, after, firstUnseen))
          world.fail('updates-keep-spread', `${slotName(view, after)} moved to a zone that has more replicas`);
      }
    },
  }),
};

function isInFullerZone(view: View, task: Task, firstUnseen: number): boolean {
  const template = templateOf(view, task);
  // Volume affinity takes precedence over spreading.
  if (!template?.Spec.Placement?.Preferences?.length || template.Spec.ContainerSpec?.Mounts?.length) return false;
  // So do the preferences of affinity rules.
  const service = view.get('service', task.ServiceID);
  if (service !== undefined && relationsOf(view, service) !== undefined) return false;
  const isActive = (other: Task) => isDesired(other) && consumesResources(other);
  const old = tasksInSameSlot(view, task).find((other) => other.ID !== task.ID && isActive(other));
  const oldNode = view.get('node', old?.NodeID ?? '');
  if (task.Slot === 0 || oldNode === undefined) return false;
  if (!hasCapacityFor(oldNode, nodeUsage(view, oldNode.ID), template)) return false;
  const others = [...view.tasksOfService(task.ServiceID)].filter(({ Slot }) => Slot !== task.Slot);
  const nodes = [...view.list('node')];
  if (nodes.some(({ Internal }) => Internal.Revision >= firstUnseen)) return false;
  const ended = [...others, ...view.tasksOfNode(oldNode.ID)].filter((other) => !consumesResources(other));
  if (ended.some(({ Internal }) => Internal.Revision >= firstUnseen)) return false;
  // Only slots with one running task on an eligible node are certain to have counted for their zone.
  const active = others.filter(isActive);
  const isCertain = (other: Task) =>
    other.Status.State === 'running' &&
    tasksInSameSlot(view, other).filter(isDesired).length === 1 &&
    nodes.some(
      (node) =>
        node.ID === other.NodeID &&
        hasCapacityFor(
          node,
          nodeUsage(view, node.ID, () => false),
          template,
        ),
    );
  const zoneOf = (other: Task | undefined) => view.get('node', other?.NodeID ?? '')?.Spec.Labels?.[DISK_LABEL];
  const inNewZone = active.filter((other) => zoneOf(other) === zoneOf(task) && isCertain(other));
  return inNewZone.length > active.filter((other) => zoneOf(other) === zoneOf(old)).length;
}
