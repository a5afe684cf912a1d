import {
  compareStates,
  isReady,
  isTerminal,
  type NodeId,
  type Service,
  type ServiceId,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/** Identifies a slot: `<service>#<number>` in replicated modes, and `<service>@<node>` in global modes. */
export type SlotKey = string & { readonly brand: 'SlotKey' };

/** A slot within a service: a slot number in replicated modes, or a node in global modes. */
export type SlotRef =
  { readonly kind: 'slot'; readonly slot: number } | { readonly kind: 'node'; readonly nodeId: NodeId };

export function slotRefOf(task: Task): SlotRef {
  return task.Slot > 0 || task.NodeID === undefined || task.Internal.HasSlot === true
    ? { kind: 'slot', slot: task.Slot }
    : { kind: 'node', nodeId: task.NodeID };
}

export function slotKey(serviceId: ServiceId, slotRef: SlotRef): SlotKey {
  return (slotRef.kind === 'slot' ? `${serviceId}#${slotRef.slot}` : `${serviceId}@${slotRef.nodeId}`) as SlotKey;
}

export function slotKeyOf(task: Task): SlotKey {
  return slotKey(task.ServiceID, slotRefOf(task));
}

export function parseSlotKey(key: SlotKey): { readonly serviceId: ServiceId; readonly slotRef: SlotRef } {
  const at = key.indexOf('@');
  if (at >= 0) {
    return { serviceId: key.slice(0, at) as ServiceId, slotRef: { kind: 'node', nodeId: key.slice(at + 1) as NodeId } };
  }
  const hash = key.indexOf('#');
  return { serviceId: key.slice(0, hash) as ServiceId, slotRef: { kind: 'slot', slot: Number(key.slice(hash + 1)) } };
}

/** Returns all tasks of a slot, both live and historical. For a global service, this scans the tasks of the node. */
export function tasksInSlot(view: View, serviceId: ServiceId, slotRef: SlotRef): Task[] {
  if (slotRef.kind === 'slot') return [...view.tasksOfSlot(serviceId, slotRef.slot)];
  const tasks: Task[] = [];
  for (const task of view.tasksOfNode(slotRef.nodeId)) {
    if (task.ServiceID === serviceId && task.Slot === 0) tasks.push(task);
  }
  return tasks;
}

/** Reports whether a task is meant to run, now or after its start delay. A job's task is live until it completes. */
export function isLive({ DesiredState, Status }: Task): boolean {
  if (DesiredState === 'complete') return Status.State !== 'complete';
  return DesiredState === 'ready' || DesiredState === 'running';
}

/**
 * Reports whether a staged shutdown of the task was not committed, in which case the loop that requested it must decide
 * again. This is the only way that a desired state can move backward.
 */
export function isShutdownReverted(before: Task | undefined, after: Task | undefined): after is Task {
  if (before === undefined || after === undefined) return false;
  return (
    compareStates(before.DesiredState, 'shutdown') >= 0 && compareStates(before.DesiredState, after.DesiredState) > 0
  );
}

/** Reports whether a terminal state that the manager staged (rejected or orphaned) failed to commit. */
export function isTerminationReverted(before: Task | undefined, after: Task | undefined): after is Task {
  return (
    before !== undefined && after !== undefined && isTerminal(before.Status.State) && !isTerminal(after.Status.State)
  );
}

/** Reports whether a task cannot be running: it has terminated, or it was never assigned and is no longer live. */
export function isFinished(task: Task): boolean {
  return isTerminal(task.Status.State) || (!isLive(task) && !isAssigned(task));
}

export function isAssigned(task: Task): boolean {
  return compareStates(task.Status.State, 'assigned') >= 0;
}

/** Returns the most recently created of the given tasks. */
export function newestOf(tasks: readonly Task[]): Task | undefined {
  let newest: Task | undefined;
  for (const task of tasks) if (newest === undefined || isNewer(task, newest)) newest = task;
  return newest;
}

/**
 * Reports whether a task was created after the service's last spec change. Comparing specs is not enough, because a
 * service can return to an earlier spec.
 */
export function isCreatedForCurrentSpec(service: Service, task: Task): boolean {
  return task.Version.Index === 0 || task.Version.Index > service.Version.Index;
}

/** Reports whether `a` was created after `b`. An uncommitted task has no version yet and counts as the newest. */
export function isNewer(a: Task, b: Task): boolean {
  const createdA = a.Version.Index === 0 ? Number.POSITIVE_INFINITY : a.Version.Index;
  const createdB = b.Version.Index === 0 ? Number.POSITIVE_INFINITY : b.Version.Index;
  return createdA > createdB;
}

/** Reports whether a task is running on a node that is up. A task on a down node only keeps its last reported state. */
export function isKnownToRun(view: View, { NodeID, Status }: Task): boolean {
  if (Status.State !== 'running') return false;
  const node = view.get('node', NodeID ?? '');
  return node !== undefined && node.Status.State !== 'down';
}

/** Reports whether a task is ready for new connections, on a node that is up. */
export function isKnownReady(view: View, task: Task): boolean {
  return isReady(task.Status) && isKnownToRun(view, task);
}
