import type { Cancel, Clock, RucheError } from '../../../base/index.ts';
import type { NetworkId, Node, NodeId } from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { NetworksChange } from '../../../rpc/index.ts';
import { storeError, type View } from '../../../store/index.ts';
import type { Session } from '../sessions/session.ts';

/** How long to wait for a live node to acknowledge a change. This allows for a daemon restart, even on a busy host. */
const ACK_TIMEOUT_MS = 10_000;

/** A session that receives the endpoint records of a network. */
export type NetworkSubscriber = Pick<Session, 'nodeId' | 'hasConfirmed' | 'sentIndex'>;

export interface AckTrackerOptions {
  readonly nodeId: NodeId;
  readonly view: View;
  readonly clock: Clock;
  readonly log: ManagerLog;
  readonly subscribers: (network: NetworkId) => Iterable<NetworkSubscriber>;
}

interface Waiter {
  readonly change: NetworksChange;
  /** The nodes that have not acknowledged yet. Undefined until this manager has applied the change itself. */
  missing: Set<NodeId> | undefined;
  readonly resolve: (index: number) => void;
  readonly reject: (reason: RucheError) => void;
  readonly cancelTimer: Cancel;
}

/**
 * Tracks whether this manager's nodes have applied a network change to their kernels. Nodes are counted only while a
 * caller is waiting, and only if they were sent the change. A node that times out is not waited for again until it has
 * acknowledged everything that it was sent.
 */
export class AckTracker {
  readonly #options: AckTrackerOptions;
  readonly #waiters = new Set<Waiter>();
  /** Nodes whose last session was with this manager, until the store shows a different session owner. */
  readonly #disconnected = new Set<NodeId>();
  readonly #timedOut = new Set<NodeId>();

  constructor(options: AckTrackerOptions) {
    this.#options = options;
  }

  /** Resolves with the store index once all of this manager's nodes have acknowledged the change or timed out. */
  waitForAll(change: NetworksChange): Promise<number> {
    return new Promise((resolve, reject) => {
      const cancelTimer = this.#options.clock.after(ACK_TIMEOUT_MS, () => this.#onTimeout(waiter));
      const waiter: Waiter = { change, missing: undefined, resolve, reject, cancelTimer };
      this.#waiters.add(waiter);
      this.#check(waiter);
    });
  }

  /** Must be called after all changes of a commit have been processed. */
  onCommit(): void {
    for (const waiter of this.#waiters) this.#check(waiter);
  }

  onApplied(session: NetworkSubscriber): void {
    const { nodeId } = session;
    if (session.hasConfirmed(session.sentIndex)) this.#timedOut.delete(nodeId);
    for (const waiter of this.#waiters)
      if (session.hasConfirmed(waiter.change.index)) this.#stopWaitingFor(waiter, nodeId);
  }

  onSessionOpened(nodeId: NodeId): void {
    this.#disconnected.delete(nodeId);
    this.#timedOut.delete(nodeId);
  }

  /** Records that a node's session has closed. The node's state is unknown until it opens another session. */
  onSessionClosed(nodeId: NodeId): void {
    this.#disconnected.add(nodeId);
  }

  /** Stops waiting for a disconnected node once this manager is no longer its session owner. */
  onNodeChanged(nodeId: NodeId, after: Node | undefined): void {
    if (after?.Internal.SessionOwner === this.#options.nodeId) return;
    if (!this.#disconnected.delete(nodeId)) return;
    for (const waiter of this.#waiters) this.#stopWaitingFor(waiter, nodeId);
  }

  clear(): void {
    for (const waiter of this.#waiters) {
      waiter.cancelTimer();
      waiter.reject(storeError('no-leader'));
    }
    this.#waiters.clear();
    this.#disconnected.clear();
    this.#timedOut.clear();
  }

  #check(waiter: Waiter): void {
    const { change, missing } = waiter;
    if (missing === undefined && this.#options.view.index >= change.index) waiter.missing = this.#findMissing(change);
    this.#resolveIfComplete(waiter);
  }

  /** Returns the nodes on the changed networks that have not acknowledged, including disconnected ones. */
  #findMissing({ index, networks }: NetworksChange): Set<NodeId> {
    const { view } = this.#options;
    const isAttached = (id: NodeId) =>
      view.get('node', id)?.Internal.Attachments?.some(({ Network }) => networks.includes(Network)) === true;
    const missing = new Set([...this.#disconnected].filter(isAttached));
    for (const network of networks)
      for (const session of this.#options.subscribers(network))
        if (!session.hasConfirmed(index)) missing.add(session.nodeId);
    return missing.difference(this.#timedOut);
  }

  #stopWaitingFor(waiter: Waiter, nodeId: NodeId): void {
    if (waiter.missing?.delete(nodeId) === true) this.#resolveIfComplete(waiter);
  }

  #resolveIfComplete(waiter: Waiter): void {
    if (waiter.missing?.size !== 0 || !this.#waiters.delete(waiter)) return;
    waiter.cancelTimer();
    waiter.resolve(this.#options.view.index);
  }

  #onTimeout(waiter: Waiter): void {
    this.#waiters.delete(waiter);
    if (waiter.missing === undefined) {
      // This manager has not applied the change yet, so it is lagging behind the leader.
      waiter.reject(storeError('no-leader'));
      return;
    }
    const nodes = [...waiter.missing];
    this.#options.log.warn({ nodes }, 'timed out waiting for nodes to acknowledge a network change');
    for (const nodeId of nodes) this.#timedOut.add(nodeId);
    waiter.resolve(this.#options.view.index);
  }
}
