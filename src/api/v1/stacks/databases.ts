/** Finds out which release of a database has written the data that a changed service is about to open. */
import { messageOf, withTimeout } from '../../../base/index.ts';
import {
  changedDatabases,
  type DatabaseInputs,
  type DatabaseQuery,
  type DeploymentPlan,
  databaseLabels,
  databaseQueries,
  type Fact,
  type FoundDatabase,
  known,
  unknown,
} from '../../../control/index.ts';
import { databaseOf, nameOf, normalPath, type RecognizedDatabase, type RevisionService } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { readImageVolumes } from './image-volumes.ts';

const NODE_TIMEOUT_MS = 30_000;

/** Reads the data directories of the databases that an authorized plan changes. */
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
  const unread = new Map<string, string>();
  const read = async (query: DatabaseQuery) => {
    const fact = await find(ports, view, query, signal);
    if (fact.state === 'known') return fact.value;
    unread.set(query.service, fact.cause);
    return [];
  };
  const found = await Promise.all(queries.map(read));
  return { servers, found: found.flat(), unread };
}

/** A revision from before version 0.7 has not recorded its databases. */
async function readServer(ports: ApiPorts, stack: string, service: RevisionService, signal: AbortSignal) {
  const { paths } = await readImageVolumes(ports, { stack, services: [service], built: new Set() }, signal);
  const [image] = paths.values();
  if (image?.state !== 'known') return undefined;
  return databaseOf({ Labels: { ...service.Spec.Labels, ...databaseLabels(image.value) } });
}

async function find(
  ports: ApiPorts,
  view: View,
  query: DatabaseQuery,
  signal: AbortSignal,
): Promise<Fact<FoundDatabase[]>> {
  const { service, nodeId, volume, subpath, paths, target } = query;
  const node = view.get('node', nodeId);
  // The rule `unusable-data` says how to go on without a removed node.
  if (node === undefined) return known([]);
  const hostname = nameOf('node', node);
  if (node.Status.State !== 'ready') return unknown(`${hostname} is not ready`);
  const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `reading the data of ${service}`, signal };
  try {
    const directories = await withTimeout(ports.clock, deadline, (inner) =>
      requireVolumes(ports).findDatabases(nodeId, { volume, subpath, paths }, inner),
    );
    return known(
      directories.map(({ path, server }) => ({ service, directory: normalPath(`${target}/${path}`), server })),
    );
  } catch (error) {
    signal.throwIfAborted();
    return unknown(`${hostname} cannot read it (${messageOf(error)})`);
  }
}
