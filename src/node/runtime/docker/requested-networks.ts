import type { Cancel, Clock } from '../../../base/index.ts';
import type { NetworkId } from '../../../model/index.ts';

/** Twice as long as an engine is waited for, ms: a container that is not made by then never will be. One that is keeps its networks itself. */
const KEPT_MS = 60_000;

/** The networks that somebody has lately asked for, for a container by hand that the engine may not have made yet. */
export class AskedNetworks {
  readonly #clock: Clock;
  readonly #onOver: () => void;
  readonly #cancels = new Map<NetworkId, Cancel>();

  /** `onOver`: one of them is no longer. */
  constructor(clock: Clock, onOver: () => void) {
    this.#clock = clock;
    this.#onOver = onOver;
  }

  /** Its time begins anew. */
  add(id: NetworkId): void {
    this.#cancels.get(id)?.();
    const end = () => {
      this.#cancels.delete(id);
      this.#onOver();
    };
    this.#cancels.set(id, this.#clock.after(KEPT_MS, end));
  }

  has(id: NetworkId): boolean {
    return this.#cancels.has(id);
  }

  /** Without a word. */
  clear(): void {
    for (const cancel of this.#cancels.values()) cancel();
    this.#cancels.clear();
  }
}
