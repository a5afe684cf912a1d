/**
 * Keeps PostgreSQL from starting empty beside its data. See docs/design/databases.md.
 *
 * The entrypoints of the official images initialize a missing data directory, and the task is then healthy. A plan
 * cannot prevent all such starts, because a restore, an import, a watched tag and the docker CLI change the data or the
 * image too.
 */
import {
  type DatabaseServer,
  databaseMountOf,
  databaseOf,
  dataNameOf,
  findDataDirectory,
  findServer,
  formatServer,
  type ImageSettings,
  isWithinPath,
  labelValue,
  type Mount,
  mountAbove,
  normalPath,
  type ServiceSpec,
} from '../../model/index.ts';
import type { FindDatabases } from '../dependencies.ts';
import { agentError } from '../errors.ts';

const targetOf = ({ Target = '' }: Mount) => normalPath(Target);

/**
 * @param spec A spec whose templates are expanded. Its labels may describe an earlier image.
 * @throws {RucheError} If the data directory has no database, and another directory of the mounts above it has one, or
 *   the mount of the earlier image does.
 */
export async function refuseOverlookedData(
  spec: ServiceSpec,
  image: ImageSettings,
  findDatabases: FindDatabases,
  signal: AbortSignal,
): Promise<void> {
  const server = findServer(spec, image);
  const directory = findDataDirectory(spec, image);
  // Only the data directory of PostgreSQL depends on its version. An image that upgrades its data finds that itself.
  if (server?.name !== 'PostgreSQL' || directory === undefined) return;
  if (labelValue(spec, 'ruche.database') === 'self-upgrading') return;
  const mounts = spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const own = mountAbove([...mounts, ...image.volumes.map((Target) => ({ Target }))], directory);
  const stored = mounts.filter(({ Type, Source }) => Type !== 'tmpfs' && Boolean(Source));

  const searches = stored
    .filter((each) => isWithinPath(directory, targetOf(each)))
    .map((mount) => ({ mount, directory }));
  const [former, formerDirectory] = [databaseMountOf(spec), databaseOf(spec)?.directory];
  // A spec that names a volume for the data directory has chosen it, even if it also mounts the former one.
  const isChosen = stored.some((mount) => mount === own);
  const isLeft = stored.some((mount) => mount === former) && !searches.some(({ mount }) => mount === former);
  if (former !== undefined && formerDirectory !== undefined && isLeft && !isChosen)
    searches.push({ mount: former, directory: formerDirectory });

  const found: Array<{ readonly path: string; readonly writer: DatabaseServer }> = [];
  for (const { mount, directory: expected } of searches) {
    const target = targetOf(mount);
    const search = {
      volume: { Name: dataNameOf(mount), Labels: {} },
      subpath: mount.VolumeOptions?.Subpath ?? '',
      paths: [`.${normalPath(expected.slice(target.length))}`],
    };
    for (const each of await findDatabases(search, signal)) {
      const path = normalPath(`${target}/${each.path}`);
      if (path === directory && mount === own) return;
      found.push({ path, writer: each.server });
    }
  }
  const overlooked = found.find(({ writer }) => writer.name === server.name);
  if (overlooked === undefined) return;
  throw agentError('database-data-overlooked', {
    server: formatServer(server),
    directory,
    writer: formatServer(overlooked.writer),
    path: overlooked.path,
  });
}
