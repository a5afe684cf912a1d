import type { Candidate } from './candidate.ts';
import type { Ladder } from './bucket-queue.ts';

/** Changes that are remembered beyond the number of nodes: who is further behind looks at all nodes, which costs as much. */
const REMEMBERED = 4_096;

const none: readonly Candidate[] = [];

/**
 * The nodes on which something was taken or given back, in order, so that whoever knew them before needs to look only at these.
 * Each stands there once, at its last change.
 */
export class Touched {
  /** Number of all changes so far. */
  now = 0;
  #changes: Candidate[] = [];
  /** The change that is the first of `#changes`. */
  #from = 0;

  note(candidate: Candidate, nodes: number): void {
    candidate.touchedAt = ++this.now;
    this.#changes.push(candidate);
    if (this.#changes.length > 2 * (nodes + REMEMBERED)) this.#forget(nodes + REMEMBERED);
  }

  /** Who was touched after that many changes; `undefined` when that is no longer known. */
  since(change: number): readonly Candidate[] | undefined {
    if (change === this.now) return none;
    if (change < this.#from) return undefined;
    const touched: Candidate[] = [];
    for (let at = change - this.#from; at < this.#changes.length; at++) {
      const candidate = this.#changes[at];
      if (candidate?.touchedAt === this.#from + at + 1) touched.push(candidate);
    }
    return touched;
  }

  /** Tells a ladder who was touched after that many changes; false when that is no longer known. */
  tell(ladder: Ladder, change: number): boolean {
    if (change < this.#from) return false;
    for (let at = change - this.#from; at < this.#changes.length; at++) {
      const candidate = this.#changes[at];
      if (candidate?.touchedAt === this.#from + at + 1) ladder.update(candidate);
    }
    return true;
  }

  #forget(keep: number): void {
    const forgotten = this.#changes.length - keep;
    this.#changes = this.#changes.slice(forgotten);
    this.#from += forgotten;
  }
}
