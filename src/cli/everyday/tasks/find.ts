import { callApi, type DaemonAddress, fetchApi, responseError } from '../../../client/index.ts';
import type { Service, Task } from '../../../model/index.ts';
import { readInventory } from '../../shared/inventory.ts';
import { everydayCliError } from '../errors.ts';
import { taskCliError } from './errors.ts';

/**
 * Returns the container name of a service's running task, preferring its primary and then the lowest slot. If none is running, it uses a
 * task that still waits for its health check or its readiness probe. For a task ID, it returns the container ID.
 * Any other name is returned unchanged, for the daemon to resolve as a task or container.
 * Rejects if the service has no such task.
 */
export async function pickContainer(daemon: DaemonAddress, name: string): Promise<string> {
  if (!/^[a-zA-Z0-9][\w.-]*$/.test(name)) throw taskCliError('target-name-invalid', { name });
  // Service names have no dots. Task names need no lookup, so they also work while the cluster has no leader.
  if (name.includes('.')) return name;
  const response = await callApi(daemon, `/services/${name}`);
  if (!response.ok && response.status !== 404) throw responseError(response);
  if (!response.ok) {
    const container = await callApi(daemon, `/containers/${name}/json`);
    if (container.ok || container.status !== 404) return name;
    const task = await callApi(daemon, `/tasks/${name}`);
    if (task.ok) {
      const { Status } = task.body as Task;
      const containerId = startedContainerOf(Status);
      if (containerId === undefined) throw taskCliError('target-task-not-running', { name, state: Status.State });
      return containerId;
    }
    throw everydayCliError('target-unknown', { name });
  }
  const service = response.body as Service; // The cast follows the Engine API format.
  const [container] = await runningContainers(daemon, service);
  if (container === undefined) throw taskCliError('target-has-no-task', { name: service.Spec.Name ?? name });
  return container.name;
}

export interface RunningContainer {
  readonly name: string;
  readonly slot: number | undefined;
}

/** Lists the containers of a service's started tasks: first its primary, then those that are ready, each by their slots. */
export async function runningContainers(daemon: DaemonAddress, { ID, Spec }: Service): Promise<RunningContainer[]> {
  const filters = new URLSearchParams({ filters: JSON.stringify({ service: [ID] }) });
  const tasks = await fetchApi<Array<Omit<Task, 'Slot'> & { Slot?: number }>>(daemon, `/tasks?${filters}`);
  const started = tasks.filter(
    ({ Status, DesiredState }) => startedContainerOf(Status) && ['running', 'complete'].includes(DesiredState),
  );
  const hasPrimary = Spec.TaskTemplate?.ContainerSpec?.Labels?.['ruche.probe.primary'] !== undefined;
  const primaryId = hasPrimary ? await findPrimaryId(daemon, ID) : undefined;
  const rank = (task: Pick<Task, 'ID' | 'Status'>) => {
    if (task.ID === primaryId) return 0;
    return task.Status.State === 'running' ? 1 : 2;
  };
  started.sort((a, b) => rank(a) - rank(b) || (a.Slot ?? 0) - (b.Slot ?? 0) || a.ID.localeCompare(b.ID));
  return started.map((task) => ({ name: `${Spec.Name}.${task.Slot || task.NodeID}.${task.ID}`, slot: task.Slot }));
}

/** Docker's API does not have the roles of tasks. */
async function findPrimaryId(daemon: DaemonAddress, serviceId: string): Promise<string | undefined> {
  const { objects } = await readInventory(daemon, ['task']);
  const tasks = [...objects.values()].filter((object) => object.Kind === 'task');
  return tasks.find(({ ServiceID, Role }) => ServiceID === serviceId && Role === 'primary')?.ID;
}

/** A task stays in the `starting` state until it is first ready, although its container already runs. */
function startedContainerOf({ State, ContainerStatus }: Task['Status']): string | undefined {
  const isStarted = State === 'running' || State === 'starting';
  return isStarted && ContainerStatus?.ContainerID ? ContainerStatus.ContainerID : undefined;
}
