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
import { heldOn, hostPortsOf, isWanted, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { isPlacing } from './reservations-fit.ts';
import { placeText } from './slots.ts';

/** By when a task goes from a node that its service's constraints exclude. */
const EVICTED_WITHIN = ms(15_000);

/** A task is where its service wants it: as few on a node as it says, alone on its ports, and not against its constraints. */
export const placesAsAsked: Invariant = {
  name: 'places-as-asked',
  about: 'no node has more tasks of a service than it allows, two on one port, or tasks that its constraints exclude',
  observe: (world) => {
    const excludedSince = new Map<string, Micros>();
    return {
      committed: ({ changes }, view) => {
        const placed: Task[] = [];
        for (const changed of changes)
          if (changed.table === 'task' && changed.after !== undefined && isPlacing(changed.before, changed.after))
            placed.push(changed.after);
        for (const task of placed) checkPlaced(world, view, task, placed);
      },
      looked: (view) => {
        if (view === undefined) return;
        const excluded = new Map(excludedTasks(view));
        for (const id of excludedSince.keys()) if (!excluded.has(id)) excludedSince.delete(id);
        for (const [id, text] of excluded) {
          const since = excludedSince.get(id) ?? world.timeline.now;
          excludedSince.set(id, since);
          if (world.timeline.now - Math.max(since, world.calmSince()) > EVICTED_WITHIN)
            world.fail('places-as-asked', text);
        }
      },
    };
  },
};

function checkPlaced(world: World, view: View, task: Task, placed: readonly Task[]): void {
  const template = templateOf(view, task);
  if (template === undefined || task.NodeID === undefined) return;
  const held = heldOn(view, task.NodeID);
  const most = maxReplicasPerNode(template.Spec);
  // One of another spec, which allows more, may have come in the same commit after it.
  const later = placed.filter((other) => isOfOtherSpec(task, other) && other.NodeID === task.NodeID && isWanted(other));
  const there = (held.wanted.get(task.ServiceID) ?? 0) - later.length;
  if (most > 0 && there > most)
    world.fail('places-as-asked', `${placeText(view, task)} comes to a node as number ${there} of at most ${most}`);
  const twice = hostPortsOf(template).find((port) => (held.hostPorts.get(port) ?? 0) > 1);
  if (twice !== undefined)
    world.fail('places-as-asked', `${placeText(view, task)} comes to a node whose ${twice} is taken`);
}

function isOfOtherSpec(task: Task, other: Task): boolean {
  return other.ServiceID === task.ServiceID && other.Internal.SpecVersion !== task.Internal.SpecVersion;
}

/**
 * Wanted tasks of the present spec on nodes that it excludes: others are a roll-out's. Paused, drained and lost nodes keep what they
 * have.
 */
function* excludedTasks(view: View): Iterable<readonly [string, string]> {
  for (const service of view.list('service')) {
    const texts = service.Spec.TaskTemplate?.Placement?.Constraints ?? [];
    if (texts.length === 0) continue;
    const constraints = parseConstraints(texts);
    for (const task of view.tasksOfService(service.ID)) {
      if (compareStates(task.DesiredState, 'complete') > 0 || isTerminal(task.Status.State)) continue;
      if (compareStates(task.Status.State, 'assigned') < 0) continue;
      if (task.Internal.SpecVersion !== service.Internal.SpecVersion) continue;
      const node = view.get('node', task.NodeID ?? '');
      if (node === undefined || !isInUse(node) || matchesConstraints(constraints, node)) continue;
      yield [task.ID, `${placeText(view, task)} stays on ${node.Description?.Hostname}, against ${texts.join(', ')}`];
    }
  }
}

function isInUse({ Status, Spec }: Node): boolean {
  return Status.State === 'ready' && (Spec.Availability ?? 'active') === 'active';
}
