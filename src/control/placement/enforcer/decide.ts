import { compareText } from '../../../base/index.ts';
import {
  compareStates,
  type GenericResource,
  interruptionMessages,
  matchesConstraints,
  type Node,
  type Task,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { decideReplacement } from '../../replicas/restart/index.ts';
import { isAssigned, isLive, needsStopReport, replaceTask, withObservedStatus } from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import type { RequirementsCache, TaskRequirements } from './requirements.ts';

interface Reservation {
  readonly task: Task;
  readonly requirements: TaskRequirements;
}

/**
 * Rejects the tasks that no longer satisfy their node's constraints or fit its resources. Scans the node's tasks.
 *
 * The largest tasks are evicted first, so that as few as possible move. Among tasks of equal size, the newest goes
 * first.
 */
export function decideEnforcement(
  view: View,
  node: Node,
  requirementsCache: RequirementsCache,
  context: LoopContext,
): { readonly transactions: readonly Transaction[]; readonly scanned: number } {
  if (node.Status.State === 'down' || (node.Spec.Availability ?? 'active') !== 'active')
    return { transactions: [], scanned: 0 };
  const evicted: Task[] = [];
  const reserving: Reservation[] = [];
  let scanned = 0;
  for (const task of view.tasksOfNode(node.ID)) {
    scanned++;
    if (!isEnforced(task)) continue;
    const requirements = requirementsCache.get(task);
    if (!matchesConstraints(requirements.constraints, node)) evicted.push(task);
    else if (reservesResources(task, requirements)) reserving.push({ task, requirements });
  }
  evicted.push(...tasksOverCapacity(reserving, node));
  return { transactions: evicted.flatMap((task) => evict(view, task, context)), scanned };
}

function evict(view: View, task: Task, context: LoopContext): readonly Transaction[] {
  const service = view.get('service', task.ServiceID);
  if (service !== undefined && needsStopReport(service, task))
    return decideReplacement(view, service, task, context).transactions;
  const status = {
    State: 'rejected',
    Message: interruptionMessages.constraints,
    Reason: 'evicted',
    Err: 'assigned node no longer meets constraints',
  } as const;
  return [replaceTask(task, withObservedStatus(task, status, context))];
}

/** Returns whether a task is subject to enforcement: it is assigned, and running or about to run. */
export function isEnforced(task: Task): boolean {
  return isLive(task) && isAssigned(task) && compareStates(task.Status.State, 'complete') < 0;
}

function reservesResources({ GenericResources }: Task, { nanoCpus, memoryBytes }: TaskRequirements): boolean {
  return nanoCpus > 0 || memoryBytes > 0 || (GenericResources !== undefined && GenericResources.length > 0);
}

/** Fits tasks onto the node, smallest first, and returns those that do not fit. */
function tasksOverCapacity(reservations: readonly Reservation[], node: Node): readonly Task[] {
  const resources = node.Description?.Resources;
  let nanoCpus = Number(resources?.NanoCPUs ?? 0);
  let memoryBytes = Number(resources?.MemoryBytes ?? 0);
  const generic = amounts(resources?.GenericResources);
  const evicted: Task[] = [];
  for (const { task, requirements } of reservations.toSorted(smallestFirst)) {
    const required = amounts(task.GenericResources);
    const fits =
      (requirements.nanoCpus === 0 || requirements.nanoCpus <= nanoCpus) &&
      (requirements.memoryBytes === 0 || requirements.memoryBytes <= memoryBytes) &&
      [...required].every(([key, amount]) => amount <= (generic.get(key) ?? 0));
    if (!fits) {
      evicted.push(task);
      continue;
    }
    nanoCpus -= requirements.nanoCpus;
    memoryBytes -= requirements.memoryBytes;
    for (const [key, amount] of required) generic.set(key, (generic.get(key) ?? 0) - amount);
  }
  return evicted;
}

/** Sums generic resources by kind. A named resource has its own key and counts as one. */
function amounts(resources: readonly GenericResource[] | undefined): Map<string, number> {
  const totals = new Map<string, number>();
  for (const { DiscreteResourceSpec: discrete, NamedResourceSpec: named } of resources ?? []) {
    const key = named === undefined ? (discrete?.Kind ?? '') : `${named.Kind ?? ''}/${named.Value ?? ''}`;
    totals.set(key, (totals.get(key) ?? 0) + (named === undefined ? Number(discrete?.Value ?? 0) : 1));
  }
  return totals;
}

/** Orders tasks deterministically, so that every leader picks the same ones regardless of its index order. */
function smallestFirst(a: Reservation, b: Reservation): number {
  return (
    a.requirements.memoryBytes - b.requirements.memoryBytes ||
    a.requirements.nanoCpus - b.requirements.nanoCpus ||
    a.task.Version.Index - b.task.Version.Index ||
    compareText(a.task.ID, b.task.ID)
  );
}
