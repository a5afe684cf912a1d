import { Semaphore, withTimeout } from '../../../base/index.ts';
import { type FoundVolume, hasVolumeHost, type VolumeInventory } from '../../../control/index.ts';
import { isHostPath, type Node, nameOf, type Permissions } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiPorts } from '../../ports.ts';
import { type ReportedVolume, requireVolumes } from '../../volumes-port.ts';

const MAX_CONCURRENT_NODES = 32;
const INVENTORY_TIMEOUT_MS = 10_000;

export type ListedVolume = FoundVolume &
  Pick<ReportedVolume, 'IsSuperseded' | 'IsShared'> & { readonly Driver?: string };

/** Finds the volumes and the host paths with these names on all nodes. */
export async function findVolumes(ports: ApiPorts, view: View, names: ReadonlySet<string>, signal: AbortSignal) {
  const permits = new Semaphore(MAX_CONCURRENT_NODES);
  const deadline = { timeoutMs: INVENTORY_TIMEOUT_MS, what: 'listing the volumes', signal };
  const nodes = [...view.list('node')].filter(hasVolumeHost);
  const list = async ({ ID: NodeID }: Node): Promise<ListedVolume[]> => {
    const port = requireVolumes(ports);
    const paths = [...names].filter(isHostPath);
    const all = await withTimeout(ports.clock, deadline, async (inner) => [
      ...(await port.listVolumes(NodeID, false, inner)),
      ...(paths.length === 0 ? [] : await port.findPaths(NodeID, paths, inner)),
    ]);
    return all.filter(({ Name }) => names.has(Name)).map((volume) => ({ ...volume, NodeID }));
  };
  const results = await Promise.allSettled(nodes.map((node) => permits.run(() => list(node), signal)));
  signal.throwIfAborted();
  return {
    volumes: results.flatMap((result) => (result.status === 'fulfilled' ? result.value : [])),
    unreachable: nodes.filter((_, at) => results[at]?.status === 'rejected').map((node) => nameOf('node', node)),
  };
}

/** A node must not touch a path for a user who may not mount it, and a plan asks the nodes before its request is authorized. */
export function mayProbe(permissions: Permissions | undefined, stack: string, path: string): boolean {
  return permissions === undefined || permissions.isAdmin || permissions.allowsIn(stack, `bind:${path}`);
}

/** Finds the existing data of a deployment. It queries no node if the records already say all that it needs. */
export async function lookUpVolumes(
  ports: ApiPorts,
  view: View,
  stack: string,
  candidates: readonly string[],
  { signal, identity }: Exchange,
): Promise<VolumeInventory> {
  const names = new Set(candidates.filter((name) => !isHostPath(name) || mayProbe(identity?.permissions, stack, name)));
  if (names.size === 0) return { volumes: [], unreachable: [] };
  const { volumes, unreachable } = await findVolumes(ports, view, names, signal);
  return { volumes: volumes.filter(({ IsSuperseded }) => !IsSuperseded), unreachable };
}
