import type { Cancel, Clock, Instant } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';

/** Heartbeats that may be missed: a node is down after three periods without word of it, as in Swarm. */
export const PERIODS = 3;

export interface DeadlinesOptions {
  readonly clock: Clock;
  /** Time in which this process ran: what nodes said while it stood still is read only after it goes on. */
  readonly awakeNow: () => Instant;
  /** `together`: how many nodes are silent as long, or were before the next heartbeat, this one included. */
  readonly onPassed: (nodeId: NodeId, together: number) => void;
  readonly periodMs: () => number;
}

/**
 * By when nodes must be heard of. In order of being set, for nearly all have the same patience: whoever is late stands in front, and a look
 * costs what it finds. (One with less patience than those before it waits for them; one whose patience became shorter gets it the next time.)
 */
export class Deadlines {
  readonly #options: DeadlinesOptions;
  readonly #deadlines = new Map<NodeId, Instant>();
  #alarm: Cancel | undefined;

  constructor(options: DeadlinesOptions) {
    this.#options = options;
  }

  has(nodeId: NodeId): boolean {
    return this.#deadlines.has(nodeId);
  }

  /** In place of the one that the node had. */
  set(nodeId: NodeId, patienceMs: number): void {
    this.#deadlines.delete(nodeId);
    this.#deadlines.set(nodeId, this.#options.awakeNow() + patienceMs);
    if (this.#alarm === undefined) this.#sleep();
  }

  delete(nodeId: NodeId): void {
    this.#deadlines.delete(nodeId);
  }

  clear(): void {
    this.#deadlines.clear();
    this.#alarm?.();
    this.#alarm = undefined;
  }

  #look(): void {
    const now = this.#options.awakeNow();
    const together = this.#countUntil(now + this.#options.periodMs());
    for (const [nodeId, deadline] of this.#deadlines) {
      if (deadline > now) break;
      this.#deadlines.delete(nodeId);
      this.#options.onPassed(nodeId, together);
    }
    this.#sleep();
  }

  #countUntil(deadline: Instant): number {
    let count = 0;
    for (const other of this.#deadlines.values()) {
      if (other > deadline) break;
      count++;
    }
    return count;
  }

  #sleep(): void {
    this.#alarm?.();
    this.#alarm = undefined;
    for (const deadline of this.#deadlines.values()) {
      const sleepMs = Math.max(1, deadline - this.#options.awakeNow());
      this.#alarm = this.#options.clock.after(sleepMs, () => this.#look());
      return;
    }
  }
}
