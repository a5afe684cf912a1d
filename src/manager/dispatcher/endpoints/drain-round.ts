import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import { extraDrainMs, longestDrainMs } from '../../../control/index.ts';
import type { NetworkId, Node, NodeId } from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { NetworksChange } from '../../../rpc/index.ts';
import type { View } from '../../../store/index.ts';
import type { UnresponsiveManagers } from '../liveness/unresponsive-managers.ts';
import type { ManagerContact } from './manager-contact.ts';

/** A round times out once nothing that it waits for has shown a sign of life for this long. */
const ROUND_TIMEOUT_MS = 12_000;
/** The interval at which a round checks its timeout and probes the managers that have not responded. */
const CHECK_INTERVAL_MS = 4_000;
/** The delay before retrying a query to an unreachable manager. */
const RETRY_MS = 250;
/** The share of `extraDrainMs` that also extends `ROUND_TIMEOUT_MS`. With their long heartbeat period, nodes notice a failure late. */
const EXTRA_TIMEOUT_SHARE = 0.25;

/** Resolves with that manager's store index once all of its nodes have acknowledged the change or timed out. */
export type QueryManager = (manager: NodeId, change: NetworksChange, signal: AbortSignal) => Promise<number>;

export interface DrainRoundOptions {
  readonly view: View;
  readonly clock: Clock;
  /** Returns the process uptime. It excludes stalls, during which responses cannot be read. */
  readonly uptimeNow: () => Instant;
  /** Extends the timeout while managers are behind. */
  readonly load?: { readonly extraTimeoutMs: number };
  readonly log: ManagerLog;
  readonly change: NetworksChange;
  readonly query: QueryManager;
  /** Managers that are not waited for. The round updates this set. */
  readonly unresponsive: UnresponsiveManagers;
  readonly contact: ManagerContact;
  /** Returns the uptime at which any node that had lost its manager last found a new one. */
  readonly lastReconnectAt: () => Instant;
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
  /** Managers that have gained nodes since their latest query was sent. */
  readonly #outdatedManagers = new Set<NodeId>();
  /** Nodes that must still reconnect to a manager. */
  readonly #pendingNodes = new Set<NodeId>();
  /** However often its timeout restarts, the round ends at this time. */
  readonly #latestEnd: Instant;
  readonly #timeoutMs: number;
  /** The uptime at which the round or its timeout last started. */
  #restartedAt: Instant;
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
    this.#latestEnd = options.clock.now() + longestDrainMs(options.view);
    this.#timeoutMs = ROUND_TIMEOUT_MS + extraDrainMs(options.view) * EXTRA_TIMEOUT_SHARE;
    this.#restartedAt = options.uptimeNow();
    this.#cancelTimer = options.clock.after(CHECK_INTERVAL_MS, () => this.#checkTimeout());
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
    this.#restartedAt = this.#options.uptimeNow();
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

  /** Records that a manager has gained a node, so that `advance` queries it once more. */
  queryAgain(manager: NodeId): void {
    this.#outdatedManagers.add(manager);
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
        this.advance();
      },
      () => {
        const isNewest = this.#pendingManagers.get(manager) === queryId;
        // The peer connection and Raft layers report why a manager is unreachable, so the error is ignored here.
        if (isNewest && !signal.aborted) clock.after(RETRY_MS, () => this.#retry(manager, queryId));
      },
    );
  }

  /**
   * Repeats the outdated queries, and ends the round if nothing is missing. Thousands of nodes may move at the same time,
   * so a query is repeated only when all of them have a manager and the previous query has ended.
   */
  advance(): void {
    if (this.#pendingNodes.size > 0 || this.#controller.signal.aborted) return;
    for (const manager of this.#outdatedManagers) if (!this.#pendingManagers.has(manager)) this.query(manager);
    if (this.#pendingManagers.size === 0 && this.#options.view.index >= this.#requiredIndex) this.#finish();
  }

  /** Ends the round without calling `onComplete`. */
  cancel(): void {
    this.#cancelTimer();
    this.#controller.abort();
  }

  #retry(manager: NodeId, queryId: number): void {
    if (this.#pendingManagers.get(manager) === queryId) this.query(manager);
  }

  #checkTimeout(): void {
    const { clock, uptimeNow, contact, load } = this.#options;
    const timeoutMs = this.#lastSignOfLife() + this.#timeoutMs + (load?.extraTimeoutMs ?? 0) - uptimeNow();
    const remainingMs = Math.ceil(Math.min(timeoutMs, this.#latestEnd - clock.now()));
    if (remainingMs <= 0) {
      this.#onTimeout();
      return;
    }
    for (const manager of this.#pendingManagers.keys()) contact.probe(manager);
    this.#cancelTimer = clock.after(Math.min(CHECK_INTERVAL_MS, remainingMs), () => this.#checkTimeout());
  }

  /**
   * Returns the uptime from which the timeout runs. A manager that responds to probes times out its own nodes. While other
   * nodes keep reconnecting, a node without a manager is probably still waiting for its turn.
   */
  #lastSignOfLife(): Instant {
    const { contact, lastReconnectAt } = this.#options;
    const times = [...this.#pendingManagers.keys()].map((manager) => contact.respondedAt(manager));
    if (this.#pendingNodes.size > 0) times.push(lastReconnectAt());
    return Math.max(this.#restartedAt, ...times);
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
