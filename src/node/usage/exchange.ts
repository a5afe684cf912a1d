import { type Clock, type Instant, wallTime, withTimeout } from '../../base/index.ts';
import { isTrafficSeries, NODE_SERIES, type UsageArchive, type UsageHistory } from '../../history/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId, UsageQuery, UsageReport } from '../../model/index.ts';
import { type Peers, rpcError, usageQuery } from '../../rpc/index.ts';

const QUERY_TIMEOUT_MS = 3_000;

export interface UsageExchangeOptions {
  readonly nodeId: NodeId;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly history: UsageHistory;
  readonly traffic: UsageHistory;
  readonly archive: UsageArchive;
  readonly manager: () => Pick<Manager, 'view'> | undefined;
}

/** Serves this node's usage to managers. On a manager, it also queries other nodes, and relays queries to its workers. */
export class UsageExchange {
  readonly #options: UsageExchangeOptions;

  constructor(options: UsageExchangeOptions) {
    this.#options = options;
    options.peers.handleStream(usageQuery, async (stream, { nodeId, query, sentAt }) => {
      await stream.send(await this.#queryVia(nodeId, nodeId, query, sentAt));
      stream.end();
    });
  }

  /** Returns the samples of any node. Rejects if the node is down or does not respond in time. */
  async query(nodeId: NodeId, query: UsageQuery): Promise<UsageReport> {
    const { manager, clock, nodeId: self } = this.#options;
    const node = manager()?.view().get('node', nodeId);
    if (node === undefined || node.Status.State === 'down')
      throw rpcError('peer-unreachable', { reason: `the node ${node === undefined ? 'was removed' : 'is down'}` });
    // Workers do not listen, so only the manager that has their session can reach them.
    const owner = node.ManagerStatus === undefined ? node.Internal.SessionOwner : undefined;
    return await this.#queryVia(
      owner === undefined || owner === self ? nodeId : owner,
      nodeId,
      query,
      Math.round(wallTime(clock)),
    );
  }

  async #queryVia(target: NodeId, nodeId: NodeId, query: UsageQuery, sentAt: Instant): Promise<UsageReport> {
    const { peers, clock } = this.#options;
    if (nodeId === this.#options.nodeId) return await this.#queryOwn(query, sentAt);
    return await withTimeout(clock, { what: 'querying the node', timeoutMs: QUERY_TIMEOUT_MS }, async (signal) => {
      const stream = await peers.open(target, usageQuery, { nodeId, query, sentAt }, { signal });
      signal.addEventListener('abort', () => stream.reset(signal.reason));
      stream.end();
      let report: UsageReport | undefined;
      for await (report of stream);
      if (report === undefined) throw rpcError('stream-ended', { name: usageQuery.name });
      return report;
    });
  }

  async #queryOwn(query: UsageQuery, sentAt: Instant): Promise<UsageReport> {
    const { clock, history, traffic, archive } = this.#options;
    const { kind, id, stepMs } = query;
    const series = kind === 'node' ? NODE_SERIES : id;
    const wallSkewMs = wallTime(clock) - sentAt;
    if (stepMs !== undefined)
      return { points: await archive.means(series, query, stepMs, wallSkewMs), latest: [], stepMs };
    const recent = (isTrafficSeries(id) ? traffic : history).query(query, clock.now() - sentAt);
    if (kind !== 'node' && kind !== 'service') return recent;
    // In the first hour after a restart, only the archive has the start of that hour.
    const oldestAge = recent.points[0]?.age ?? -1;
    const earlier = await archive.earlierSamples(series, query, wallSkewMs);
    return { ...recent, points: [...earlier.filter(({ age }) => age > oldestAge), ...recent.points] };
  }
}
