import type { Cancel, Clock } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';

/** The interval between probes of an unresponsive manager. */
const PROBE_INTERVAL_MS = 2_000;

export interface UnresponsiveManagersOptions {
  readonly clock: Clock;
  readonly isManager: (nodeId: NodeId) => boolean;
  /** Resolves when the manager has responded. */
  readonly probe: (manager: NodeId, signal: AbortSignal) => Promise<unknown>;
}

/**
 * Tracks the managers that did not respond in time, which endpoint drains do not wait for. Each is probed until it
 * responds or is no longer a manager. Without probing, the next drain would skip the nodes of a manager that recovered
 * long ago.
 */
export class UnresponsiveManagers {
  readonly #options: UnresponsiveManagersOptions;
  /** Maps each unresponsive manager to a function that cancels its probing. */
  readonly #probes = new Map<NodeId, Cancel>();

  constructor(options: UnresponsiveManagersOptions) {
    this.#options = options;
  }

  has(manager: NodeId): boolean {
    return this.#probes.has(manager);
  }

  add(manager: NodeId): void {
    if (!this.#probes.has(manager)) this.#probe(manager);
  }

  /** Marks a manager as responsive and stops probing it. */
  delete(manager: NodeId): void {
    this.#probes.get(manager)?.();
    this.#probes.delete(manager);
  }

  clear(): void {
    for (const manager of this.#probes.keys()) this.delete(manager);
  }

  #probe(manager: NodeId): void {
    const { clock, isManager, probe } = this.#options;
    const controller = new AbortController();
    const cancelNext = clock.after(PROBE_INTERVAL_MS, () => {
      this.delete(manager);
      if (isManager(manager)) this.#probe(manager);
    });
    this.#probes.set(manager, () => {
      cancelNext();
      controller.abort();
    });
    probe(manager, controller.signal).then(
      () => this.delete(manager),
      // The peer connection and Raft layers report why a manager is unreachable, so the error is ignored here.
      () => undefined,
    );
  }
}
