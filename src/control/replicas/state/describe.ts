import {
  endedOnItsOwn,
  isFailedCheckReason,
  isHealthReason,
  nameOf,
  probeProblem,
  type Service,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { currentPreparation, describeLostTask } from '../tasks/index.ts';
import { isSettled, isUp, type ReplicaState } from './state.ts';

export interface Explanation {
  readonly message: string;
  /** The task that the message is about. */
  readonly taskId?: TaskId;
}

/** Says what a replica waits for, or why it has failed. */
export function describeReplica(view: View, replica: ReplicaState): Explanation {
  const task = witnessOf(replica);
  if (task === undefined) return { message: 'it has no task yet' };
  const { Status, DesiredState, Internal, ID: taskId } = task;
  if (replica.state === 'ready') return { message: 'checking that the task keeps running', taskId };
  const isLost = replica.state === 'failed' && replica.reason === 'not-restarted' && !endedOnItsOwn(task);
  if (isLost && Status.Err === undefined) return { message: describeLostTask(view, task), taskId };
  // A replacement with volumes gets its node only when the old task has stopped.
  const isUnstarted = Status.State === 'ready' || Status.State === 'pending';
  if (isUnstarted && DesiredState === 'ready' && Internal.StartAfter !== undefined)
    return { message: Status.Err ?? 'waiting for the old task to stop', taskId };
  return describeTask(task);
}

/** Describes one of the replicas that are not up, and prefers one whose task reports a cause. */
export function describeWait(view: View, replicas: readonly ReplicaState[]): Explanation | undefined {
  const behind = replicas.filter((replica) => !isUp(replica) && !isSettled(replica) && witnessOf(replica));
  const subject =
    behind.find((replica) => witnessOf(replica)?.Status.Err !== undefined) ??
    behind.find((replica) => replica.state === 'waiting' && replica.reason === 'unready') ??
    behind[0];
  return subject && describeReplica(view, subject);
}

/** Says that a node is downloading what the replacement of one of a service's tasks needs, if one is. */
export function describePreparation(view: View, { ID }: Service): Explanation | undefined {
  const task = [...view.find('task', 'is', 'awaitingFetch')].find(({ ServiceID }) => ServiceID === ID);
  const preparation = task && currentPreparation(view, task);
  if (preparation?.State !== 'fetching') return undefined;
  const node = view.get('node', preparation.NodeID);
  const activity = `${node === undefined ? 'a node' : nameOf('node', node)} is fetching the new version while the old one runs`;
  return { message: preparation.Err === undefined ? activity : `${activity}: ${preparation.Err} (will try again)` };
}

/** Until the container of a new attempt runs, the end of the previous one is the better explanation. */
function witnessOf(replica: ReplicaState): Task | undefined {
  if (replica.state !== 'waiting' || replica.reason === 'unready' || replica.reason === 'route-port')
    return replica.task;
  return replica.lastExit ?? replica.task;
}

/** Describes the error of a task, or else how far it has come. */
export function describeTask({ ID, Status }: Task): Explanation {
  const { State, Message } = Status;
  const Err = Status.Err ?? probeProblem(Status);
  // This message quotes the output of the check, which the error does not.
  if (isFailedCheckReason(Status.Reason)) return { message: Message, taskId: ID };
  if (Err !== undefined) return { message: Err, taskId: ID };
  if (State === 'starting' && Status.Reason === 'post-start-pending') return { message: Message, taskId: ID };
  if (State === 'complete') return { message: 'the container exited with code 0', taskId: ID };
  return { message: isHealthReason(Status.Reason) ? Message : `the task is in the state ${State}`, taskId: ID };
}
