import { formatList } from '../../base/index.ts';
import type { Service, Task } from '../../model/index.ts';
import { commandOf, nameOf } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { apiError } from '../errors.ts';
import { taskName } from './objects.ts';

/** A container ID, at least as long as `docker ps` prints it. Shorter prefixes would capture names such as `db`. */
const CONTAINER_ID = /^[0-9a-f]{12,64}$/;
/** The length of the task IDs that `docker service ps` prints. */
const SHORT_TASK_ID_LENGTH = 12;

/**
 * Finds the task that a container reference means: a container ID, a container name (`web.2.TASK`), or a task name
 * (`web.2`, or `agent.NODE` with a hostname or node ID). Returns `undefined` if the cluster has nothing of that name.
 *
 * @throws {RucheError} A 404 error that suggests task names, for a service name, a task ID, or a task without a container.
 */
export function findTask(view: View, reference: string): Task | undefined {
  const notFound = (hint: string) => apiError('not-a-container', { reference, hint });
  // A service name cannot contain a dot, but a hostname can.
  const [serviceName = '', ...rest] = reference.split('.');
  const service = view.byName('service', serviceName).find(({ Spec }) => Spec.Name === serviceName);
  if (service === undefined) {
    const [task] = reference.length < SHORT_TASK_ID_LENGTH ? [] : view.byIdPrefix('task', reference);
    if (task?.ServiceID) throw notFound(`this is a task ID; use the name ${taskName(view, task)}`);
    return CONTAINER_ID.test(reference) ? findByContainerId(view, reference) : undefined;
  }
  if (rest.length === 0) throw notFound(`this is a service; ${suggestTasks(view, service)}`);
  const exact = view.get('task', rest.at(-1) ?? '');
  const named = exact && taskName(view, exact) === reference ? [exact] : tasksAt(view, service, rest.join('.'));
  const [task] = named.sort((a, b) => rank(b) - rank(a) || b.Internal.AppliedAt - a.Internal.AppliedAt);
  if (task === undefined) throw notFound(`service ${serviceName} has no such task; ${suggestTasks(view, service)}`);
  if (rank(task) === 0)
    throw notFound(
      `the task is ${task.Status.State} and has no container; run: ${commandOf({ Kind: 'explain', Service: serviceName })}`,
    );
  return task;
}

/** This scans the tasks. It runs only for IDs that are not local, and an index would cost memory for every task. */
function findByContainerId(view: View, prefix: string): Task | undefined {
  let found: Task | undefined;
  for (const task of view.list('task')) {
    if (!task.ServiceID || !task.Status.ContainerStatus?.ContainerID.startsWith(prefix)) continue;
    // Nodes report these IDs, so a node must not be able to attract the requests for another node's container.
    if (found !== undefined)
      throw apiError('not-a-container', { reference: prefix, hint: 'several tasks match this ID; use a task name' });
    found = task;
  }
  return found;
}

/** Returns the current and past tasks in a slot or, for a global service, on a node. */
export function tasksAt(view: View, service: Service, place: string): Task[] {
  if (!isGlobal(service)) return /^\d+$/.test(place) ? [...view.tasksOfSlot(service.ID, Number(place))] : [];
  const node = view.get('node', place);
  const tasks = (node ? [node] : view.byName('node', place))
    .flatMap(({ ID }) => [...view.tasksOfNode(ID)])
    .filter(({ ServiceID }) => ServiceID === service.ID);
  const names = new Set(tasks.filter(isCurrent).map(({ NodeID }) => `${service.Spec.Name}.${NodeID}`));
  if (names.size <= 1) return tasks;
  const hint = `several nodes have this hostname; use one of ${formatList([...names])}`;
  throw apiError('not-a-container', { reference: `${service.Spec.Name}.${place}`, hint });
}

/** Ranks the tasks that share a name. A crashed task beats its waiting replacement, because it has the logs. */
function rank(task: Task): number {
  const { State, ContainerStatus } = task.Status;
  if (isCurrent(task)) return State === 'running' ? 4 : 3;
  if (!ContainerStatus?.ContainerID) return 0;
  return State === 'ready' ? 1 : 2;
}

function isCurrent({ Status: { State }, DesiredState }: Task): boolean {
  return (State === 'running' || State === 'starting') && (DesiredState === 'running' || DesiredState === 'complete');
}

function isGlobal({ Spec }: Service): boolean {
  return Spec.Mode?.Global !== undefined || Spec.Mode?.GlobalJob !== undefined;
}

function suggestTasks(view: View, service: Service): string {
  const Name = nameOf('service', service);
  const hostname = ({ NodeID }: Task) => (NodeID && view.get('node', NodeID)?.Description?.Hostname) ?? NodeID;
  const tasks = [...view.tasksOfService(service.ID)].filter(isCurrent);
  const names = isGlobal(service) ? tasks.map(hostname).sort() : tasks.map(({ Slot }) => Slot).sort((a, b) => a - b);
  if (names.length === 0) return `it has no running tasks; run: ${commandOf({ Kind: 'explain', Service: Name })}`;
  return `use one of its tasks: ${formatList([...new Set<unknown>(names)].map((place) => `${Name}.${place}`))}`;
}
