import { stackOf } from '../../../../control/index.ts';
import {
  exitCodeOf,
  failsReadiness,
  probeProblem,
  type Service,
  STACK_LABEL,
  type Task,
  type TaskState,
  taskDisplayName,
} from '../../../../model/index.ts';
import type { EventSubject } from './swarm-events.ts';

/** The event types that Swarm does not have. A client receives them only if its `type` filter names them. */
export const extendedEventTypes: readonly string[] = [
  'task',
  'rollout',
  'certificate',
  'backup',
  'restore',
  'move',
  'failover',
  'conversion',
];

/** A change of a task, with the names that its service and node had at the time. */
export interface TaskTransition {
  readonly action: TaskState | 'create' | 'update' | 'readiness_lost' | 'readiness_regained';
  readonly task: Task;
  readonly serviceName: string;
  readonly nodeName: string | undefined;
  readonly stack: string | undefined;
}

/** Returns the action of the event for a change of a task, or `undefined` if the change is not published. */
export function taskAction(before: Task | undefined, after: Task | undefined): TaskTransition['action'] | undefined {
  if (before === undefined) return 'create';
  if (after === undefined) return 'remove';
  if (before.Status.State !== after.Status.State) return after.Status.State;
  const isUnready = failsReadiness(after.Status);
  if (after.Status.State === 'running' && isUnready !== failsReadiness(before.Status))
    return isUnready ? 'readiness_lost' : 'readiness_regained';
  return before.DesiredState !== after.DesiredState || errorOf(before) !== errorOf(after) ? 'update' : undefined;
}

function errorOf({ Status }: Task): string | undefined {
  return Status.Err ?? probeProblem(Status);
}

export function taskEvent({ action, task, serviceName, nodeName, stack }: TaskTransition): EventSubject {
  const exitCode = exitCodeOf(task);
  const error = errorOf(task);
  const Attributes = {
    name: taskDisplayName({ ...task, ServiceName: serviceName }),
    'service.id': task.ServiceID,
    'service.name': serviceName,
    ...(task.NodeID && { 'node.id': task.NodeID }),
    ...(nodeName && { 'node.name': nodeName }),
    ...(stack && { [STACK_LABEL]: stack }),
    state: task.Status.State,
    desiredstate: task.DesiredState,
    message: task.Status.Message,
    ...(error && { error }),
    ...(exitCode !== undefined && { exitCode: String(exitCode) }),
  };
  return { Type: 'task', Action: action, Actor: { ID: task.ID, Attributes } };
}

/** Returns an event if a change of a service starts a rollout or changes its state. */
export function rolloutEvent(before: Service | undefined, after: Service): EventSubject | undefined {
  const [previous, status] = [before?.UpdateStatus, after.UpdateStatus];
  if (status === undefined || (status.State === previous?.State && status.StartedAt === previous.StartedAt))
    return undefined;
  const name = after.Spec.Name ?? '';
  const stack = stackOf(after);
  const Attributes = {
    name,
    'service.id': after.ID,
    'service.name': name,
    ...(stack && { [STACK_LABEL]: stack }),
    image: after.Spec.TaskTemplate?.ContainerSpec?.Image ?? '',
    message: status.Message,
  };
  return { Type: 'rollout', Action: status.State, Actor: { ID: after.ID, Attributes } };
}
