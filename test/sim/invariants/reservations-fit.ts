import { compareStates, type Node, type NodeId, reservations, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import { countResources, isDesired, type NodeUsage, nodeUsage, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';

/** A placement that was decided before the node's description changed may be in flight for this long. */
const IN_FLIGHT_WINDOW = ms(1_000);

/** Time limit for evicting tasks that no longer fit after a node's resources shrink. */
const EVICTED_WITHIN = ms(15_000);

/**
 * Checks that reservations fit a node when a task is assigned, and that tasks are evicted when the node's resources
 * shrink.
 */
export const reservationsFit: Invariant = {
  name: 'reservations-fit',
  description: 'the reservations on a node fit its resources, and no device is assigned to two tasks',
  observe: (world) => {
    const describedAt = new Map<string, Micros>();
    const overcommittedSince = new Map<NodeId, Micros>();
    return {
      onCommit: ({ changes }, view) => {
        // Record description changes first. A task that precedes one in the same entry was also placed using the old
        // description.
        for (const { table, id, before, after } of changes)
          if (table === 'node' && before?.Description !== after?.Description) describedAt.set(id, world.timeline.now);
        for (const changed of changes) {
          if (changed.table !== 'task' || !isNewAssignment(changed.before, changed.after)) continue;
          const node = view.get('node', changed.after?.NodeID ?? '');
          if (node === undefined || changed.after === undefined) continue;
          const mayUseOldDescription = world.timeline.now - (describedAt.get(node.ID) ?? 0) < IN_FLIGHT_WINDOW;
          const violation = findViolation(view, changed.after, node, mayUseOldDescription);
          if (violation !== undefined)
            world.fail('reservations-fit', `node ${node.Description?.Hostname}: ${violation}`);
        }
      },
      onTick: (view) => {
        if (view === undefined) return;
        for (const node of view.list('node')) {
          const isExempt = node.Status.State !== 'ready' || (node.Spec.Availability ?? 'active') !== 'active';
          // Tasks that are already shutting down do not count, because the time that they take depends on the engine.
          const overcommit = isExempt ? undefined : describeOvercommit(nodeUsage(view, node.ID, isDesired), node);
          if (overcommit === undefined) overcommittedSince.delete(node.ID);
          else if (!overcommittedSince.has(node.ID)) overcommittedSince.set(node.ID, world.timeline.now);
          const since = overcommittedSince.get(node.ID);
          if (since !== undefined && world.timeline.now - Math.max(since, world.faultFreeSince()) > EVICTED_WITHIN)
            world.fail('reservations-fit', `node ${node.Description?.Hostname} is still overcommitted: ${overcommit}`);
        }
      },
    };
  },
};

export function isNewAssignment(before: Task | undefined, after: Task | undefined): boolean {
  return (
    after?.Status.State === 'assigned' && (before === undefined || compareStates(before.Status.State, 'assigned') < 0)
  );
}

/** Describes how a newly assigned task exceeds the node's resources or differs from its own reservation, if it does. */
function findViolation(view: View, task: Task, node: Node, isOldDescription: boolean): string | undefined {
  const usage = nodeUsage(view, node.ID);
  const requested = reservations(templateOf(view, task)?.Spec ?? {});
  const assigned = countResources(task.GenericResources);
  for (const [kind, count] of countResources(requested.generic))
    if (assigned.get(kind) !== count)
      return `task ${task.ID} reserved ${count} ${kind} but was assigned ${assigned.get(kind) ?? 'none'}`;
  for (const key of assigned.keys())
    if (key.includes('/') && (usage.generic.get(key) ?? 0) > 1) return `${key} is assigned to two tasks`;
  if (isOldDescription) return undefined;
  const available = countResources(node.Description?.Resources?.GenericResources);
  // Named devices are checked individually instead of by kind, because a stopping task may still have a device that no
  // longer exists.
  const isNamed = (kind: string) => [...assigned.keys()].some((key) => key.startsWith(`${kind}/`));
  for (const key of assigned.keys())
    if (!isNamed(key) && (usage.generic.get(key) ?? 0) > (available.get(key) ?? 0))
      return `${usage.generic.get(key)} of ${available.get(key) ?? 0} ${key} are assigned`;
  const cpus = Number(node.Description?.Resources?.NanoCPUs ?? 0);
  if (requested.nanoCpus > 0 && usage.nanoCpus > cpus)
    return `${usage.nanoCpus / 1e9} of ${cpus / 1e9} CPUs are reserved`;
  return undefined;
}

function describeOvercommit(usage: NodeUsage, { Description }: Node): string | undefined {
  const cpus = Number(Description?.Resources?.NanoCPUs ?? 0);
  if (usage.nanoCpus > cpus) return `${usage.nanoCpus / 1e9} of ${cpus / 1e9} CPUs`;
  const available = countResources(Description?.Resources?.GenericResources);
  const excess = [...usage.generic].find(([key, count]) => count > (available.get(key) ?? 0));
  return excess === undefined ? undefined : `${excess[1]} of ${available.get(excess[0]) ?? 0} ${excess[0]}`;
}
