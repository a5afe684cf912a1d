import type { Instant } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';

/** The minimum time between two probes of a manager, however many drain rounds are waiting for it. */
const PROBE_INTERVAL_MS = 2_000;

export interface ManagerContactOptions {
  readonly uptimeNow: () => Instant;
  /** Resolves when the manager has responded. */
  readonly probe: (manager: NodeId, signal: AbortSignal) => Promise<unknown>;
}

/** Distinguishes a manager that is still waiting for its nodes from one that has failed. Neither responds to a drain query. */
export class ManagerContact {
  readonly #options: ManagerContactOptions;
  readonly #probedAt = new Map<NodeId, Instant>();
  readonly #respondedAt = new Map<NodeId, Instant>();
  #controller = new AbortController();

  constructor(options: ManagerContactOptions) {
    this.#options = options;
  }

  /** Returns the uptime at which the manager last responded to a probe, or minus infinity if it never has. */
  respondedAt(manager: NodeId): Instant {
    return this.#respondedAt.get(manager) ?? Number.NEGATIVE_INFINITY;
  }

  /** Probes a manager, unless it was probed a moment ago. */
  probe(manager: NodeId): void {
    const { uptimeNow, probe } = this.#options;
    const probedAt = this.#probedAt.get(manager);
    if (probedAt !== undefined && uptimeNow() - probedAt < PROBE_INTERVAL_MS) return;
    this.#probedAt.set(manager, uptimeNow());
    probe(manager, this.#controller.signal).then(
      () => this.#respondedAt.set(manager, uptimeNow()),
      // The peer connection and Raft layers report why a manager is unreachable, so the error is ignored here.
      () => undefined,
    );
  }

  clear(): void {
    this.#controller.abort();
    this.#controller = new AbortController();
    this.#probedAt.clear();
    this.#respondedAt.clear();
  }
}
