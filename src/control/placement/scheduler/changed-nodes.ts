import type { Candidate } from './candidate.ts';

/** Changes retained beyond the node count. A reader that is further behind scans all nodes at about the same cost. */
const RETAINED_CHANGES = 4_096;

const none: readonly Candidate[] = [];

/**
 * A log of the nodes whose reservations changed, so that a reader can catch up without scanning all nodes. Each node is
 * reported once, at its latest change.
 */
export class ChangedNodes {
  /** Total number of changes so far. */
  sequence = 0;
  #changes: Candidate[] = [];
  /** Number of changes that were trimmed from the start of `#changes`. */
  #from = 0;

  record(candidate: Candidate, nodes: number): void {
    candidate.changeSequence = ++this.sequence;
    this.#changes.push(candidate);
    if (this.#changes.length > 2 * (nodes + RETAINED_CHANGES)) this.#trim(nodes + RETAINED_CHANGES);
  }

  /** Returns the nodes that changed after a sequence number, or `undefined` if the log no longer reaches that far. */
  since(change: number): readonly Candidate[] | undefined {
    if (change === this.sequence) return none;
    if (change < this.#from) return undefined;
    const changed: Candidate[] = [];
    for (let index = change - this.#from; index < this.#changes.length; index++) {
      const candidate = this.#changes[index];
      if (candidate?.changeSequence === this.#from + index + 1) changed.push(candidate);
    }
    return changed;
  }

  /** Updates a queue with the nodes changed after a sequence number. Returns false if the log was trimmed past it. */
  applyTo(queue: { update(candidate: Candidate): void }, change: number): boolean {
    if (change < this.#from) return false;
    for (let index = change - this.#from; index < this.#changes.length; index++) {
      const candidate = this.#changes[index];
      if (candidate?.changeSequence === this.#from + index + 1) queue.update(candidate);
    }
    return true;
  }

  #trim(keep: number): void {
    const trimmed = this.#changes.length - keep;
    this.#changes = this.#changes.slice(trimmed);
    this.#from += trimmed;
  }
}
