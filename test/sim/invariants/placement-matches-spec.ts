import {
  compareStates,
  isTerminal,
  matchesConstraints,
  maxReplicasPerNode,
  type Node,
  parseConstraints,
  type Task,
} from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import { hostPortsOf, isDesired, nodeUsage, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { isNewAssignment } from './reservations-fit.ts';
import { slotName } from './slots.ts';

/** Time limit for evicting a task from a node that its service's constraints exclude. */
const EVICTED_WITHIN = ms(15_000);

/** Checks that placement respects the limit on replicas per node, host port conflicts and constraints. */
export const placementMatchesSpec: Invariant = {
  name: 'placement-matches-spec',
  description:
    "no node exceeds a service's replica limit, has two tasks on one host port, or keeps tasks that violate their constraints",
  observe: (world) => {
    const excludedSince = new Map<string, Micros>();
    return {
      onCommit: ({ changes }, view) => {
        const placed: Task[] = [];
        for (const changed of changes)
          if (changed.table === 'task' && changed.after !== undefined && isNewAssignment(changed.before, changed.after))
            placed.push(changed.after);
        for (const task of placed) checkPlaced(world, view, task, placed);
      },
      onTick: (view) => {
        if (view === undefined) return;
        const excluded = new Map(excludedTasks(view));
        for (const id of excludedSince.keys()) if (!excluded.has(id)) excludedSince.delete(id);
        for (const [id, text] of excluded) {
          const since = excludedSince.get(id) ?? world.timeline.now;
          excludedSince.set(id, since);
          if (world.timeline.now - Math.max(since, world.faultFreeSince()) > EVICTED_WITHIN)
            world.fail('placement-matches-spec', text);
        }
      },
    };
  },
};

function checkPlaced(world: World, view: View, task: Task, placed: readonly Task[]): void {
  const template = templateOf(view, task);
  if (template === undefined || task.NodeID === undefined) return;
  const usage = nodeUsage(view, task.NodeID);
  const maxReplicas = maxReplicasPerNode(template.Spec);
  // A task of another spec version, which may have a higher limit, can be assigned later in the same commit.
  const later = placed.filter(
    (other) => hasDifferentSpec(task, other) && other.NodeID === task.NodeID && isDesired(other),
  );
  const replicas = (usage.desiredTasks.get(task.ServiceID) ?? 0) - later.length;
  if (maxReplicas > 0 && replicas > maxReplicas)
    world.fail(
      'placement-matches-spec',
      `${slotName(view, task)} was assigned as replica ${replicas} on a node, but the limit is ${maxReplicas}`,
    );
  const conflictingPort = hostPortsOf(template).find((port) => (usage.hostPorts.get(port) ?? 0) > 1);
  if (conflictingPort !== undefined)
    world.fail(
      'placement-matches-spec',
      `${slotName(view, task)} was assigned to a node where port ${conflictingPort} is already in use`,
    );
}

function hasDifferentSpec(task: Task, other: Task): boolean {
  return other.ServiceID === task.ServiceID && other.Internal.SpecVersion !== task.Internal.SpecVersion;
}

/**
 * Yields active tasks of the current spec whose nodes violate its constraints. The updater handles tasks of other
 * specs. Paused, drained and down nodes are skipped.
 */
function* excludedTasks(view: View): Iterable<readonly [string, string]> {
  for (const service of view.list('service')) {
    const expressions = service.Spec.TaskTemplate?.Placement?.Constraints ?? [];
    if (expressions.length === 0) continue;
    const constraints = parseConstraints(expressions);
    for (const task of view.tasksOfService(service.ID)) {
      if (compareStates(task.DesiredState, 'complete') > 0 || isTerminal(task.Status.State)) continue;
      if (compareStates(task.Status.State, 'assigned') < 0) continue;
      if (task.Internal.SpecVersion !== service.Internal.SpecVersion) continue;
      const node = view.get('node', task.NodeID ?? '');
      if (node === undefined || !isReadyAndActive(node) || matchesConstraints(constraints, node)) continue;
      yield [
        task.ID,
        `${slotName(view, task)} is still on ${node.Description?.Hostname}, which violates ${expressions.join(', ')}`,
      ];
    }
  }
}

function isReadyAndActive({ Status, Spec }: Node): boolean {
  return Status.State === 'ready' && (Spec.Availability ?? 'active') === 'active';
}
