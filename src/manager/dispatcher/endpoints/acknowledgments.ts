import type { Cancel, Clock, Instant, RucheError } from '../../../base/index.ts';
import type { NetworkId, Node, NodeId } from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { NetworksChange } from '../../../rpc/index.ts';
import { storeError, type View } from '../../../store/index.ts';
import type { Session } from '../sessions/session.ts';

/** How long a node may be silent while it owes an acknowledgment. This allows for a daemon restart, even on a busy host. */
const ACK_TIMEOUT_MS = 10_000;
/** The longest wait for a node that keeps making progress. It ends before the drain round that is waiting for the result. */
const MAX_WAIT_MS = 28_000;

/** A session that receives the endpoint records of a network. */
export type NetworkSubscriber = Pick<Session, 'nodeId' | 'hasConfirmed' | 'sentIndex' | 'silentSince'>;

export interface AckTrackerOptions {
  readonly nodeId: NodeId;
  readonly view: View;
  readonly clock: Clock;
  /** Returns the process uptime. It excludes stalls, during which acknowledgments cannot be read. */
  readonly uptimeNow: () => Instant;
  /** Extends the timeout while managers are behind. */
  readonly load?: { readonly extraTimeoutMs: number };
  readonly log: ManagerLog;
  readonly subscribers: (network: NetworkId) => Iterable<NetworkSubscriber>;
  /** Returns the node's open session with this manager. */
  readonly sessionOf: (nodeId: NodeId) => NetworkSubscriber | undefined;
}

interface Waiter {
  readonly change: NetworksChange;
  /** The uptime at which the wait began. */
  readonly startedAt: Instant;
  /** The time on the clock at which the wait ends, whatever the nodes do. */
  readonly latestEnd: Instant;
  /** The nodes that have not acknowledged yet. Undefined until this manager has applied the change itself. */
  missing: Set<NodeId> | undefined;
  readonly resolve: (index: number) => void;
  readonly reject: (reason: RucheError) => void;
  cancelTimer: Cancel;
}

/**
 * Tracks whether this manager's nodes have applied a network change to their kernels. Nodes are counted only while a
 * caller is waiting, and only if they receive the change.
 *
 * A node times out for its own silence only. The time that this manager takes to apply and send the change does not count,
 * and neither does the time in which the node acknowledges earlier updates. Such a node works, and it still sends traffic to
 * the endpoint. A node that times out is not waited for again until it has acknowledged everything that it was sent.
 */
export class AckTracker {
  readonly #options: AckTrackerOptions;
  readonly #waiters = new Set<Waiter>();
  /** The inverse of the waiters' `missing` sets, so that an acknowledgment visits only the waiters that need it. */
  readonly #waitersByNode = new Map<NodeId, Set<Waiter>>();
  /** The nodes that the store assigns to this manager although they have no session, and the uptime since which that is so. */
  readonly #disconnected = new Map<NodeId, Instant>();
  readonly #timedOut = new Set<NodeId>();

  constructor(options: AckTrackerOptions) {
    this.#options = options;
  }

