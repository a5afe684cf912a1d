import type { Instant } from '../../../base/index.ts';
import {
  compareStates,
  conditionsOf,
  dataMounts,
  describeConditions,
  MOVED_MESSAGE,
  type Node,
  type NodeId,
  restartPolicy,
  type Service,
  type Task,
  type TaskId,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { replaceUnstarted } from '../../replicas/restart/index.ts';
import {
  cachedToleratedConditions,
  isAssigned,
  isInCurrentIteration,
  isLive,
  slotRefOf,
  taskSpec,
} from '../../replicas/tasks/index.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, earliest, settled, Worklist } from '../../runtime/worklist.ts';
import { findDeclaredLocation, findVolumeLocation } from '../../volumes/records/index.ts';
import { conditionsAgainst, fitsOnNode } from '../scheduler/index.ts';

/** How long a task may wait on a node that has a condition. A short fault then costs no image pull on another node. */
export const STUCK_TASK_MS = 10_000;

/**
 * Creates the loop that replaces the tasks that a node with a condition has not started in time.
 *
 * A task stays if it has its data on the node, or if no better node has room for it. The wait is not stored, so a new
 * leader starts it again.
 */
export function stuckTaskLoop(): Loop {
  const nodes = new Worklist<NodeId>('stuck-tasks');
  const tasks = new Worklist<TaskId>('stuck-tasks');
  const affectedNodes = new Set<NodeId>();
  /** Each of these tasks is marked or has a deadline, so its entry is eventually removed. */
  const stuckSince = new Map<TaskId, Instant>();

  const trackNode = (id: NodeId, node: Node | undefined) => {
    if (node === undefined || conditionsOf(node).length === 0) affectedNodes.delete(id);
    else {
      affectedNodes.add(id);
      nodes.mark(id);
    }
  };

  const markTasksOn = (view: View, id: NodeId): Decision => {
    let scanned = 0;
    for (const task of view.tasksOfNode(id)) {
      scanned++;
      if (isWaitingForNode(task)) tasks.mark(task.ID);
    }
    return { transactions: [], scanned };
  };

  const decideTask = (view: View, id: TaskId, context: LoopContext): Decision => {
    const stuck = findStuckTask(view, id);
    if (stuck === undefined) {
      stuckSince.delete(id);
      return settled;
    }
    const since = stuckSince.get(id) ?? context.now;
    stuckSince.set(id, since);
    if (context.now < since + STUCK_TASK_MS) return { transactions: [], recheckAt: since + STUCK_TASK_MS };
    const { service, task, node } = stuck;
    const status = {
      Message: MOVED_MESSAGE,
      Reason: 'moved',
      Err: describeConditions(conditionsAgainst(view, node, task)),
    } as const;
    return {
      transactions: hasBetterNode(view, stuck) ? [replaceUnstarted(view, service, task, status, context)] : [],
      scanned: view.count('node'),
      recheckAt: context.now + STUCK_TASK_MS,
    };
  };

  return {
    name: 'stuck-tasks',
    start(view) {
      nodes.clear();
      tasks.clear();
      affectedNodes.clear();
      stuckSince.clear();
      return eachInSteps(view.find('node', 'has', 'conditions'), (node) => trackNode(node.ID, node));
    },
    mark({ changes }) {
      for (const { table, id, after } of changes) {
        if (table === 'node') trackNode(id as NodeId, after);
        if (table !== 'task' || affectedNodes.size === 0 || after?.NodeID === undefined) continue;
        if (affectedNodes.has(after.NodeID) && isWaitingForNode(after)) tasks.mark(after.ID);
      }
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      nodes.decide(context, out, (id) => markTasksOn(view, id));
      tasks.decide(context, out, (id) => decideTask(view, id, context));
      return out;
    },
    nextDeadline: () => earliest(nodes.nextDeadline(), tasks.nextDeadline()),
  };
}

interface StuckTask {
  readonly service: Service;
  readonly task: Task;
  readonly node: Node;
}

/** Returns the task if a condition of its node holds it up and it may run on another node. */
function findStuckTask(view: View, id: TaskId): StuckTask | undefined {
  const task = view.get('task', id);
  if (task === undefined || !isWaitingForNode(task) || slotRefOf(task).kind !== 'slot') return undefined;
  const service = view.get('service', task.ServiceID);
  const node = view.get('node', task.NodeID ?? '');
  if (service === undefined || node === undefined || !isInCurrentIteration(service, task)) return undefined;
  if (conditionsAgainst(view, node, task).length === 0 || isWithItsData(view, service, task)) return undefined;
  // A start that hangs may have taken effect, and such a task must not run twice.
  const runsAtMostOnce = restartPolicy(taskSpec(view, service, task)).condition === 'none';
  return runsAtMostOnce && task.Status.State === 'starting' ? undefined : { service, task, node };
}

/** Reports whether the task's next step is up to its node, and its container is not known to run. */
function isWaitingForNode(task: Task): boolean {
  const { State, ContainerStatus } = task.Status;
  if (compareStates(State, 'starting') > 0 || !isAssigned(task) || !isLive(task)) return false;
  const isDelayed = State === 'ready' && task.DesiredState === 'ready';
  // A task stays in `starting` while its running container waits for a health check.
  const hasProcess = (ContainerStatus?.PID ?? 0) > 0;
  return !isDelayed && !hasProcess;
}

function isWithItsData(view: View, service: Service, task: Task): boolean {
  const location = findVolumeLocation(view, task.ServiceID, task.Slot);
  if (location === undefined) return findDeclaredLocation(view, task) !== undefined;
  const followsVolumes = volumeAffinityOf(service.Spec) !== 'none' && dataMounts(service.Spec).length > 0;
  return followsVolumes && location.NodeID === task.NodeID;
}

/** A node with a tolerated condition is better only than one with a condition that is not tolerated. */
function hasBetterNode(view: View, { task, node }: StuckTask): boolean {
  const tolerated = cachedToleratedConditions(view);
  const isToleratedHere = conditionsAgainst(view, node, task).every(({ Type }) => tolerated.includes(Type));
  for (const other of view.list('node'))
    if (other.ID !== node.ID && fitsOnNode(view, other, task, isLive, isToleratedHere ? [] : tolerated)) return true;
  return false;
}
