import { messageOf } from '../../../base/index.ts';
import { callApi, type DaemonAddress, followFeed, responseError, streamTransport } from '../../../client/index.ts';
import {
  type ClusterUsage,
  type FeedMessage,
  type FeedObject,
  type NodeUsage,
  type V1Request,
  v1,
  type WorkloadUsage,
} from '../../../contract/index.ts';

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
  const read = async (request: V1Request<Partial<ClusterUsage & (NodeUsage | WorkloadUsage)>>) => {
    const response = await callApi(daemon, request, { signal });
    if (!response.ok && response.status >= 500) throw responseError(response);
    // The object may have been removed, or the user may not read it.
    if (!response.ok) return undefined;
    const { Nodes = [], Services = [], Tasks = [], Samples = [] } = response.body;
    for (const { ID, Sample } of [...Nodes, ...Services, ...Tasks]) usage.set(ID, Sample);
    return Samples;
  };
  const query = { window: 20 };
  const request =
    source === 'cluster' ? v1('GET /usage') : source && v1('GET /nodes/{id}/usage', { id: source.ID, query });
  if (request && (await read(request))) return usage;
  for (const id of serviceIds) {
    const total = (await read(v1('GET /services/{id}/usage', { id, query })))?.at(-1);
    if (total !== undefined) usage.set(id, total);
  }
  return usage;
}
