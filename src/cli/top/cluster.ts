import { messageOf } from '../../base/index.ts';
import { callApi, type DaemonAddress, followFeed, responseError, streamTransport } from '../../client/index.ts';
import type { ClusterUsage, FeedMessage, FeedObject, NodeUsage, WorkloadUsage } from '../../contract/index.ts';

export type Usage = Pick<NodeUsage['Samples'][number], 'NanoCPUs' | 'MemoryBytes'> &
  Partial<NodeUsage['Samples'][number]>;

/** The nodes, services and tasks of a cluster, and their latest usage, by ID. */
export interface ClusterState {
  objects: Map<string, FeedObject>;
  usage: ReadonlyMap<string, Usage>;
  leader?: string | undefined;
  /** Why the feed is disconnected. */
  outage?: string | undefined;
}

/**
 * Keeps `state` up to date until the process exits, and reconnects after failures. The previous objects remain until a new
 * snapshot is complete. Rejects only if the first snapshot cannot be read.
 */
export async function followCluster(daemon: DaemonAddress, state: ClusterState, onChange: () => void): Promise<void> {
  let isLoaded = false;
  await followFeed<FeedMessage>(streamTransport(daemon), {
    kinds: ['node', 'service', 'task'],
    signal: new AbortController().signal,
    onSync: ({ objects, leader }) => {
      Object.assign(state, { objects, leader, outage: undefined });
      isLoaded = true;
      onChange();
    },
    onOutage: (error) => {
      if (!isLoaded) throw error;
      state.outage = messageOf(error);
      onChange();
    },
  });
}

/**
 * Returns the usage of the rows of a table. The given services are queried one by one if no single request has the rows, or if the
 * user may read only some stacks. Rejects if the manager fails.
 *
 * @param source `cluster` for nodes and services, or the node whose tasks are listed.
 */
export async function readUsage(
  daemon: DaemonAddress,
  source: 'cluster' | { readonly ID: string } | undefined,
  serviceIds: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Usage>> {
  const usage = new Map<string, Usage>();
  const read = async (path: string) => {
    const response = await callApi(daemon, `/ruche/v1${path}`, { signal });
    if (!response.ok && response.status >= 500) throw responseError(response);
    // The object may have been removed, or the user may not read it.
    if (!response.ok) return undefined;
    const {
      Nodes = [],
      Services = [],
      Tasks = [],
      Samples = [],
    } = response.body as Partial<ClusterUsage & WorkloadUsage>;
    for (const { ID, Sample } of [...Nodes, ...Services, ...Tasks]) usage.set(ID, Sample);
    return Samples;
  };
  if (source && (await read(source === 'cluster' ? '/usage' : `/nodes/${source.ID}/usage?window=20`))) return usage;
  for (const id of serviceIds) {
    const total = (await read(`/services/${id}/usage?window=20`))?.at(-1);
    if (total !== undefined) usage.set(id, total);
  }
  return usage;
}
