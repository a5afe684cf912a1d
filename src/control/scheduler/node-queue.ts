import type { Instant } from '../../base/index.ts';
import { type Candidate, FAILURES_TO_AVOID } from './candidate.ts';
import { hasRoom } from './filters.ts';
import type { Request } from './request.ts';

interface Ranked {
  readonly candidate: Candidate;
  readonly failures: number;
  ofService: number;
}

/**
 * Nodes for one service, best first, in Swarm's order: few recent failures of this spec, few tasks of the service, few tasks.
 * A binary heap over scratch records, for the first task of each node. Those that got one stand in a line: a task sets each back by as
 * much, so they come to their next turn in the order of their last. Hot path: bench `scheduler`.
 */
export class NodeQueue {
  readonly #request: Request;
  /** Nodes that got nothing here so far. */
  readonly #heap: Ranked[];
  /** Those that did; a ring with room for all nodes. */
  readonly #line: Ranked[] = [];
  readonly #nodes: number;
  #head = 0;
  #length = 0;
  /** The one that `best` named. */
  #chosen: Ranked | undefined;
  #tasks = 0;

  constructor(candidates: readonly Candidate[], request: Request, spec: string, now: Instant) {
    this.#request = request;
    this.#heap = candidates.map((candidate) => {
      const ofService = request.service.activeOn(candidate);
      this.#tasks += ofService;
      return { candidate, failures: candidate.failuresOf(spec, now), ofService };
    });
    this.#nodes = this.#heap.length;
    for (let at = (this.#heap.length >> 1) - 1; at >= 0; at--) this.#sink(at);
  }

  /** Tasks of the service on these nodes. */
  get tasks(): number {
    return this.#tasks;
  }

  /** The best node that has room; nodes without are dropped on the way. The caller takes from it, then calls `placed`. */
  best(): Candidate | undefined {
    for (;;) {
      const top = this.#heap[0];
      const next = this.#length === 0 ? undefined : this.#line[this.#head];
      const best = top === undefined || (next !== undefined && isBetter(next, top)) ? next : top;
      this.#chosen = best;
      if (best === undefined || hasRoom(best.candidate, this.#request)) return best?.candidate;
      this.#leave(best);
    }
  }

  /** The best node got a task. */
  placed(): void {
    const chosen = this.#chosen;
    if (chosen === undefined) return;
    this.#leave(chosen);
    chosen.ofService++;
    this.#tasks++;
    this.#line[(this.#head + this.#length++) % this.#nodes] = chosen;
  }

  /** The first of the heap, or of the line. */
  #leave(first: Ranked): void {
    if (first !== this.#heap[0]) {
      this.#head = (this.#head + 1) % this.#nodes;
      this.#length--;
      return;
    }
    const last = this.#heap.pop();
    if (last === undefined || this.#heap.length === 0) return;
    this.#heap[0] = last;
    this.#sink(0);
  }

  #sink(from: number): void {
    const heap = this.#heap;
    const moving = heap[from];
    if (moving === undefined) return;
    let at = from;
    for (;;) {
      let child = 2 * at + 1;
      let least = heap[child];
      if (least === undefined) break;
      const right = heap[child + 1];
      if (right !== undefined && isBetter(right, least)) {
        least = right;
        child++;
      }
      if (!isBetter(least, moving)) break;
      heap[at] = least;
      at = child;
    }
    heap[at] = moving;
  }
}

function isBetter(a: Ranked, b: Ranked): boolean {
  if ((a.failures >= FAILURES_TO_AVOID || b.failures >= FAILURES_TO_AVOID) && a.failures !== b.failures)
    return a.failures < b.failures;
  if (a.ofService !== b.ofService) return a.ofService < b.ofService;
  return a.candidate.activeTasks < b.candidate.activeTasks;
}
