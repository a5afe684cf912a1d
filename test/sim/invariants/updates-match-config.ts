import {
  compareStates,
  instantOf,
  isTerminal,
  type Node,
  type NodeId,
  rollbackPolicy,
  type Service,
  type Task,
  updateDeadlineMs,
  updatePolicy,
} from '../../../src/model/index.ts';
import type { Changed, Commit, View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import { isWanted } from './capacity.ts';
import type { Invariant } from './invariant.ts';
import { placeText, tasksOfPlace } from './slots.ts';

type TaskChange = Extract<Changed, { readonly table: 'task' }>;

/** A roll-out changes as many slots at once as its spec says, in the order that it says, and is over once its tasks were watched. */
export const updatesAsAsked: Invariant = {
  name: 'updates-as-asked',
  about:
    'a roll-out keeps to its parallelism and order, and completes only when its tasks have run for the monitor period',
  observe: (world) => {
    /** The last entry before which a node was down or drained. */
    const givenUpBefore = new Map<NodeId, number>();
    return {
      committed: ({ changes, index, storeTime }, view) => {
        for (const changed of changes)
          if (changed.table === 'node' && changed.before !== undefined && isGivenUp(changed.before))
            givenUpBefore.set(changed.before.ID, index);
        // The first entry that whoever gave an order now may not have seen: each manager has one on its way.
        const firstUnseen = index - [...world.managers()].length;
        const isLost = (nodeId: NodeId) =>
          isGivenUp(view.get('node', nodeId)) || (givenUpBefore.get(nodeId) ?? 0) >= firstUnseen;
        for (const changed of changes) {
          if (changed.table === 'service') checkCompletion(world, changed, view, storeTime);
          if (changed.table !== 'task') continue;
          const { before, after } = changed;
          if (before === undefined && after?.Internal.ByUpdate === true)
            checkParallelism(world, view, after, storeTime);
          if (after?.NodeID !== undefined && isOrderToStop(changed) && !isLost(after.NodeID))
            checkOrder(world, view, after, changes);
        }
      },
    };
  },
};

function policyOf(service: Service) {
  return service.UpdateStatus?.State === 'rollback_started' ? rollbackPolicy(service.Spec) : updatePolicy(service.Spec);
}

/** New tasks of the present roll-out that do not run yet, of one slot each; it goes on from those that are late. */
function checkParallelism(world: World, view: View, { ServiceID }: Task, storeTime: number): void {
  const service = view.get('service', ServiceID);
  const state = service?.UpdateStatus?.State;
  if (service === undefined || (state !== 'updating' && state !== 'rollback_started')) return;
  const { parallelism } = policyOf(service);
  if (parallelism === 0) return;
  let underWay = 0;
  for (const task of view.tasksOfService(ServiceID)) {
    if (!isNewOf(service, task) || !isWanted(task) || isLateAt(storeTime, service, task)) continue;
    if (compareStates(task.Status.State, 'running') < 0) underWay++;
  }
  if (underWay > parallelism)
    world.fail(
      'updates-as-asked',
      `${service.Spec.Name}: ${underWay} slots are replaced at once, of at most ${parallelism}`,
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
    if (!isNewOf(after, task) || !isWanted(task) || task.Status.State !== 'running') continue;
    const runningSince = task.Internal.AppliedAt;
    if (isLateAt(runningSince, after, task)) continue;
    const ran = storeTime - runningSince;
    if (ran < monitorMs)
      world.fail(
        'updates-as-asked',
        `${after.Spec.Name} is ${state}, ${placeText(view, task)} ran ${ran} of ${monitorMs} ms`,
      );
  }
}

/** Whether the task had not come to run within the time that the service gives it: it has failed then, and nobody waits for it. */
function isLateAt(instant: number, service: Service, task: Task): boolean {
  const deadlineMs = updateDeadlineMs(service.Spec) ?? Number.POSITIVE_INFINITY;
  return instant - (instantOf(task.CreatedAt) ?? 0) >= deadlineMs;
}

/** Start-first: a slot that runs something is never left without by the update itself. */
function checkOrder(world: World, view: View, after: Task, changes: Commit['changes']): void {
  const service = view.get('service', after.ServiceID);
  if (service === undefined || policyOf(service).order !== 'start-first') return;
  const isUpdate = changes.some(
    (other) => other.table === 'task' && other.before === undefined && isSuccessor(other.after, after),
  );
  if (!isUpdate) return;
  // An order that stands in one entry with a new spec was decided, and is applied, before it.
  if (changes.some((other) => other.table === 'service' && other.id === service.ID && hasNewSpec(other))) return;
  const runsOn = tasksOfPlace(view, after).some((other) => isWanted(other) && other.Status.State === 'running');
  if (!runsOn) world.fail('updates-as-asked', `${placeText(view, after)} is told to stop before its successor runs`);
}

/** Whether its tasks are told to stop, whatever the update does. */
function isGivenUp(node: Node | undefined): boolean {
  return node === undefined || node.Status.State === 'down' || node.Spec.Availability === 'drain';
}

function hasNewSpec({ before, after }: Extract<Changed, { readonly table: 'service' }>): boolean {
  return before?.Spec !== after?.Spec;
}

function isSuccessor(task: Task | undefined, of: Task): boolean {
  return task?.Internal.ByUpdate === true && task.ServiceID === of.ServiceID && task.Slot === of.Slot && task.Slot > 0;
}

function isOrderToStop({ before, after }: TaskChange): boolean {
  return (
    before !== undefined &&
    after !== undefined &&
    isWanted(before) &&
    !isWanted(after) &&
    before.Status.State === 'running' &&
    !isTerminal(after.Status.State)
  );
}

function isNewOf(service: Service, task: Task): boolean {
  return task.Internal.ByUpdate === true && task.Version.Index > service.Version.Index;
}
