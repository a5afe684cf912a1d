import { withTimeout } from '../../../base/index.ts';
import {
  type AnonymousData,
  type IgnoredHostPath,
  type VolumeInputs,
  volumeQueries,
  type Warning,
  warningsAbout,
} from '../../../control/index.ts';
import { cleanPath, isHostPath, nameOf, type StackRequest } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { findVolumes, lookUpVolumes, mayProbe } from '../volumes/inventory.ts';
import { readImageVolumes } from './image-volumes.ts';
import type { ResolvedRequest } from './resolve-tags.ts';

const NODE_TIMEOUT_MS = 30_000;

/** What a deployment has found out about its data from the images and the nodes. */
export interface GatheredVolumes {
  readonly volumes: VolumeInputs;
  readonly findings: readonly Warning[];
  /** Gives the anonymous volumes of the current tasks their names. Call it once the deployment is authorized. */
  readonly adopt: () => Promise<void>;
}

/**
 * Reads the volumes of a request's images, and finds the data that the nodes already have. It changes nothing.
 *
 * @throws {RucheError} If a node that may have data in an anonymous volume does not respond.
 */
export async function gatherVolumes(
  ports: ApiPorts,
  { request, unresolved }: ResolvedRequest,
  exchange: Exchange,
): Promise<GatheredVolumes> {
  const { signal } = exchange;
  const images = await readImageVolumes(ports, { ...request, unresolved }, signal);
  const view = await consistentView(ports.swarm, signal);
  const queries = volumeQueries(view, request, images.paths);
  const adoptOn = ({ nodeId, ...data }: AnonymousData, isDryRun: boolean) => {
    const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `looking for the data in ${data.path}`, signal };
    return withTimeout(ports.clock, deadline, (inner) =>
      requireVolumes(ports).adoptAnonymous(nodeId, { ...data, isDryRun }, inner),
    );
  };
  const anonymous: AnonymousData[] = [];
  for (const data of queries.anonymous) if (await adoptOn(data, true)) anonymous.push(data);
  const inventory = await lookUpVolumes(ports, view, request.stack, queries.names, exchange);
  return {
    volumes: { images: images.paths, anonymous, inventory },
    findings: warningsAbout(request.stack, { volume: images.warnings }),
    async adopt() {
      for (const data of anonymous)
        if (!(await adoptOn(data, false))) throw apiError('stack-plan-outdated', { name: request.stack });
    },
  };
}

/** Finds the nodes that have files at the absolute paths which the client has turned into new volumes. */
export async function findIgnoredHostData(
  ports: ApiPorts,
  stack: string,
  { NewAbsolutePaths = [] }: StackRequest,
  { signal, identity }: Exchange,
): Promise<IgnoredHostPath[]> {
  const permitted = NewAbsolutePaths.filter(
    ({ Path = '' }) => isHostPath(Path) && Path === cleanPath(Path) && mayProbe(identity?.permissions, stack, Path),
  );
  if (permitted.length === 0) return [];
  const view = await consistentView(ports.swarm, signal);
  const { volumes } = await findVolumes(ports, view, new Set(permitted.map(({ Path = '' }) => Path)), signal);
  return permitted.flatMap(({ Path = '', HasFiles }) => {
    const nodes = volumes.flatMap(
      ({ Name, IsEmpty, NodeID }) => (Name === Path && !IsEmpty && view.get('node', NodeID)) || [],
    );
    if (nodes.length === 0) return [];
    const hostnames = nodes.map((node) => nameOf('node', node)).sort();
    return { path: Path, hostnames, hasFiles: HasFiles === true };
  });
}
