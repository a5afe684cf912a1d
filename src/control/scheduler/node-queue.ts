import type { Instant } from '../../base/index.ts';
import { type Candidate, FAILURE_THRESHOLD } from './candidate.ts';
import { hasCapacity } from './filters.ts';
import type { Request } from './request.ts';

interface Ranked {
  readonly candidate: Candidate;
  readonly failures: number;
  serviceTasks: number;
}

/**
 * A priority queue of nodes for one service, in SwarmKit's order: fewest recent failures of the spec, then fewest tasks
 * of the service, then fewest tasks overall.
 *
 * Nodes start in a binary heap and move to a FIFO ring when they receive a task. Each task lowers a node's priority by
 * the same amount, so the ring stays sorted. This is a hot path (see the `scheduler` benchmark).
 */
export class NodeQueue {
  readonly #request: Request;
  /** Nodes that have not received a task from this queue. */
  readonly #heap: Ranked[];
  /** Nodes that have received a task, in a ring buffer sized for all nodes. */
  readonly #ring: Ranked[] = [];
  readonly #nodes: number;
  #head = 0;
  #length = 0;
  /** The node that `best` last returned. */
  #chosen: Ranked | undefined;
  #tasks = 0;

  constructor(candidates: readonly Candidate[], request: Request, spec: string, now: Instant) {
    this.#request = request;
    this.#heap = candidates.map((candidate) => {
      const serviceTasks = request.service.activeOn(candidate);
      this.#tasks += serviceTasks;
      return { candidate, failures: candidate.recentFailures(spec, now), serviceTasks };
    });
    this.#nodes = this.#heap.length;
    for (let index = (this.#heap.length >> 1) - 1; index >= 0; index--) this.#siftDown(index);
  }

  /** Number of the service's tasks on these nodes. */
  get tasks(): number {
    return this.#tasks;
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
      if (best === undefined || hasCapacity(best.candidate, this.#request)) return best?.candidate;
      this.#removeHead(best);
    }
  }

  /** Records that the node returned by `best` received a task. */
  placed(): void {
    const chosen = this.#chosen;
    if (chosen === undefined) return;
    this.#removeHead(chosen);
    chosen.serviceTasks++;
    this.#tasks++;
    this.#ring[(this.#head + this.#length++) % this.#nodes] = chosen;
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
  if ((a.failures >= FAILURE_THRESHOLD || b.failures >= FAILURE_THRESHOLD) && a.failures !== b.failures)
    return a.failures < b.failures;
  if (a.serviceTasks !== b.serviceTasks) return a.serviceTasks < b.serviceTasks;
  return a.candidate.activeTasks < b.candidate.activeTasks;
}
