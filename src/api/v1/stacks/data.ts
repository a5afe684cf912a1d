import { formatList, withTimeout } from '../../../base/index.ts';
import {
  type AcceptedRequest,
  type AnonymousData,
  type ImplicitVolumes,
  nameImplicitVolumes,
  type VolumeInventory,
} from '../../../control/index.ts';
import { cleanPath, isHostPath, nameOf, type StackRequest } from '../../../model/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';
import { findVolumes, lookUpVolumes, mayProbe } from '../volumes/inventory.ts';
import { readImageVolumes } from './image-volumes.ts';

const NODE_TIMEOUT_MS = 30_000;

/** What a deployment has found out about its data from the images and the nodes. */
export interface PreparedData extends Omit<ImplicitVolumes, 'anonymous'> {
  readonly inventory: VolumeInventory;
  /** Gives the anonymous volumes of the current tasks their names. Call it once the deployment is authorized. */
  readonly adopt: () => Promise<void>;
}

/**
 * Names the implicit volumes of a request whose tags are resolved, and finds the data that the nodes already have. It changes nothing.
 *
 * @throws {RucheError} If a node that may have data in an anonymous volume does not respond.
 */
export async function prepareData(
  ports: ApiPorts,
  resolved: AcceptedRequest,
  exchange: Exchange,
): Promise<PreparedData> {
  const { signal } = exchange;
  const images = await readImageVolumes(ports, resolved, signal);
  const view = await consistentView(ports.swarm, signal);
  const { request, anonymous, warnings, questions } = nameImplicitVolumes(view, resolved, images.paths);
  const adoptOn = ({ nodeId, ...data }: AnonymousData, isDryRun: boolean) => {
    const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `looking for the data in ${data.path}`, signal };
    return withTimeout(ports.clock, deadline, (inner) =>
      requireVolumes(ports).adoptAnonymous(nodeId, { ...data, isDryRun }, inner),
    );
  };
  const existing: AnonymousData[] = [];
  for (const data of anonymous) if (await adoptOn(data, true)) existing.push(data);

  const adopted = existing.map(({ nodeId, volume }) => ({ NodeID: nodeId, Name: volume.Name, Stack: request.stack }));
  const found = await lookUpVolumes(ports, view, request, exchange);
  const others = found.volumes.filter(
    ({ Name, NodeID }) => !adopted.some((one) => one.Name === Name && one.NodeID === NodeID),
  );
  return {
    request,
    warnings: [...images.warnings, ...warnings],
    questions,
    inventory: { ...found, volumes: [...adopted, ...others] },
    async adopt() {
      for (const data of existing)
        if (!(await adoptOn(data, false))) throw apiError('stack-plan-outdated', { name: request.stack });
    },
  };
}

/**
 * Finds the files that nodes have at the absolute paths which the client has turned into new volumes. The user may have put the data
 * there, and the service would start without it.
 *
 * @returns A conflict if the client has no files of its own at such a path, and otherwise a warning.
 */
export async function findIgnoredHostData(
  ports: ApiPorts,
  stack: string,
  { NewAbsolutePaths = [] }: StackRequest,
  { signal, identity }: Exchange,
): Promise<{ readonly conflict?: string | undefined; readonly warnings: readonly string[] }> {
  const permitted = NewAbsolutePaths.filter(
    ({ Path = '' }) => isHostPath(Path) && Path === cleanPath(Path) && mayProbe(identity?.permissions, stack, Path),
  );
  if (permitted.length === 0) return { warnings: [] };
  const view = await consistentView(ports.swarm, signal);
  const { volumes } = await findVolumes(ports, view, new Set(permitted.map(({ Path = '' }) => Path)), signal);
  const findings = permitted.flatMap(({ Path, HasFiles }) => {
    const nodes = volumes.flatMap(
      ({ Name, IsEmpty, NodeID }) => (Name === Path && !IsEmpty && view.get('node', NodeID)) || [],
    );
    if (nodes.length === 0) return [];
    const hostnames = formatList(nodes.map((node) => nameOf('node', node)).sort());
    const message = `${Path} is inside the project, so it becomes a new volume that does not use the files at that path on ${hostnames}; to use them, add the mount option "rprivate", and otherwise write a relative path`;
    return { message, HasFiles };
  });
  return {
    conflict: findings.find(({ HasFiles }) => !HasFiles)?.message,
    warnings: findings.map(({ message }) => message),
  };
}
