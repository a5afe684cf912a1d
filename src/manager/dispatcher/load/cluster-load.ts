import { type Cancel, type Instant, withTimeout } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { type LoadReport, managerLoad } from '../../../rpc/index.ts';
import type { DispatcherOptions } from '../options.ts';

const POLL_INTERVAL_MS = 1_000;
/** A healthy manager responds within this time. */
const NORMAL_RESPONSE_MS = 500;
/** The last report of a failed manager counts for this long, because its nodes still use the timeouts that it gave them. */
const REPORT_LIFETIME_MS = 60_000;

/** A node waits for the manager that it leaves, and again for the next one. */
const EXTRA_TIMEOUT_PER_DELAY = 2;
const MAX_EXTRA_TIMEOUT_MS = 30_000;
/** The longest that an admission queue postpones the failure of a node, in milliseconds. */
const MAX_ADMISSION_GRACE_MS = 300_000;
/** A small cluster cannot have a long queue, although one node that keeps giving up can make it last. */
const ADMISSION_GRACE_PER_NODE_MS = 1_000;
/** From this extra timeout on, an agent whose connection ends has probably given up on a slow manager, and will try again. */
export const AGENTS_GIVE_UP_MS = 2_000;
/** Each of these steps in the extra timeout adds one to the divisor of the rollouts' parallelism. */
const SLOWDOWN_STEP_MS = 2_000;
/** Shorter overload, such as that after the loss of a manager, needs no action. */
const LASTING_OVERLOAD_MS = 120_000;

export type QueryLoad = (manager: NodeId, signal: AbortSignal) => Promise<LoadReport>;

export interface ClusterLoadOptions
  extends Pick<DispatcherOptions, 'nodeId' | 'view' | 'clock' | 'uptimeNow' | 'log' | 'managers'> {
  readonly ownReport: () => LoadReport;
  /** Absent if other managers cannot be contacted. */
  readonly queryLoad?: QueryLoad;
  /** Called for each report of another manager. */
  readonly onReport: (manager: NodeId, report: LoadReport) => void;
}

/**
 * Tracks how far the managers are behind. The slowest one decides, because a node that is silent here may be waiting for
 * any of them. Reports bypass Raft, which is slow just when they matter.
 */
export class ClusterLoad {
  readonly #options: ClusterLoadOptions;
  readonly #reports = new Map<NodeId, LoadReport & { readonly receivedAt: Instant }>();
  readonly #querying = new Set<NodeId>();
  /** The uptime of the first query since each manager's last response. */
  readonly #unansweredSince = new Map<NodeId, Instant>();
  readonly #stopped = new AbortController();
  #cancelPoll: Cancel = () => undefined;
  #slowedSince: Instant | undefined;

  constructor(options: ClusterLoadOptions) {
    this.#options = options;
  }

