import { compareStates, type GenericResource, matchesConstraints, type Node, type Task } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import { isAssigned, isLive, observe, replaceTask } from '../tasks/index.ts';
import type { Demand, Demands } from './requirements.ts';

interface Held {
  readonly task: Task;
  readonly demand: Demand;
}

/**
 * The tasks that the node may keep no longer. Of those that no longer fit its resources the largest go first, so that as few as
 * possible move, and of equal ones the youngest. Walks the node's tasks.
 */
export function decideEnforcement(
  view: View,
  node: Node,
  demands: Demands,
  context: LoopContext,
): { readonly transactions: readonly Transaction[]; readonly walked: number } {
  if (node.Status.State === 'down' || (node.Spec.Availability ?? 'active') !== 'active')
    return { transactions: [], walked: 0 };
  const evicted: Task[] = [];
  const kept: Held[] = [];
  let walked = 0;
  for (const task of view.tasksOfNode(node.ID)) {
    walked++;
    if (!isEnforced(task)) continue;
    const demand = demands.of(task);
    if (!matchesConstraints(demand.constraints, node)) evicted.push(task);
    else if (holdsAnything(task, demand)) kept.push({ task, demand });
  }
  evicted.push(...overflow(kept, node));
  const status = {
    State: 'rejected',
    Message: 'task rejected by constraint enforcer',
    Err: 'assigned node no longer meets constraints',
  } as const;
  return { transactions: evicted.map((task) => replaceTask(task, observe(task, status, context))), walked };
}

/** Whether a task has to meet what is asked for where it is: it runs, or is about to. */
export function isEnforced(task: Task): boolean {
  return isLive(task) && isAssigned(task) && compareStates(task.Status.State, 'complete') < 0;
}

function holdsAnything({ GenericResources }: Task, { nanoCpus, memoryBytes }: Demand): boolean {
  return nanoCpus > 0 || memoryBytes > 0 || (GenericResources !== undefined && GenericResources.length > 0);
}

/** Those that do not fit when the smallest come first. */
function overflow(held: readonly Held[], node: Node): readonly Task[] {
  const resources = node.Description?.Resources;
  let nanoCpus = Number(resources?.NanoCPUs ?? 0);
  let memoryBytes = Number(resources?.MemoryBytes ?? 0);
  const generic = amounts(resources?.GenericResources);
  const evicted: Task[] = [];
  for (const { task, demand } of held.toSorted(smallestFirst)) {
    const wanted = amounts(task.GenericResources);
    const fits =
      (demand.nanoCpus === 0 || demand.nanoCpus <= nanoCpus) &&
      (demand.memoryBytes === 0 || demand.memoryBytes <= memoryBytes) &&
      [...wanted].every(([what, amount]) => amount <= (generic.get(what) ?? 0));
    if (!fits) {
      evicted.push(task);
      continue;
    }
    nanoCpus -= demand.nanoCpus;
    memoryBytes -= demand.memoryBytes;
    for (const [what, amount] of wanted) generic.set(what, (generic.get(what) ?? 0) - amount);
  }
  return evicted;
}

/** Counts by kind; a named resource is there once, under its own name. */
function amounts(resources: readonly GenericResource[] | undefined): Map<string, number> {
  const found = new Map<string, number>();
  for (const { DiscreteResourceSpec: discrete, NamedResourceSpec: named } of resources ?? []) {
    const what = named === undefined ? (discrete?.Kind ?? '') : `${named.Kind ?? ''}/${named.Value ?? ''}`;
    found.set(what, (found.get(what) ?? 0) + (named === undefined ? Number(discrete?.Value ?? 0) : 1));
  }
  return found;
}

/** In an order that every leader finds, whatever its store's indexes give first. */
function smallestFirst(a: Held, b: Held): number {
  return (
    a.demand.memoryBytes - b.demand.memoryBytes ||
    a.demand.nanoCpus - b.demand.nanoCpus ||
    a.task.Version.Index - b.task.Version.Index ||
    (a.task.ID < b.task.ID ? -1 : 1)
  );
}
