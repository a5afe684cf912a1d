import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';

/** A node is marked down after this many heartbeat periods without a message, as in Docker Swarm. */
export const TIMEOUT_PERIODS = 3;

export interface HeartbeatDeadlinesOptions {
  readonly clock: Clock;
  /** Returns the process uptime. It excludes suspensions, during which heartbeats cannot be read. */
  readonly uptimeNow: () => Instant;
  /**
   * Called when a node's deadline expires. `missingNodes` counts the nodes, including this one, whose deadlines have
   * expired or will expire within one heartbeat period.
   */
  readonly onExpired: (nodeId: NodeId, missingNodes: number) => void;
  readonly periodMs: () => number;
}

/**
 * Tracks the time by which each node must send a heartbeat.
 *
 * Deadlines are kept in insertion order. Nearly all nodes have the same timeout, so expired deadlines are at the front
 * and a check visits only those. A deadline with a shorter timeout than earlier entries does not fire until they expire
 * or are renewed.
 */
export class HeartbeatDeadlines {
  readonly #options: HeartbeatDeadlinesOptions;
  readonly #deadlines = new Map<NodeId, Instant>();
  #cancelTimer: Cancel | undefined;

  constructor(options: HeartbeatDeadlinesOptions) {
    this.#options = options;
  }

  has(nodeId: NodeId): boolean {
    return this.#deadlines.has(nodeId);
  }

  /** Sets a node's deadline, replacing any previous one. */
  set(nodeId: NodeId, timeoutMs: number): void {
    this.#deadlines.delete(nodeId);
    this.#deadlines.set(nodeId, this.#options.uptimeNow() + timeoutMs);
    if (this.#cancelTimer === undefined) this.#scheduleTimer();
  }

  delete(nodeId: NodeId): void {
    this.#deadlines.delete(nodeId);
  }

  clear(): void {
    this.#deadlines.clear();
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #expire(): void {
    const now = this.#options.uptimeNow();
    const missingNodes = this.#countUntil(now + this.#options.periodMs());
    for (const [nodeId, deadline] of this.#deadlines) {
      if (deadline > now) break;
      this.#deadlines.delete(nodeId);
      this.#options.onExpired(nodeId, missingNodes);
    }
    this.#scheduleTimer();
  }

  #countUntil(deadline: Instant): number {
    let count = 0;
    for (const other of this.#deadlines.values()) {
      if (other > deadline) break;
      count++;
    }
    return count;
  }

  #scheduleTimer(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    for (const deadline of this.#deadlines.values()) {
      const sleepMs = Math.max(1, deadline - this.#options.uptimeNow());
      this.#cancelTimer = this.#options.clock.after(sleepMs, () => this.#expire());
      return;
    }
  }
}
