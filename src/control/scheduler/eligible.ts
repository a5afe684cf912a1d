import { ANY_NODE, type Asks } from './requirements.ts';
import type { Candidate } from './candidate.ts';
import { isEligible } from './filters.ts';
import { Ladder } from './bucket-queue.ts';
import type { Touched } from './changed-nodes.ts';

/** Kinds of requests whose nodes are kept; of 10,000 nodes one takes 0.3 MB. The one unused longest goes. */
const MAX_KINDS = 32;

/** The nodes that may take requests of one kind, as far as their tasks allow. */
class Eligible {
  readonly asks: Asks;
  readonly #touched: Touched;
  readonly #ladder = new Ladder();
  #seen: number;

  constructor(asks: Asks, touched: Touched) {
    this.asks = asks;
    this.#touched = touched;
    this.#seen = touched.now;
  }

  /** The node came or changed. */
  judge(candidate: Candidate): void {
    if (isEligible(candidate, this)) this.#ladder.add(candidate);
    else this.remove(candidate);
  }

  remove(candidate: Candidate): void {
    this.#ladder.remove(candidate);
  }

  /** The nodes by their number of tasks as of now. */
  ladder(): Ladder {
    const ladder = this.#ladder;
    if (!this.#touched.tell(ladder, this.#seen)) for (const candidate of ladder.all()) ladder.update(candidate);
    this.#seen = this.#touched.now;
    return ladder;
  }
}

/**
 * Eligible nodes by kind of request. All nodes are walked once for a new kind; from then on a node that comes, changes or goes is judged
 * alone. The kind of most, for which any node will do, is there from the beginning.
 */
export class EligibleNodes {
  readonly #touched: Touched;
  readonly #kinds = new Map<string, Eligible>();
  #anyNode: Eligible;
  #last: Eligible | undefined;

  constructor(touched: Touched) {
    this.#touched = touched;
    this.#anyNode = new Eligible(ANY_NODE, touched);
  }

  /** There are no nodes any more. */
  clear(): void {
    this.#kinds.clear();
    this.#anyNode = new Eligible(ANY_NODE, this.#touched);
    this.#last = undefined;
  }

  /** The node came or changed. */
  judge(candidate: Candidate): void {
    this.#anyNode.judge(candidate);
    if (this.#kinds.size === 0) return;
    for (const [kind, eligible] of this.#kinds) {
      try {
        eligible.judge(candidate);
      } catch {
        // A bug that one kind shows leaves no other stale. The walk for its next task throws again, and that is reported.
        this.#kinds.delete(kind);
        this.#last = undefined;
      }
    }
  }

  /** To be called before it is gone. */
  remove(candidate: Candidate): void {
    this.#anyNode.remove(candidate);
    for (const eligible of this.#kinds.values()) eligible.remove(candidate);
  }

  /** `candidates` are all, by whatever key. The ladder is good until anything changes. */
  of(asks: Asks, candidates: ReadonlyMap<unknown, Candidate>): Ladder {
    const kind = asks.nodeKey;
    if (kind === ANY_NODE.nodeKey) return this.#anyNode.ladder();
    if (this.#last?.asks.nodeKey === kind) return this.#last.ladder();
    const eligible = this.#kinds.get(kind) ?? this.#walk(asks, candidates.values());
    // Behind all others: the one used last goes last.
    this.#kinds.delete(kind);
    this.#kinds.set(kind, eligible);
    if (this.#kinds.size > MAX_KINDS) this.#dropOldest();
    this.#last = eligible;
    return eligible.ladder();
  }

  #walk(asks: Asks, candidates: Iterable<Candidate>): Eligible {
    const eligible = new Eligible(asks, this.#touched);
    for (const candidate of candidates) eligible.judge(candidate);
    return eligible;
  }

  #dropOldest(): void {
    const [oldest] = this.#kinds.keys();
    if (oldest !== undefined) this.#kinds.delete(oldest);
  }
}
