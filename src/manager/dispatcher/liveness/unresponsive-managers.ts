import type { Cancel, Clock } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';

/** Between two questions to a silent manager, ms. */
const PROBE_MS = 2_000;

export interface SilentManagersOptions {
  readonly clock: Clock;
  readonly isManager: (nodeId: NodeId) => boolean;
  /** Resolves when that manager has answered. */
  readonly probe: (manager: NodeId, signal: AbortSignal) => Promise<unknown>;
}

/**
 * Managers that did not answer in time, and that no stop waits for. Each is asked until it answers or is no manager any more: were that left to the
 * next stop, that one would go ahead without the nodes of a manager that has long been back.
 */
export class SilentManagers {
  readonly #options: SilentManagersOptions;
  /** What ends the questions to each. */
  readonly #silent = new Map<NodeId, Cancel>();

  constructor(options: SilentManagersOptions) {
    this.#options = options;
  }

  has(manager: NodeId): boolean {
    return this.#silent.has(manager);
  }

  add(manager: NodeId): void {
    if (!this.#silent.has(manager)) this.#probe(manager);
  }

  /** It has answered. */
  delete(manager: NodeId): void {
    this.#silent.get(manager)?.();
    this.#silent.delete(manager);
  }

  clear(): void {
    for (const manager of this.#silent.keys()) this.delete(manager);
  }

  #probe(manager: NodeId): void {
    const { clock, isManager, probe } = this.#options;
    const question = new AbortController();
    const cancelNext = clock.after(PROBE_MS, () => {
      this.delete(manager);
      if (isManager(manager)) this.#probe(manager);
    });
    this.#silent.set(manager, () => {
      cancelNext();
      question.abort();
    });
    probe(manager, question.signal).then(
      () => this.delete(manager),
      // Why it is not reached its peers and the log tell; here it only counts that it did not answer.
      () => undefined,
    );
  }
}
