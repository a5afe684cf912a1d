import { compareTimestamps, isContainerAlias, SERVICE_NAME_LABEL } from '../../model/index.ts';
import { apiError } from '../errors.ts';
import type { ContainersPort } from '../ports.ts';

export type AliasSource = Pick<ContainersPort, 'inspect' | 'listByAlias'>;

/**
 * Finds a task's container on this node by the `container_name` of its service. The newest running container wins.
 *
 * @returns `undefined` if no task has the name, or if a container has it as its own name.
 * @throws {RucheError} `not-a-container` if several services have the name. Stopped containers count too, so that a command does not
 *   reach another stack while the intended task restarts.
 */
export async function findByAlias(
  containers: AliasSource,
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

/** The fields of a `HostConfig` that can name another container. */
interface ContainerReferences {
  readonly VolumesFrom?: readonly string[];
  readonly NetworkMode?: string;
  readonly IpcMode?: string;
  readonly PidMode?: string;
}

/**
 * Replaces each `container_name` in the `HostConfig` of a new container with the ID of its task's container.
 *
 * @throws {RucheError} The error of `findByAlias`.
 */
export async function withoutAliases<Config extends ContainerReferences>(
  containers: AliasSource,
  config: Config,
  signal: AbortSignal,
): Promise<Config> {
  const resolve = async (name: string) => (await findByAlias(containers, name, signal))?.id ?? name;
  let resolved = config;
  for (const field of ['NetworkMode', 'IpcMode', 'PidMode'] as const) {
    const name = /^container:(.+)$/.exec(config[field] ?? '')?.[1];
    if (name !== undefined) resolved = { ...resolved, [field]: `container:${await resolve(name)}` };
  }
  if (!config.VolumesFrom?.length) return resolved;
  const VolumesFrom = await Array.fromAsync(config.VolumesFrom, async (entry) => {
    const [name = '', ...options] = entry.split(':');
    return [await resolve(name), ...options].join(':');
  });
  return { ...resolved, VolumesFrom };
}
