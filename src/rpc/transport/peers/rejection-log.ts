import type { Cancel, Clock, RucheError } from '../../../base/index.ts';
import type { NodeId } from '../../../model/index.ts';

/** Something that was refused to another machine. */
export interface RefusalEvent {
  /** Absent where it had no certificate, or none of this cluster. */
  readonly nodeId?: NodeId | undefined;
  /** Without port. */
  readonly address: string;
  readonly method?: string | undefined;
  /** As a machine that joins calls itself. */
  readonly hostname?: string | undefined;
  readonly code: string;
  readonly reason: string;
  /** The same of the same since the last such event, which were not told one by one. */
  readonly repeated?: number;
}

/** One and the same is told of once in so long, ms. */
export const REPEAT_AFTER_MS = 10_000;
/** Kinds of refusals that are counted apart; what comes beyond them is told as one. */
export const MAX_KINDS = 256;
/** Of what others may have had a hand in. */
const MAX_CHARACTERS = 500;

/** Tells each refusal, and a flood of the same ones by its number. */
export class RefusalLog {
  readonly #clock: Clock;
  readonly #tell: (event: RefusalEvent) => void;
  readonly #counted = new Map<string, { count: number; readonly cancel: Cancel }>();
  #isStopped = false;

  constructor(clock: Clock, tell: (event: RefusalEvent) => void) {
    this.#clock = clock;
    this.#tell = tell;
  }

  note(who: Omit<RefusalEvent, 'code' | 'reason' | 'repeated'>, why: RucheError): void {
    if (this.#isStopped) return;
    const { nodeId, address, method } = who;
    const known = `${address} ${nodeId} ${method} ${why.code}`;
    const isOneOfMany = !this.#counted.has(known) && this.#counted.size >= MAX_KINDS;
    const key = isOneOfMany ? '' : known;
    const hostname = who.hostname?.slice(0, MAX_CHARACTERS);
    const reason = why.message.slice(0, MAX_CHARACTERS);
    const event = { nodeId, address, method, ...(hostname && { hostname }), code: why.code, reason };
    const before = this.#counted.get(key);
    if (before !== undefined) {
      before.count++;
      return;
    }
    this.#tell(event);
    this.#watch(key, event);
  }

  /** Tells nothing any more. */
  stop(): void {
    this.#isStopped = true;
    for (const { cancel } of this.#counted.values()) cancel();
    this.#counted.clear();
  }

  #watch(key: string, event: RefusalEvent): void {
    this.#counted.set(key, { count: 0, cancel: this.#clock.after(REPEAT_AFTER_MS, () => this.#summarise(key, event)) });
  }

  /** Goes on as long as they come. */
  #summarise(key: string, event: RefusalEvent): void {
    const repeated = this.#counted.get(key)?.count ?? 0;
    this.#counted.delete(key);
    if (repeated === 0) return;
    this.#tell({ ...event, repeated });
    this.#watch(key, event);
  }
}
