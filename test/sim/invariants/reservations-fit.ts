import { compareStates, type Node, type NodeId, reservations, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import { amounts, type Held, heldOn, isWanted, templateOf } from './capacity.ts';
import type { Invariant } from './invariant.ts';

/** What was decided before a node described itself anew may still be on its way to the log. */
const DECIDED_WITHIN = ms(1_000);

/** By when tasks that a smaller node can't hold any more are taken from it. */
const EVICTED_WITHIN = ms(15_000);

/** What tasks reserve on a node is never more than it has as they come there; of a node that shrank, tasks are taken away. */
export const reservationsFit: Invariant = {
  name: 'reservations-fit',
  about: 'the reservations of the tasks on a node fit what it has, and no device is given to two',
  observe: (world) => {
    const describedAt = new Map<string, Micros>();
    const overfullSince = new Map<NodeId, Micros>();
    return {
      committed: ({ changes }, view) => {
        // First: a task that stands before the description in one entry was placed without it as well.
        for (const { table, id, before, after } of changes)
          if (table === 'node' && before?.Description !== after?.Description) describedAt.set(id, world.timeline.now);
        for (const changed of changes) {
          if (changed.table !== 'task' || !isPlacing(changed.before, changed.after)) continue;
          const node = view.get('node', changed.after?.NodeID ?? '');
          if (node === undefined || changed.after === undefined) continue;
          const isOld = world.timeline.now - (describedAt.get(node.ID) ?? 0) < DECIDED_WITHIN;
          const wrong = wrongWith(view, changed.after, node, isOld);
          if (wrong !== undefined) world.fail('reservations-fit', `node ${node.Description?.Hostname}: ${wrong}`);
        }
      },
      looked: (view) => {
        if (view === undefined) return;
        for (const node of view.list('node')) {
          const isKept = node.Status.State !== 'ready' || (node.Spec.Availability ?? 'active') !== 'active';
          // How long one may take that was told to go is the engine's matter.
          const overfull = isKept ? undefined : overfullBy(heldOn(view, node.ID, isWanted), node);
          if (overfull === undefined) overfullSince.delete(node.ID);
          else if (!overfullSince.has(node.ID)) overfullSince.set(node.ID, world.timeline.now);
          const since = overfullSince.get(node.ID);
          if (since !== undefined && world.timeline.now - Math.max(since, world.calmSince()) > EVICTED_WITHIN)
            world.fail('reservations-fit', `node ${node.Description?.Hostname} keeps more than it has: ${overfull}`);
        }
      },
    };
  },
};

export function isPlacing(before: Task | undefined, after: Task | undefined): boolean {
  return (
    after?.Status.State === 'assigned' && (before === undefined || compareStates(before.Status.State, 'assigned') < 0)
  );
}

/** What a task that comes to a node takes of it that is not there, or was not asked for. */
function wrongWith(view: View, task: Task, node: Node, isOldDescription: boolean): string | undefined {
  const held = heldOn(view, node.ID);
  const asked = reservations(templateOf(view, task)?.Spec ?? {});
  const given = amounts(task.GenericResources);
  for (const [kind, count] of amounts(asked.generic))
    if (given.get(kind) !== count)
      return `task ${task.ID} asks for ${count} ${kind} and has ${given.get(kind) ?? 'none'}`;
  for (const what of given.keys())
    if (what.includes('/') && (held.generic.get(what) ?? 0) > 1) return `${what} is given to two tasks`;
  if (isOldDescription) return undefined;
  const there = amounts(node.Description?.Resources?.GenericResources);
  // Of devices with names each is counted for itself: a task that leaves may still have one that is not there any more.
  const isNamed = (kind: string) => [...given.keys()].some((what) => what.startsWith(`${kind}/`));
  for (const what of given.keys())
    if (!isNamed(what) && (held.generic.get(what) ?? 0) > (there.get(what) ?? 0))
      return `${held.generic.get(what)} of ${there.get(what) ?? 0} ${what} are given`;
  const cpus = Number(node.Description?.Resources?.NanoCPUs ?? 0);
  if (asked.nanoCpus > 0 && held.nanoCpus > cpus) return `${held.nanoCpus / 1e9} of ${cpus / 1e9} CPUs are reserved`;
  return undefined;
}

function overfullBy(held: Held, { Description }: Node): string | undefined {
  const cpus = Number(Description?.Resources?.NanoCPUs ?? 0);
  if (held.nanoCpus > cpus) return `${held.nanoCpus / 1e9} of ${cpus / 1e9} CPUs`;
  const there = amounts(Description?.Resources?.GenericResources);
  const more = [...held.generic].find(([what, count]) => count > (there.get(what) ?? 0));
  return more === undefined ? undefined : `${more[1]} of ${there.get(more[0]) ?? 0} ${more[0]}`;
}
