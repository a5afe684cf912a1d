import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';

/** A node is marked down after this many heartbeat periods without a message, as in Docker Swarm. */
export const TIMEOUT_PERIODS = 3;

/** The interval at which a deadline that has passed is checked against the grace time, which may shrink. */
const GRACE_CHECK_MS = 500;

export interface HeartbeatDeadlinesOptions {
  readonly clock: Clock;
  /** Returns the process uptime. It excludes suspensions, during which heartbeats cannot be read. */
  readonly uptimeNow: () => Instant;
  /**
   * Called when a node's deadline expires. `missingNodes` counts the nodes, including this one, whose deadlines have
   * expired or will expire within one of their own heartbeat periods.
   */
  readonly onExpired: (nodeId: NodeId, missingNodes: number) => void;
  /** Returns how long a node may currently exceed its deadline, in milliseconds. The default is zero. */
  readonly graceMs?: () => number;
}

interface Deadline {
  readonly at: Instant;
  /** The node's heartbeat period. With the longer period of other nodes, a healthy node would count as missing. */
  readonly periodMs: number;
}

/**
 * Tracks the time by which each node must send a heartbeat.
 *
 * One timer runs for the earliest deadline. A heartbeat only postpones a deadline, so it leaves the timer alone, and the
 * deadlines of healthy nodes are scanned about once per timeout.
 */
export class HeartbeatDeadlines {
  readonly #options: HeartbeatDeadlinesOptions;
  readonly #deadlines = new Map<NodeId, Deadline>();
  #timer: { readonly at: Instant; readonly cancel: Cancel } | undefined;

  constructor(options: HeartbeatDeadlinesOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#deadlines.size;
  }

  has(nodeId: NodeId): boolean {
    return this.#deadlines.has(nodeId);
  }

  /** Sets the deadline of a node whose heartbeat period is `periodMs`, replacing any previous one. */
  set(nodeId: NodeId, timeoutMs: number, periodMs: number): void {
    const at = this.#options.uptimeNow() + timeoutMs;
    this.#deadlines.set(nodeId, { at, periodMs });
    this.#wakeBy(at);
  }

  delete(nodeId: NodeId): void {
    this.#deadlines.delete(nodeId);
  }

  clear(): void {
    this.#deadlines.clear();
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #expire(): void {
    const { uptimeNow, onExpired } = this.#options;
    this.#timer = undefined;
    const now = uptimeNow();
    const graceMs = this.#options.graceMs?.() ?? 0;
    const missingNodes = this.#countMissing(now);
    let earliest = Number.POSITIVE_INFINITY;
    for (const [nodeId, { at: deadline }] of this.#deadlines) {
      if (deadline > now) earliest = Math.min(earliest, deadline);
      else if (deadline + graceMs > now) earliest = Math.min(earliest, now + GRACE_CHECK_MS);
      else {
        this.#deadlines.delete(nodeId);
        onExpired(nodeId, missingNodes);
      }
    }
    this.#wakeBy(earliest);
  }

  #countMissing(now: Instant): number {
    let count = 0;
    for (const { at, periodMs } of this.#deadlines.values()) if (at <= now + periodMs) count++;
    return count;
  }

  #wakeBy(at: Instant): void {
    if (at >= (this.#timer?.at ?? Number.POSITIVE_INFINITY)) return;
    const { clock, uptimeNow } = this.#options;
    this.#timer?.cancel();
    this.#timer = { at, cancel: clock.after(Math.max(1, at - uptimeNow()), () => this.#expire()) };
  }
}
