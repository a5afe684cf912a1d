import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import type { NetworkId, Node, NodeId } from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { NetworksChange } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';
import type { UnresponsiveManagers } from '../liveness/unresponsive-managers.ts';

/** A round ends after this time even if responses are missing. Each manager times out its own nodes earlier. */
const ROUND_TIMEOUT_MS = 12_000;
/** However often its timeout restarts, a round ends after this time. The agents' `DRAIN_TIMEOUT_MS` must be longer. */
const MAX_ROUND_MS = 30_000;
/** The delay before retrying a query to an unreachable manager. */
const RETRY_MS = 250;

/** Resolves with that manager's store index once all of its nodes have acknowledged the change or timed out. */
export type QueryManager = (manager: NodeId, change: NetworksChange, signal: AbortSignal) => Promise<number>;

export interface DrainRoundOptions {
  readonly view: View;
  readonly clock: Clock;
  readonly log: ManagerLog;
  readonly change: NetworksChange;
  readonly query: QueryManager;
  /** Managers that are not waited for. The round updates this set. */
  readonly unresponsive: UnresponsiveManagers;
  /** Called with the nodes without a manager that did not find one before the round timed out. */
  readonly onNodesTimedOut: (nodes: readonly NodeId[]) => void;
  /** Called once, when all nodes have applied the change or the round has timed out. */
  readonly onComplete: () => void;
}

/** One round of queries that determines whether all nodes have applied a network change. */
export class DrainRound {
  readonly #options: DrainRoundOptions;
  readonly #networks: ReadonlySet<NetworkId>;
  readonly #controller = new AbortController();
  /** The managers that must still respond, each with the ID of its latest query. */
  readonly #pendingManagers = new Map<NodeId, number>();
  /** Pending managers that have gained nodes since their latest query was sent. */
  readonly #outdatedManagers = new Set<NodeId>();
  /** Nodes that must still reconnect to a manager. */
  readonly #pendingNodes = new Set<NodeId>();
  readonly #latestEnd: Instant;
  #cancelTimer: Cancel;
  #queryCount = 0;
  /**
   * The highest store index that a manager has reported. This manager must catch up to it, because the responder may
   * have seen nodes move to other managers.
   */
  #requiredIndex: number;

  constructor(options: DrainRoundOptions) {
    this.#options = options;
    this.#networks = new Set(options.change.networks);
    this.#requiredIndex = options.change.index;
    this.#latestEnd = options.clock.now() + MAX_ROUND_MS;
    this.#cancelTimer = options.clock.after(ROUND_TIMEOUT_MS, () => this.#onTimeout());
  }

  /** Returns whether the node is attached to one of the changed networks. */
  affects({ Internal: { Attachments = [] } }: Node): boolean {
    return Attachments.some(({ Network }) => this.#networks.has(Network));
  }

  /**
   * Restarts the timeout, because a node has lost its manager or found a new one. The timeout is meant for nodes that do
   * not respond, but a node cannot respond to a change that no manager was able to send it.
   */
  restartTimeout(): void {
    const { clock } = this.#options;
    const remainingMs = Math.max(0, this.#latestEnd - clock.now());
    this.#cancelTimer();
    this.#cancelTimer = clock.after(Math.min(ROUND_TIMEOUT_MS, remainingMs), () => this.#onTimeout());
  }

  waitForNode(nodeId: NodeId): void {
    this.#pendingNodes.add(nodeId);
  }

  stopWaitingForNode(nodeId: NodeId): void {
    this.#pendingNodes.delete(nodeId);
  }

  stopWaitingForManager(manager: NodeId): void {
    this.#pendingManagers.delete(manager);
    this.#outdatedManagers.delete(manager);
  }

  /**
   * Queries a manager that has gained a node. If a query is in progress, one more is sent after it, because thousands of
   * nodes may move at the same time.
   */
  queryAgain(manager: NodeId): void {
    if (this.#pendingManagers.has(manager)) this.#outdatedManagers.add(manager);
    else this.query(manager);
  }

  /** Queries a manager. This supersedes any earlier query to the same manager. */
  query(manager: NodeId): void {
    const { query, change, clock, unresponsive } = this.#options;
    const { signal } = this.#controller;
    if (signal.aborted) return;
    this.#outdatedManagers.delete(manager);
    this.#queryCount += 1;
    const queryId = this.#queryCount;
    if (!unresponsive.has(manager)) this.#pendingManagers.set(manager, queryId);
    query(manager, change, signal).then(
      (index) => {
        unresponsive.delete(manager);
        if (this.#pendingManagers.get(manager) === queryId) this.#pendingManagers.delete(manager);
        this.#requiredIndex = Math.max(this.#requiredIndex, index);
        if (this.#outdatedManagers.has(manager)) this.query(manager);
        this.finishIfComplete();
      },
      () => {
        const isNewest = this.#pendingManagers.get(manager) === queryId;
        // The peer connection and Raft layers report why a manager is unreachable, so the error is ignored here.
        if (isNewest && !signal.aborted) clock.after(RETRY_MS, () => this.#retry(manager, queryId));
      },
    );
  }

  finishIfComplete(): void {
    const isComplete =
      this.#pendingManagers.size === 0 &&
      this.#pendingNodes.size === 0 &&
      this.#options.view.index >= this.#requiredIndex;
    if (isComplete && !this.#controller.signal.aborted) this.#finish();
  }

  /** Ends the round without calling `onComplete`. */
  cancel(): void {
    this.#cancelTimer();
    this.#controller.abort();
  }

  #retry(manager: NodeId, queryId: number): void {
    if (this.#pendingManagers.get(manager) === queryId) this.query(manager);
  }

  #onTimeout(): void {
    const [managers, nodes] = [[...this.#pendingManagers.keys()], [...this.#pendingNodes]];
    this.#options.log.warn(
      { managers, nodes },
      'endpoint drain timed out; stopping tasks before all nodes have acknowledged',
    );
    for (const manager of managers) this.#options.unresponsive.add(manager);
    this.#options.onNodesTimedOut(nodes);
    this.#finish();
  }

  #finish(): void {
    this.cancel();
    this.#options.onComplete();
  }
}
