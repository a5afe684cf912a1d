import type { Cancel, Clock, RucheError } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';

/** A rejected connection or request from another host. */
export interface RejectionEvent {
  /** Absent if the peer had no certificate from this cluster. */
  readonly nodeId?: NodeId | undefined;
  /** The peer's address, without a port. */
  readonly address: string;
  readonly method?: string | undefined;
  /** The hostname that a joining host reported. */
  readonly hostname?: string | undefined;
  readonly code: string;
  readonly reason: string;
  /** The number of identical rejections that were suppressed since the previous event. */
  readonly repeated?: number;
}

/** Identical rejections are reported at most once in this interval, in milliseconds. */
export const REPEAT_AFTER_MS = 10_000;
/** The limit of distinct rejections that are counted separately. All others share one counter. */
export const MAX_KINDS = 256;
/** The length limit for strings that a peer can influence. */
const MAX_CHARACTERS = 500;

/** Reports rejections, and summarizes repeated ones with a count. */
export class RejectionLog {
  readonly #clock: Clock;
  readonly #report: (event: RejectionEvent) => void;
  readonly #counters = new Map<string, { count: number; readonly cancel: Cancel }>();
  #isStopped = false;

  constructor(clock: Clock, report: (event: RejectionEvent) => void) {
    this.#clock = clock;
    this.#report = report;
  }

  record(source: Omit<RejectionEvent, 'code' | 'reason' | 'repeated'>, error: RucheError): void {
    if (this.#isStopped) return;
    const { nodeId, address, method } = source;
    const exactKey = `${address} ${nodeId} ${method} ${error.code}`;
    const isOverflow = !this.#counters.has(exactKey) && this.#counters.size >= MAX_KINDS;
    const key = isOverflow ? '' : exactKey;
    const hostname = source.hostname?.slice(0, MAX_CHARACTERS);
    const reason = error.message.slice(0, MAX_CHARACTERS);
    const event = { nodeId, address, method, ...(hostname && { hostname }), code: error.code, reason };
    const counter = this.#counters.get(key);
    if (counter !== undefined) {
      counter.count++;
      return;
    }
    this.#report(event);
    this.#startInterval(key, event);
  }

  /** Stops reporting and cancels pending summaries. */
  stop(): void {
    this.#isStopped = true;
    for (const { cancel } of this.#counters.values()) cancel();
    this.#counters.clear();
  }

  #startInterval(key: string, event: RejectionEvent): void {
    this.#counters.set(key, {
      count: 0,
      cancel: this.#clock.after(REPEAT_AFTER_MS, () => this.#summarize(key, event)),
    });
  }

  /** Reports the suppressed count and starts another interval, unless the rejections have stopped. */
  #summarize(key: string, event: RejectionEvent): void {
    const repeated = this.#counters.get(key)?.count ?? 0;
    this.#counters.delete(key);
    if (repeated === 0) return;
    this.#report({ ...event, repeated });
    this.#startInterval(key, event);
  }
}