  start(): void {
    this.#cancelPoll = this.#options.clock.after(POLL_INTERVAL_MS, () => {
      this.#poll();
      this.start();
    });
  }

  stop(): void {
    this.#cancelPoll();
    this.#stopped.abort();
  }

  /** The whole milliseconds by which timeouts between nodes and managers are extended. It is zero while all managers keep up. */
  get extraTimeoutMs(): number {
    const delayMs = Math.max(...this.#allReports().map((report) => report.delayMs));
    return Math.min(MAX_EXTRA_TIMEOUT_MS, EXTRA_TIMEOUT_PER_DELAY * delayMs);
  }

  /**
   * How long a node may exceed its deadline, in milliseconds. While there is an admission queue, any node without a session
   * may be in it, or still before it in a TLS handshake, where its identity is unknown.
   */
  get graceMs(): number {
    const delayMs = this.#isAnyStalled() ? MAX_EXTRA_TIMEOUT_MS : this.extraTimeoutMs;
    const queueMs = this.#hasQueue() ? ADMISSION_GRACE_PER_NODE_MS * this.#options.view.count('node') : 0;
    return Math.min(MAX_ADMISSION_GRACE_MS, delayMs + queueMs);
  }

  /** The whole number by which the parallelism of rolling updates is divided. */
  get rolloutSlowdown(): number {
    const behindMs = this.#hasQueue() ? MAX_EXTRA_TIMEOUT_MS : this.extraTimeoutMs;
    return 1 + Math.floor(behindMs / SLOWDOWN_STEP_MS);
  }

  /** The manager that is furthest behind, once rollouts have been slowed for two minutes without a break. */
  get overloadedManager(): NodeId | undefined {
    const { uptimeNow } = this.#options;
    if (this.#slowedSince === undefined || uptimeNow() - this.#slowedSince < LASTING_OVERLOAD_MS) return undefined;
    const reports = [...this.#reportsByManager()];
    const [slowest] = reports.sort(([, a], [, b]) => b.delayMs - a.delayMs || b.deferredNodes - a.deferredNodes);
    return slowest?.[0];
  }

  /** The share of each manager's heap limit that is in use. */
  get heapPercents(): ReadonlyMap<NodeId, number> {
    return new Map(Array.from(this.#reportsByManager(), ([manager, { heapPercent = 0 }]) => [manager, heapPercent]));
  }

  #reportsByManager(): ReadonlyMap<NodeId, LoadReport> {
    const { nodeId: self, ownReport } = this.#options;
    return new Map<NodeId, LoadReport>(this.#reports).set(self, ownReport());
  }

  /** Whether a manager has recently stopped responding although Raft still reaches it. It is too busy to report its delay. */
  #isAnyStalled(): boolean {
    const { view, uptimeNow } = this.#options;
    return [...this.#unansweredSince].some(([manager, since]) => {
      const silentMs = uptimeNow() - since;
      const isReachable = view.get('node', manager)?.ManagerStatus?.Reachability === 'reachable';
      return isReachable && silentMs > NORMAL_RESPONSE_MS && silentMs < MAX_EXTRA_TIMEOUT_MS;
    });
  }

  #hasQueue(): boolean {
    return this.#allReports().some(({ deferredNodes }) => deferredNodes > 0);
  }

  #allReports(): readonly LoadReport[] {
    return [this.#options.ownReport(), ...this.#reports.values()];
  }

  #poll(): void {
    const { nodeId: self, managers, uptimeNow, log } = this.#options;
    const others = managers().flatMap(({ nodeId }) => (nodeId === self ? [] : nodeId));
    for (const [manager, { receivedAt }] of this.#reports)
      if (!others.includes(manager) || uptimeNow() - receivedAt > REPORT_LIFETIME_MS) this.#reports.delete(manager);
    for (const manager of this.#unansweredSince.keys())
      if (!others.includes(manager)) this.#unansweredSince.delete(manager);
    const isSlowed = this.rolloutSlowdown > 1;
    const wasSlowed = this.#slowedSince !== undefined;
    if (isSlowed && !wasSlowed) log.warn({}, 'managers are overloaded; slowing rollouts and failure detection');
    if (!isSlowed && wasSlowed) log.info({}, 'managers are no longer overloaded');
    this.#slowedSince = isSlowed ? (this.#slowedSince ?? uptimeNow()) : undefined;
    for (const manager of others) if (!this.#querying.has(manager)) void this.#query(manager);
  }

  async #query(manager: NodeId): Promise<void> {
    const { queryLoad, clock, uptimeNow, onReport } = this.#options;
    if (queryLoad === undefined) return;
    this.#querying.add(manager);
    if (!this.#unansweredSince.has(manager)) this.#unansweredSince.set(manager, uptimeNow());
    const limit = { what: managerLoad.name, timeoutMs: managerLoad.timeoutMs, signal: this.#stopped.signal };
    const [result] = await Promise.allSettled([withTimeout(clock, limit, (signal) => queryLoad(manager, signal))]);
    this.#querying.delete(manager);
    // The peer connection and Raft layers report why a manager is unreachable.
    if (result.status === 'rejected') return;
    this.#unansweredSince.delete(manager);
    this.#reports.set(manager, { ...result.value, receivedAt: uptimeNow() });
    onReport(manager, result.value);
  }
}
