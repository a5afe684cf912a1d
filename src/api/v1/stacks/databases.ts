/** Finds out which release of a database has written the data that a changed service is about to open. */
import { withTimeout } from '../../../base/index.ts';
import {
  changedDatabases,
  type DatabaseInputs,
  type DatabaseQuery,
  type DeploymentPlan,
  databaseLabels,
  databaseQueries,
  type FoundDatabase,
} from '../../../control/index.ts';
import { databaseOf, normalPath, type RecognizedDatabase, type RevisionService } from '../../../model/index.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { readImageVolumes } from './image-volumes.ts';

const NODE_TIMEOUT_MS = 30_000;

/**
 * Reads the data directories of the databases that an authorized plan changes.
 *
 * @throws {RucheError} If a node that is up cannot read a volume.
 */
export async function examineDatabases(
  ports: ApiPorts,
  { view, proposed, submission }: DeploymentPlan,
  signal: AbortSignal,
): Promise<DatabaseInputs> {
  const servers = new Map<string, RecognizedDatabase>();
  const queries: DatabaseQuery[] = [];
  for (const change of changedDatabases(proposed, submission.changes)) {
    const mayBeUnrecorded = proposed.origin === 'rollback';
    const server =
      databaseOf(change.desired.Spec) ??
      (mayBeUnrecorded ? await readServer(ports, proposed.stack, change.desired, signal) : undefined);
    if (server === undefined) continue;
    servers.set(change.name, server);
    queries.push(...databaseQueries(proposed, change, server));
  }
  // The rest of the plan deals with data on a node that is down.
  const reachable = queries.filter(({ nodeId }) => view.get('node', nodeId)?.Status.State === 'ready');
  const found = await Promise.all(reachable.map((query) => find(ports, query, signal)));
  return { servers, found: found.flat() };
}

/** A revision from before version 0.7 has not recorded its databases. */
async function readServer(ports: ApiPorts, stack: string, service: RevisionService, signal: AbortSignal) {
  const { paths } = await readImageVolumes(ports, { stack, services: [service], built: new Set() }, signal);
  const [image] = paths.values();
  if (image?.state !== 'known') return undefined;
  return databaseOf({ Labels: { ...service.Spec.Labels, ...databaseLabels(image.value) } });
}

async function find(ports: ApiPorts, query: DatabaseQuery, signal: AbortSignal): Promise<FoundDatabase[]> {
  const { service, nodeId, volume, subpath, paths, target } = query;
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `reading the data of ${service}`, signal };
  const directories = await withTimeout(ports.clock, deadline, (inner) =>
    requireVolumes(ports).findDatabases(nodeId, { volume, subpath, paths }, inner),
  );
  return directories.map(({ path, server }) => ({ service, directory: normalPath(`${target}/${path}`), server }));
}
