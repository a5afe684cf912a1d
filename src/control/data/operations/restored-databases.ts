/** Decides whether the database that runs now can open the files that a restore or an import has staged. */
import { type Clock, withTimeout } from '../../../base/index.ts';
import {
  advise,
  type BackupSnapshot,
  type DatabaseServer,
  databaseMountOf,
  databaseOf,
  dataNameOf,
  desiredReplicas,
  type Explanation,
  findDataObstacle,
  formatServer,
  hasFilesBeforeUpgrade,
  labelValue,
  type NodeId,
  nameOf,
  normalPath,
  type Service,
  stackId,
  stagedVolumeName,
  type VolumeOperation,
  type VolumeReference,
  volumesOfOperation,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { impossible } from './errors.ts';

const NODE_TIMEOUT_MS = 30_000;

/** A server that starts on a restored volume. */
interface RestoredDatabase {
  readonly service: Service;
  readonly server: DatabaseServer;
  readonly volume: string;
  readonly subpath: string;
  /** The path of its data directory in its mount, such as `/` or `/18/docker`. */
  readonly path: string;
}

/** A data directory in the mount of a database, and the server that has written it. */
interface DataDirectory {
  readonly path: string;
  readonly server: DatabaseServer;
}

/** Has a node search a volume for data directories. */
interface DatabaseFinder {
  findDatabases(
    nodeId: NodeId,
    search: { readonly volume: VolumeReference; readonly subpath: string; readonly paths: readonly string[] },
    signal: AbortSignal,
  ): Promise<readonly DataDirectory[]>;
}

/**
 * Reads the version of each database from the staged volumes of an operation, before any task stops for them.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export async function requireOpenableData(
  { clock, view, nodes }: { readonly clock: Clock; readonly view: View; readonly nodes: DatabaseFinder },
  { ID, Spec }: Pick<VolumeOperation, 'ID' | 'Spec'>,
  signal: AbortSignal,
): Promise<void> {
  for (const database of restoredDatabases(view, Spec)) {
    const { volume, subpath, path } = database;
    const search = { volume: { Name: stagedVolumeName(volume, ID), Labels: {} }, subpath, paths: [`.${path}`] };
    const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `reading the new files of ${volume}`, signal };
    const directories = await withTimeout(clock, deadline, (inner) =>
      nodes.findDatabases(Spec.Target.NodeID, search, inner),
    );
    const obstacle = findRestoreObstacle(database, directories);
    if (obstacle !== undefined) throw impossible(obstacle);
  }
}

/**
 * Refuses the files from before an upgrade already in the plan, and so in a dry run. The version of any others is known only
 * once they are staged.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export function rejectFilesBeforeUpgrade(
  view: View,
  Spec: VolumeOperation['Spec'],
  snapshots: readonly BackupSnapshot[],
): void {
  for (const { service, server, volume } of restoredDatabases(view, Spec)) {
    if (labelValue(service.Spec, 'ruche.database') === 'self-upgrading') continue;
    const records = [...view.find('volumeRecord', 'volume', volume)];
    if (!records.some((record) => snapshots.some((snapshot) => hasFilesBeforeUpgrade(snapshot, record)))) continue;
    const problem = `${nameOf('service', service)} runs ${formatServer(server)}, which cannot open these files from before its upgrade`;
    throw impossible(withAlternatives(service, problem));
  }
}

/** Returns the servers that an operation starts with their present spec. A stopped service can get another image first. */
export function restoredDatabases(view: View, Spec: VolumeOperation['Spec']): RestoredDatabase[] {
  const deployment = view.get('stack', stackId(Spec.Stack ?? ''))?.Deployment;
  const returnsWithImage = deployment?.Data !== undefined && deployment.Phase !== 'ended';
  if (returnsWithImage) return [];
  const serviceIds = new Set(Spec.MovedSlots.map(({ ServiceID }) => ServiceID));
  const services = [...serviceIds].flatMap((id) => view.get('service', id) ?? []);
  return services.flatMap((service) => {
    const [server, mount] = [databaseOf(service.Spec), databaseMountOf(service.Spec)];
    if (server === undefined || mount === undefined || desiredReplicas(service.Spec) === 0) return [];
    const volume = dataNameOf(mount);
    if (!volumesOfOperation({ Spec }).includes(volume)) return [];
    const path = normalPath(server.directory.slice(normalPath(mount.Target ?? '/').length));
    return { service, server, volume, subpath: mount.VolumeOptions?.Subpath ?? '', path };
  });
}

/** Returns why a server would fail or start empty on the data directories that a restored volume has. */
export function findRestoreObstacle(
  { service, server, path }: RestoredDatabase,
  directories: readonly DataDirectory[],
): Explanation | undefined {
  const inPlace = directories.find((each) => normalPath(each.path) === path);
  const data = inPlace ?? directories.find((each) => each.server.name === server.name);
  if (data === undefined) return undefined;
  const obstacle = findDataObstacle(server, data.server);
  const upgradesItself = obstacle !== 'downgrade' && labelValue(service.Spec, 'ruche.database') === 'self-upgrading';
  if (upgradesItself || (obstacle === undefined && data === inPlace)) return undefined;

  const Service = nameOf('service', service);
  const problem =
    obstacle === undefined
      ? `${Service} would start empty, because these files have the database in another directory`
      : `${Service} runs ${formatServer(server)}, which cannot open these files of ${formatServer(data.server)}`;
  return withAlternatives(service, problem);
}

function withAlternatives(service: Service, problem: string): Explanation {
  const stop = { Kind: 'scale-to-zero', Service: nameOf('service', service) } as const;
  return advise`${problem}; load a dump instead, or run "${stop}", repeat this command, and deploy the version that wrote the data`;
}
