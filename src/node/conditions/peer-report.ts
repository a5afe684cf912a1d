import type { Cancel, Clock } from '../../base/index.ts';
import { equalCanonical, type UnreachablePeers } from '../../model/index.ts';
import { CHECK_INTERVAL_MS } from './monitor.ts';

/**
 * Holds the unreachable peers that a node reports. The report changes only after two equal readings, so that the managers
 * have time to mark a dead peer down and a flapping link causes few Raft writes.
 */
export class PeerReport {
  readonly #clock: Clock;
  readonly #read: () => UnreachablePeers | undefined;
  #current: UnreachablePeers | undefined;
  #lastReading: UnreachablePeers | undefined;
  #cancel: Cancel | undefined;

  constructor(clock: Clock, read: () => UnreachablePeers | undefined) {
    this.#clock = clock;
    this.#read = read;
  }

  get current(): UnreachablePeers | undefined {
    return this.#current;
  }

  start(onChange: () => void): void {
    this.#cancel = this.#clock.after(CHECK_INTERVAL_MS, () => {
      this.start(onChange);
      const reading = this.#read();
      const isStable = equalCanonical(reading, this.#lastReading);
      this.#lastReading = reading;
      if (!isStable || equalCanonical(reading, this.#current)) return;
      this.#current = reading;
      onChange();
    });
  }

  stop(): void {
    this.#cancel?.();
  }
}
