import { compareTimestamps, isContainerAlias, SERVICE_NAME_LABEL } from '../../model/index.ts';
import { apiError } from '../errors.ts';
import type { ContainersPort } from '../ports.ts';

/**
 * Finds a task's container on this node by the `container_name` of its service. The newest running container wins.
 *
 * @returns `undefined` if no task has the name, or if a container has it as its own name.
 * @throws {RucheError} `not-a-container` if several services have the name. Stopped containers count too, so that a command does not
 *   reach another stack while the intended task restarts.
 */
export async function findByAlias(
  containers: Pick<ContainersPort, 'inspect' | 'listByAlias'>,
  reference: string,
  signal: AbortSignal,
): Promise<{ readonly id: string; readonly name: string } | undefined> {
  if (!isContainerAlias(reference)) return undefined;
  // A name such as `db` can also be the start of an unrelated ID. As in Docker, a name has precedence.
  const direct = await containers.inspect(reference, signal);
  if (direct?.Name === `/${reference}`) return undefined;
  const candidates = await containers.listByAlias(reference, signal);
  const services = new Set(candidates.map(({ Config }) => Config.Labels?.[SERVICE_NAME_LABEL]));
  if (services.size > 1)
    throw apiError('not-a-container', { reference, hint: 'several services on this node have this container_name' });
  const [best] = candidates.toSorted(
    (a, b) => Number(b.State.Running) - Number(a.State.Running) || compareTimestamps(b.Created, a.Created),
  );
  return best && { id: best.Id, name: best.Name.slice(1) };
}