  /**
   * Resolves with the store index once all of this manager's nodes have acknowledged the change or timed out.
   *
   * @throws {RucheError} `no-leader` if this manager does not apply the change in time, or stops.
   */
  waitForAll(change: NetworksChange): Promise<number> {
    const { clock, uptimeNow } = this.#options;
    return new Promise((resolve, reject) => {
      const waiter: Waiter = {
        change,
        startedAt: uptimeNow(),
        latestEnd: clock.now() + MAX_WAIT_MS,
        missing: undefined,
        resolve,
        reject,
        cancelTimer: clock.after(ACK_TIMEOUT_MS, () => this.#checkDeadlines(waiter)),
      };
      this.#waiters.add(waiter);
      this.#findMissingIfApplied(waiter);
    });
  }

  /** Must be called after all changes of a commit have been processed. */
  onCommit(): void {
    for (const waiter of this.#waiters) this.#findMissingIfApplied(waiter);
  }

  onApplied(session: NetworkSubscriber): void {
    const { nodeId } = session;
    if (session.hasConfirmed(session.sentIndex)) this.#timedOut.delete(nodeId);
    for (const waiter of this.#waitersByNode.get(nodeId) ?? [])
      if (session.hasConfirmed(waiter.change.index)) this.#stopWaiting(waiter, nodeId);
  }

  onSessionOpened(nodeId: NodeId): void {
    this.#disconnected.delete(nodeId);
    this.#timedOut.delete(nodeId);
  }

  onSessionClosed(nodeId: NodeId): void {
    this.onNodeChanged(nodeId, this.#options.view.get('node', nodeId));
  }

  /**
   * Decides whether this manager waits for a node that has no session with it. That depends only on the stored session
   * owner. If a session ends before it is recorded, the node may already have moved on, and no later change would say so.
   */
  onNodeChanged(nodeId: NodeId, node: Node | undefined): void {
    const { nodeId: self, sessionOf, uptimeNow } = this.#options;
    if (sessionOf(nodeId) !== undefined) return;
    if (node?.Internal.SessionOwner === self) {
      if (!this.#disconnected.has(nodeId)) this.#disconnected.set(nodeId, uptimeNow());
      return;
    }
    this.#disconnected.delete(nodeId);
    this.#timedOut.delete(nodeId);
    this.#stopAllWaiting(nodeId);
  }

  clear(): void {
    for (const waiter of this.#waiters) {
      waiter.cancelTimer();
      waiter.reject(storeError('no-leader'));
    }
    this.#waiters.clear();
    this.#waitersByNode.clear();
    this.#disconnected.clear();
    this.#timedOut.clear();
  }

  #findMissingIfApplied(waiter: Waiter): void {
    if (waiter.missing !== undefined || this.#options.view.index < waiter.change.index) return;
    waiter.missing = this.#findMissing(waiter.change);
    for (const nodeId of waiter.missing) {
      const waiters = this.#waitersByNode.get(nodeId) ?? new Set();
      this.#waitersByNode.set(nodeId, waiters.add(waiter));
    }
    this.#resolveIfComplete(waiter);
  }

  /** Returns the nodes on the changed networks that have not acknowledged, including disconnected ones. */
  #findMissing({ index, networks }: NetworksChange): Set<NodeId> {
    const { view, subscribers } = this.#options;
    const isAttached = (id: NodeId) =>
      view.get('node', id)?.Internal.Attachments?.some(({ Network }) => networks.includes(Network)) === true;
    const missing = new Set([...this.#disconnected.keys()].filter(isAttached));
    for (const network of networks)
      for (const session of subscribers(network)) if (!session.hasConfirmed(index)) missing.add(session.nodeId);
    for (const nodeId of this.#timedOut) missing.delete(nodeId);
    return missing;
  }

  #stopAllWaiting(nodeId: NodeId): void {
    for (const waiter of this.#waitersByNode.get(nodeId) ?? []) this.#stopWaiting(waiter, nodeId);
  }

  #stopWaiting(waiter: Waiter, nodeId: NodeId): void {
    const waiters = this.#waitersByNode.get(nodeId);
    waiters?.delete(waiter);
    if (waiters?.size === 0) this.#waitersByNode.delete(nodeId);
    waiter.missing?.delete(nodeId);
    this.#resolveIfComplete(waiter);
  }

  #resolveIfComplete(waiter: Waiter): void {
    if (waiter.missing?.size !== 0 || !this.#waiters.delete(waiter)) return;
    waiter.cancelTimer();
    waiter.resolve(this.#options.view.index);
  }

  /** Gives up on the nodes whose time is over, and schedules the next check if others remain. */
  #checkDeadlines(waiter: Waiter): void {
    const { clock } = this.#options;
    const { missing } = waiter;
    if (missing === undefined) {
      // This manager has not applied the change yet, so it is lagging behind the leader.
      this.#waiters.delete(waiter);
      waiter.reject(storeError('no-leader'));
      return;
    }
    let nextCheckMs = waiter.latestEnd - clock.now();
    const silent: NodeId[] = [];
    for (const nodeId of missing) {
      const remainingMs = this.#remainingMs(waiter, nodeId);
      if (remainingMs <= 0) silent.push(nodeId);
      else nextCheckMs = Math.min(nextCheckMs, remainingMs);
    }
    this.#giveUpOn(silent, 'the nodes are silent');
    if (nextCheckMs <= 0) this.#giveUpOn([...missing], 'the nodes are too far behind');
    else if (missing.size > 0)
      waiter.cancelTimer = clock.after(Math.ceil(nextCheckMs), () => this.#checkDeadlines(waiter));
  }

  /** Returns how much longer the waiter lets the node be silent. */
  #remainingMs({ startedAt }: Waiter, nodeId: NodeId): number {
    const { sessionOf, uptimeNow, load } = this.#options;
    const silentSince = sessionOf(nodeId)?.silentSince ?? this.#disconnected.get(nodeId);
    // The node has acknowledged everything, and the change is still waiting for a broadcast.
    if (silentSince === undefined) return ACK_TIMEOUT_MS;
    return Math.max(startedAt, silentSince) + ACK_TIMEOUT_MS + (load?.extraTimeoutMs ?? 0) - uptimeNow();
  }

  #giveUpOn(nodes: readonly NodeId[], reason: string): void {
    if (nodes.length === 0) return;
    this.#options.log.warn({ nodes, reason }, 'timed out waiting for nodes to acknowledge a network change');
    for (const nodeId of nodes) {
      this.#timedOut.add(nodeId);
      this.#stopAllWaiting(nodeId);
    }
  }
}
