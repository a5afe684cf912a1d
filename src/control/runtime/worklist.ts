import type { Instant } from '../../base/index.ts';
import { sizeOf, type Transaction } from '../../store/index.ts';
import { Deadlines } from './deadlines.ts';
import { type LoopContext, MAX_OBJECTS_PER_PASS } from './loop.ts';

/** Maximum number of changes per loop per pass. It keeps a pipeline pass below 20 ms (see the `control` benchmark). */
export const MAX_CHANGES_PER_PASS = 200;

/**
 * How long an object is skipped after reconciling it threw, in milliseconds. The delay is long enough to avoid flooding
 * the log and short enough for an operator to see a fix take effect.
 */
export const QUARANTINE_MS = 30_000;

/** Returns how many objects one key may examine: half of the remaining budget, so that later loops also progress. */
export function budgetShare({ work }: LoopContext): number {
  return Math.ceil((work?.objectsLeft ?? MAX_OBJECTS_PER_PASS) / 2);
}

/** The result of reconciling one key. */
export interface Decision {
  readonly transactions: readonly Transaction[];
  /** Whether the key must be reconciled again in the next pass. */
  readonly more?: boolean;
  /** Number of objects examined, if significant. It is charged to the work budget. */
  readonly scanned?: number;
  /** Store time at which to reconcile the key again. */
  readonly recheckAt?: Instant | undefined;
}

/** The decision for a key that needs no changes. */
export const settled: Decision = { transactions: [] };

/**
 * The deduplicated set of keys that a loop must reconcile, because they were marked or their deadline passed. If
 * reconciling a key throws, only that key is quarantined.
 */
export class Worklist<K extends string> {
  readonly #loop: string;
  readonly #marked = new Set<K>();
  readonly #deadlines = new Deadlines<K>();
  readonly #quarantinedUntil = new Map<K, Instant>();

  constructor(loop: string) {
    this.#loop = loop;
  }

  mark(key: K): void {
    this.#marked.add(key);
  }

  /** Removes the mark and the deadline of a key that no longer needs a decision. */
  forget(key: K): void {
    this.#marked.delete(key);
    this.#deadlines.delete(key);
  }

  clear(): void {
    this.#marked.clear();
    this.#deadlines.clear();
    this.#quarantinedUntil.clear();
  }

  nextDeadline(): Instant | undefined {
    if (this.#marked.size > 0) return Number.NEGATIVE_INFINITY;
    return this.#deadlines.next();
  }

  /**
   * Reconciles marked and due keys and appends the transactions to `out`. Stops after `MAX_CHANGES_PER_PASS` changes or
   * when the work budget is spent; the remaining keys stay marked.
   */
  decide(context: LoopContext, out: Transaction[], decide: (key: K) => Decision): void {
    for (const key of this.#deadlines.takeDue(context.now)) this.#marked.add(key);
    const work = context.work ?? { objectsLeft: MAX_OBJECTS_PER_PASS };
    let changes = 0;
    const unfinished: K[] = [];
    for (const key of this.#marked) {
      if (changes >= MAX_CHANGES_PER_PASS || work.objectsLeft <= 0) break;
      this.#marked.delete(key);
      if (this.#isQuarantined(key, context.now) || context.isQuarantined?.(key) === true) continue;
      const decision = this.#tryDecide(key, context, decide);
      work.objectsLeft -= 1 + (decision.scanned ?? 0);
      for (const transaction of decision.transactions) {
        changes += sizeOf(transaction);
        out.push(transaction);
      }
      if (decision.more === true) unfinished.push(key);
      if (decision.recheckAt !== undefined) this.#deadlines.set(key, decision.recheckAt);
    }
    for (const key of unfinished) this.#marked.add(key);
  }

  #isQuarantined(key: K, now: Instant): boolean {
    const until = this.#quarantinedUntil.get(key);
    if (until === undefined) return false;
    if (now < until) {
      this.#deadlines.set(key, until);
      return true;
    }
    this.#quarantinedUntil.delete(key);
    return false;
  }

  #tryDecide(key: K, context: LoopContext, decide: (key: K) => Decision): Decision {
    try {
      return decide(key);
    } catch (error) {
      const until = context.now + QUARANTINE_MS;
      this.#quarantinedUntil.set(key, until);
      context.onQuarantined?.({ loop: this.#loop, key, error, until });
      return { transactions: [], recheckAt: until };
    }
  }
}

/** Returns the earliest of the deadlines that are defined. */
export function earliest(...deadlines: readonly (Instant | undefined)[]): Instant | undefined {
  let first: Instant | undefined;
  for (const at of deadlines) if (at !== undefined && (first === undefined || at < first)) first = at;
  return first;
}
