import { callApi, type DaemonAddress, fetchApi, responseError } from '../client/index.ts';
import type { Service, Task } from '../model/index.ts';
import { cliError } from './errors.ts';

/**
 * Returns the container name of a service's running task, preferring the lowest slot. For a task ID, it returns the
 * container ID. Any other name is returned unchanged, for the daemon to resolve as a task or container.
 * Rejects if the service has no running task.
 */
export async function pickContainer(daemon: DaemonAddress, name: string): Promise<string> {
  if (!/^[a-zA-Z0-9][\w.-]*$/.test(name)) throw cliError('target-name-invalid', { name });
  // Service names have no dots. Task names need no lookup, so they also work while the cluster has no leader.
  if (name.includes('.')) return name;
  const response = await callApi(daemon, `/services/${name}`);
  if (!response.ok && response.status !== 404) throw responseError(response);
  if (!response.ok) {
    const container = await callApi(daemon, `/containers/${name}/json`);
    if (container.ok || container.status !== 404) return name;
    const task = await callApi(daemon, `/tasks/${name}`);
    if (task.ok) {
      const { ContainerStatus, State } = (task.body as Task).Status;
      if (State !== 'running' || ContainerStatus === undefined)
        throw cliError('target-task-not-running', { name, state: State });
      return ContainerStatus.ContainerID;
    }
    throw cliError('target-unknown', { name });
  }
  const { ID, Spec } = response.body as Service; // The cast follows the Engine API format.
  const filters = new URLSearchParams({ filters: JSON.stringify({ service: [ID] }) });
  const [task] = (await fetchApi<Array<Omit<Task, 'Slot'> & { Slot?: number }>>(daemon, `/tasks?${filters}`))
    .filter(({ Status, DesiredState }) => Status.State === 'running' && ['running', 'complete'].includes(DesiredState))
    .sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0) || a.ID.localeCompare(b.ID));
  if (task === undefined) throw cliError('target-has-no-task', { name: Spec.Name ?? name });
  return `${Spec.Name}.${task.Slot || task.NodeID}.${task.ID}`;
}
