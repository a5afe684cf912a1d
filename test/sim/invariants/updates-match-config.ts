import { isOutdated } from '../../../src/control/replicas/tasks/index.ts';
import {
  compareStates,
  creationTime,
  isTerminal,
  mayReplaceTogether,
  type Node,
  type NodeId,
  rollbackPolicy,
  runningSince,
  type Service,
  type Task,
  updateDeadlineMs,
  updatePolicy,
} from '../../../src/model/index.ts';
import type { Changed, Commit, View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import { isDesired } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { slotName, tasksInSameSlot } from './slots.ts';

type TaskChange = Extract<Changed, { readonly table: 'task' }>;

/** Checks that a rolling update follows its configured parallelism, order and monitor period. */
export const updatesMatchConfig: Invariant = {
  name: 'updates-match-config',
  description:
    'an update respects its parallelism and order, and only completes after its tasks have run for the monitor period',
  observe: (world) => {
    /** For each node, the index of the last entry before which it was down or drained. */
    const unavailableBefore = new Map<NodeId, number>();
    return {
      onCommit: ({ changes, index, storeTime }, view) => {
        for (const changed of changes)
          if (changed.table === 'node' && changed.before !== undefined && isUnavailable(changed.before))
            unavailableBefore.set(changed.before.ID, index);
        // The first entry that the leader may not have seen when it made this decision. Each manager can have one entry
        // in flight.
        const firstUnseen = index - [...world.managers()].length;
        const isLost = (nodeId: NodeId) =>
          isUnavailable(view.get('node', nodeId)) || (unavailableBefore.get(nodeId) ?? 0) >= firstUnseen;
        for (const changed of changes) {
          if (changed.table === 'service') checkCompletion(world, changed, view, storeTime);
          if (changed.table !== 'task') continue;
          const { before, after } = changed;
          if (before === undefined && after?.Internal.ByUpdate === true)
            checkParallelism(world, view, after, { changes, storeTime });
          if (after?.NodeID !== undefined && isShutdownOfRunningTask(changed) && !isLost(after.NodeID))
            checkOrder(world, view, after, changes);
        }
      },
    };
  },
};

function activePolicy(service: Service) {
  return service.UpdateStatus?.State === 'rollback_started' ? rollbackPolicy(service.Spec) : updatePolicy(service.Spec);
}

/**
 * Checks the number of the current update's tasks that are not running yet, one per slot. Tasks past their deadline no
 * longer count. Neither do tasks that could not be placed, up to the number of slots that had no place before.
 * With the strategy `one-then-all`, tasks that have a node do not count once a task of the new version has run.
 */
function checkParallelism(
  world: World,
  view: View,
  { ServiceID }: Task,
  { changes, storeTime }: Pick<Commit, 'changes' | 'storeTime'>,
): void {
  const service = view.get('service', ServiceID);
  const state = service?.UpdateStatus?.State;
  if (service === undefined || (state !== 'updating' && state !== 'rollback_started')) return;
  const { parallelism } = activePolicy(service);
  if (parallelism === 0) return;
  const hasRun = (task: Task) =>
    task.Internal.ByUpdate && !isOutdated(view, service, task) && runningSince(task) !== undefined;
  const isTogether = mayReplaceTogether(service.Spec) && [...view.tasksOfService(ServiceID)].some(hasRun);
  let inProgress = 0;
  let surplus = service.Internal.Rollout?.Surplus ?? 0;
  for (const task of view.tasksOfService(ServiceID)) {
    if (!isFromCurrentUpdate(service, task) || !isDesired(task) || isPastDeadline(storeTime, service, task)) continue;
    if (compareStates(task.Status.State, isTogether ? 'assigned' : 'running') >= 0) continue;
    const changed = changes.find((other): other is TaskChange => other.table === 'task' && other.id === task.ID);
    const { State, Err } = (changed?.before ?? task).Status;
    if (surplus > 0 && compareStates(State, 'assigned') < 0 && Err !== undefined) surplus--;
    else inProgress++;
  }
  if (inProgress > parallelism)
    world.fail(
      'updates-match-config',
      `${service.Spec.Name}: ${inProgress} slots are being updated concurrently, but the parallelism is ${parallelism}`,
    );
}

function checkCompletion(
  world: World,
  { before, after }: Extract<Changed, { readonly table: 'service' }>,
  view: View,
  storeTime: number,
): void {
  const state = after?.UpdateStatus?.State;
  if (after === undefined || before?.UpdateStatus?.State === state) return;
  if (state !== 'completed' && state !== 'rollback_completed') return;
  const { monitorMs, failureAction } = state === 'completed' ? updatePolicy(after.Spec) : rollbackPolicy(after.Spec);
  if (failureAction === 'continue') return;
  for (const task of view.tasksOfService(after.ID)) {
    if (!isFromCurrentUpdate(after, task) || !isDesired(task) || task.Status.State !== 'running') continue;
    const runningSince = task.Internal.AppliedAt;
    if (isPastDeadline(runningSince, after, task)) continue;
    const ranMs = storeTime - runningSince;
    if (ranMs < monitorMs)
      world.fail(
        'updates-match-config',
        `${after.Spec.Name} is ${state}, but ${slotName(view, task)} only ran for ${ranMs} ms of the ${monitorMs} ms monitor period`,
      );
  }
}

/**
 * Returns whether the task's update deadline had passed at `instant`. The updater then counts the task as failed and
 * stops waiting for it.
 */
function isPastDeadline(instant: number, service: Service, task: Task): boolean {
  const deadlineMs = updateDeadlineMs(service.Spec) ?? Number.POSITIVE_INFINITY;
  return instant - creationTime(task) >= deadlineMs;
}

/** Checks that a start-first update never leaves a slot without a running task, unless it reports a fallback. */
function checkOrder(world: World, view: View, after: Task, changes: Commit['changes']): void {
  const service = view.get('service', after.ServiceID);
  if (service === undefined || activePolicy(service).order !== 'start-first') return;
  const isUpdate = changes.some(
    (other) => other.table === 'task' && other.before === undefined && isSuccessor(other.after, after),
  );
  if (!isUpdate || changes.some((other) => isFallbackFor(other, after, service))) return;
  if (after.Internal.Preparation?.State === 'done' && after.Internal.Preparation.IsSilent) return;
  // The node that has the slot's volume cannot run both tasks, and the successor reports this.
  if (tasksInSameSlot(view, after).some(({ Internal }) => Internal.VolumeNotice?.Kind === 'stop-first')) return;
  // A shutdown in the same entry as a new spec was decided and applied before that spec.
  if (changes.some((other) => other.table === 'service' && other.id === service.ID && hasNewSpec(other))) return;
  const hasRunningTask = tasksInSameSlot(view, after).some(
    (other) => isDesired(other) && other.Status.State === 'running',
  );
  if (!hasRunningTask)
    world.fail('updates-match-config', `${slotName(view, after)} was shut down before its successor was running`);
}

/** Returns whether the node's tasks are shut down regardless of any update. */
function isUnavailable(node: Node | undefined): boolean {
  return node === undefined || node.Status.State === 'down' || node.Spec.Availability === 'drain';
}

/** Returns whether a change gives up on a successor that could not be placed, and reports the fallback. */
function isFallbackFor(changed: Changed, predecessor: Task, { UpdateStatus }: Service): boolean {
  if (changed.table !== 'task' || changed.before === undefined || !isSuccessor(changed.before, predecessor))
    return false;
  // With a low history limit, the reaper deletes the successor in the same entry. Only the service has the report then.
  const report = changed.after === undefined ? UpdateStatus?.Message : changed.after.Status.Err;
  const wasUnassigned = compareStates(changed.before.Status.State, 'assigned') < 0;
  return wasUnassigned && report?.includes('fell back to stop-first') === true;
}

function hasNewSpec({ before, after }: Extract<Changed, { readonly table: 'service' }>): boolean {
  return before?.Spec !== after?.Spec;
}

function isSuccessor(task: Task | undefined, predecessor: Task): boolean {
  return (
    task?.Internal.ByUpdate === true &&
    task.ServiceID === predecessor.ServiceID &&
    task.Slot === predecessor.Slot &&
    task.Slot > 0
  );
}

function isShutdownOfRunningTask({ before, after }: TaskChange): boolean {
  return (
    before !== undefined &&
    after !== undefined &&
    isDesired(before) &&
    !isDesired(after) &&
    before.Status.State === 'running' &&
    !isTerminal(after.Status.State)
  );
}

function isFromCurrentUpdate(service: Service, task: Task): boolean {
  return task.Internal.ByUpdate === true && task.Version.Index > service.Version.Index;
}
