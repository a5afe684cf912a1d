import type { Instant } from '../../../base/index.ts';
import { type Candidate, FAILURE_THRESHOLD } from './candidate.ts';
import { hasCapacity } from './filters.ts';
import type { Request } from './request.ts';

/** A node's rank when it was last read. The entry is stale once the node has a newer one. */
interface Ranked {
  readonly candidate: Candidate;
  /** Recent failures of the spec, or 0 if they are below the threshold. */
  readonly failures: number;
  serviceTasks: number;
  activeTasks: number;
}

/**
 * A priority queue of nodes for one service, in SwarmKit's order: fewest recent failures of the spec, then fewest tasks
 * of the service, then fewest tasks overall.
 *
 * Nodes start in a binary heap and move to a FIFO ring when they receive a task. Each task lowers a node's priority by
 * the same amount, so the ring stays sorted. This is a hot path (see the `scheduler` benchmark).
 */
export class NodeQueue {
  /** Whether a node is ranked last for its failures. They expire, so the queue must not be kept for later passes. */
  hasFailingNodes = false;
  readonly #request: Request;
  readonly #spec: string;
  readonly #heap: Ranked[];
  /** Nodes that have received a task, in a ring buffer sized for all nodes. */
  readonly #ring: Ranked[] = [];
  readonly #nodes: number;
  #head = 0;
  #length = 0;
  /** The current entry of each node that was updated. Its earlier entries are dropped when they reach the head. */
  readonly #updated = new Map<Candidate, Ranked>();
  /** The node that `best` last returned. */
  #chosen: Ranked | undefined;

  constructor(candidates: readonly Candidate[], request: Request, spec: string, now: Instant) {
    this.#request = request;
    this.#spec = spec;
    this.#heap = candidates.map((candidate) => this.#rank(candidate, now));
    this.#nodes = this.#heap.length;
    for (let index = (this.#heap.length >> 1) - 1; index >= 0; index--) this.#siftDown(index);
  }

  /**
   * Returns the best node that has capacity, and drops the full nodes ahead of it. The caller reserves resources on it
   * and then calls `placed`.
   */
  best(): Candidate | undefined {
    for (;;) {
      const top = this.#heap[0];
      const next = this.#length === 0 ? undefined : this.#ring[this.#head];
      const best = top === undefined || (next !== undefined && isBetter(next, top)) ? next : top;
      this.#chosen = best;
      if (best === undefined) return undefined;
      const isCurrent = this.#updated.size === 0 || (this.#updated.get(best.candidate) ?? best) === best;
      if (isCurrent && hasCapacity(best.candidate, this.#request)) return best.candidate;
      this.#removeHead(best);
    }
  }

  /** Records that the node returned by `best` received a task. */
  placed(): void {
    const chosen = this.#chosen;
    if (chosen === undefined) return;
    this.#removeHead(chosen);
    chosen.serviceTasks++;
    chosen.activeTasks++;
    const last = this.#length === 0 ? undefined : this.#ring[(this.#head + this.#length - 1) % this.#nodes];
    // After an update, the ring may be full of stale entries, or end with a node that ranks lower.
    if (this.#length === this.#nodes || (last !== undefined && isBetter(chosen, last))) this.#push(chosen);
    else this.#ring[(this.#head + this.#length++) % this.#nodes] = chosen;
  }

  /** Ranks one of the queue's nodes again after its tasks changed. O(log n). */
  update(candidate: Candidate, now: Instant): void {
    const ranked = this.#rank(candidate, now);
    this.#updated.set(candidate, ranked);
    this.#push(ranked);
  }

  #rank(candidate: Candidate, now: Instant): Ranked {
    const recent = candidate.recentFailures(this.#spec, now);
    const failures = recent < FAILURE_THRESHOLD ? 0 : recent;
    if (failures > 0) this.hasFailingNodes = true;
    const serviceTasks = this.#request.service.stayingOn(candidate);
    return { candidate, failures, serviceTasks, activeTasks: candidate.activeTasks };
  }

  #push(ranked: Ranked): void {
    const heap = this.#heap;
    let index = heap.length;
    while (index > 0) {
      const parent = heap[(index - 1) >> 1];
      if (parent === undefined || !isBetter(ranked, parent)) break;
      heap[index] = parent;
      index = (index - 1) >> 1;
    }
    heap[index] = ranked;
  }

  /** Removes the head of the heap or of the ring. */
  #removeHead(first: Ranked): void {
    if (first !== this.#heap[0]) {
      this.#head = (this.#head + 1) % this.#nodes;
      this.#length--;
      return;
    }
    const last = this.#heap.pop();
    if (last === undefined || this.#heap.length === 0) return;
    this.#heap[0] = last;
    this.#siftDown(0);
  }

  #siftDown(from: number): void {
    const heap = this.#heap;
    const moving = heap[from];
    if (moving === undefined) return;
    let index = from;
    for (;;) {
      let child = 2 * index + 1;
      let bestChild = heap[child];
      if (bestChild === undefined) break;
      const right = heap[child + 1];
      if (right !== undefined && isBetter(right, bestChild)) {
        bestChild = right;
        child++;
      }
      if (!isBetter(bestChild, moving)) break;
      heap[index] = bestChild;
      index = child;
    }
    heap[index] = moving;
  }
}

function isBetter(a: Ranked, b: Ranked): boolean {
  if (a.failures !== b.failures) return a.failures < b.failures;
  if (a.serviceTasks !== b.serviceTasks) return a.serviceTasks < b.serviceTasks;
  return a.activeTasks < b.activeTasks;
}
