import type { Instant } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';

/** Sessions that a node may open within the period of its last one, as in Swarm. */
const MAX_ATTEMPTS = 3;
const PERIOD_MS = 8_000;

interface Attempts {
  count: number;
  openedAt: Instant;
}

/** How often nodes open sessions: one that can't keep any must not fill the log with its comings. */
export class Registrations {
  readonly #storeNow: () => Instant;
  readonly #attempts = new Map<NodeId, Attempts>();

  constructor(storeNow: () => Instant) {
    this.#storeNow = storeNow;
  }

  /** Counts a try; false when it is one too many. After a period without an opened session all is forgotten. */
  mayOpen(nodeId: NodeId): boolean {
    const now = this.#storeNow();
    const known = this.#attempts.get(nodeId);
    if (known === undefined || now - known.openedAt > PERIOD_MS) {
      this.#attempts.set(nodeId, { count: 1, openedAt: now });
      return true;
    }
    known.count++;
    if (known.count > MAX_ATTEMPTS) return false;
    known.openedAt = now;
    return true;
  }

  forget(nodeId: NodeId): void {
    this.#attempts.delete(nodeId);
  }

  clear(): void {
    this.#attempts.clear();
  }
}
