import { drainPolicy, type Node, type Service, type Task } from '../../model/index.ts';
import { constraintsOf } from './placement.ts';
import { isReplicated } from './service.ts';
import { isLive, placeOf } from './slot.ts';

/** Whether a task is about to leave its node, and another of its slot takes over from it. */
export function isLeaving(task: Task): boolean {
  return task.Internal.LeaveBy !== undefined && isLive(task);
}

/**
 * Whether a task runs on until its replacement does, its node being drained and not down: its service asks for that, and nothing ties
 * it to the node. A fixed host port ties it, for a replacement might find none free elsewhere before it stops; a volume does not, for each
 * node has its own under that name.
 */
export function mayLeaveLater(service: Service, task: Task, node: Node | undefined): boolean {
  if (node?.Spec.Availability !== 'drain') return false;
  if (!isReplicated(service) || placeOf(task).kind !== 'slot') return false;
  if (task.DesiredState !== 'running' || task.Status.State !== 'running') return false;
  return drainPolicy(service.Spec).order === 'start-first' && !isPinned(service);
}

function isPinned({ Spec }: Service): boolean {
  const hasHostPort = (Spec.EndpointSpec?.Ports ?? []).some(
    ({ PublishMode, PublishedPort = 0 }) => PublishMode === 'host' && PublishedPort !== 0,
  );
  return hasHostPort || constraintsOf(Spec.TaskTemplate).some(({ key, isEqual }) => isEqual && namesNode(key));
}

function namesNode(key: string): boolean {
  const lowered = key.toLowerCase();
  return lowered === 'node.id' || lowered === 'node.hostname';
}
