import {
  compareStates,
  describeDiskPressure,
  diskPressureOf,
  interruptionMessages,
  localVolumeMounts,
  type NodeId,
  type Task,
  type TaskId,
  volumeAffinityOf,
} from '../../model/index.ts';
import type { Changed, Transaction, View } from '../../store/index.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { type Decision, earliest, settled, Worklist } from '../runtime/worklist.ts';
import { isAssigned, isLive, replaceTask, slotRefOf, withObservedStatus } from '../tasks/index.ts';
import { findVolumeSite } from '../volumes/index.ts';

/** Matches the system's messages for ENOSPC and EDQUOT, which both engines include in their errors. */
const OUT_OF_SPACE = /no space left|quota exceeded/i;

/**
 * Creates the loop that rejects the tasks that a node under disk pressure cannot start, so that they are replaced on
 * other nodes. The agent cannot do this itself, because it must write a terminal state to disk before it reports it.
 */
export function diskPressureLoop(): Loop {
  const nodes = new Worklist<NodeId>('disk-pressure');
  const tasks = new Worklist<TaskId>('disk-pressure');

  const markChanged = ({ table, before, after }: Changed) => {
    if (table === 'task' && after !== undefined && isOutOfSpace(after)) tasks.mark(after.ID);
    if (table === 'node' && after !== undefined && diskPressureOf(after) && !(before && diskPressureOf(before)))
      nodes.mark(after.ID);
  };

  const markTasksOn = (view: View, id: NodeId): Decision => {
    let scanned = 0;
    for (const task of view.tasksOfNode(id)) {
      scanned++;
      if (isOutOfSpace(task)) tasks.mark(task.ID);
    }
    return { transactions: [], scanned };
  };

  return {
    name: 'disk-pressure',
    start(view) {
      nodes.clear();
      tasks.clear();
      return eachInSteps(view.list('node'), (node) => {
        if (diskPressureOf(node) !== undefined) nodes.mark(node.ID);
      });
    },
    mark(commit) {
      commit.changes.forEach(markChanged);
    },
    reconcile(view, context) {
      const out: Transaction[] = [];
      nodes.decide(context, out, (id) => markTasksOn(view, id));
      tasks.decide(context, out, (id) => decideTask(view, view.get('task', id), context));
      return out;
    },
    nextDeadline: () => earliest(nodes.nextDeadline(), tasks.nextDeadline()),
  };
}

/** Reports whether the agent is retrying a step of the task's startup that failed for lack of disk space. */
function isOutOfSpace(task: Task): boolean {
  const { Err, State } = task.Status;
  if (Err === undefined || compareStates(State, 'starting') > 0) return false;
  return isAssigned(task) && isLive(task) && OUT_OF_SPACE.test(Err);
}

function decideTask(view: View, task: Task | undefined, context: LoopContext): Decision {
  const node = view.get('node', task?.NodeID ?? '');
  const pressure = node && diskPressureOf(node);
  if (task === undefined || pressure === undefined || !isOutOfSpace(task) || isWithItsData(view, task)) return settled;
  const status = {
    State: 'rejected',
    Message: interruptionMessages.diskPressure,
    Err: describeDiskPressure(pressure),
  } as const;
  return { transactions: [replaceTask(task, withObservedStatus(task, status, context))] };
}

/** A replacement for such a task would return to the same node, so the task keeps retrying instead. */
function isWithItsData(view: View, task: Task): boolean {
  const service = view.get('service', task.ServiceID);
  if (service === undefined || slotRefOf(task).kind !== 'slot' || volumeAffinityOf(service.Spec) === 'none')
    return false;
  if (localVolumeMounts(service.Spec.TaskTemplate).length === 0) return false;
  return findVolumeSite(view, task.ServiceID, task.Slot)?.NodeID === task.NodeID;
}
