import type { Cancel, Random } from '../../../src/base/index.ts';

/**
 * Virtual time in microseconds since the start of a run. Milliseconds are too coarse, because event loop iterations
 * need a nonzero duration.
 */
export type Micros = number;

/** Converts milliseconds to microseconds. */
export const ms = (count: number): Micros => Math.round(count * 1000);

interface Event {
  readonly at: Micros;
  /** Random tiebreaker for simultaneous events, as on a real host. `sequence` breaks any remaining ties. */
  readonly tiebreaker: number;
  readonly sequence: number;
  run: (() => void) | undefined;
}

/**
 * The event queue of a run, ordered by virtual time. All runnable promises settle between two events. The same seed
 * always produces the same order.
 */
export class Timeline {
  readonly #random: Random;
  readonly #heap: Event[] = [];
  #now: Micros = 0;
  #nextSequence = 0;
  #handled = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  get now(): Micros {
    return this.#now;
  }

  /** Number of events processed so far. */
  get handled(): number {
    return this.#handled;
  }

  /** Time of the next event. Discards canceled events at the head of the queue. */
  get next(): Micros | undefined {
    for (let first = this.#heap[0]; first !== undefined; first = this.#heap[0]) {
      if (first.run !== undefined) return first.at;
      this.#pop();
    }
    return undefined;
  }

  /** Schedules `run` after `delay`. It is never called synchronously. */
  after(delay: Micros, run: () => void): Cancel {
    return this.at(this.#now + Math.max(0, delay), run);
  }

  at(at: Micros, run: () => void): Cancel {
    const event: Event = {
      at: Math.max(at, this.#now),
      tiebreaker: this.#random.below(65_536),
      sequence: this.#nextSequence++,
      run,
    };
    this.#insert(event);
    return () => {
      event.run = undefined;
    };
  }

  /**
   * Advances time to the next event and runs it. Returns false if no event remains. Exceptions from the event
   * propagate.
   */
  step(): boolean {
    for (let event = this.#pop(); event !== undefined; event = this.#pop()) {
      const { run } = event;
      if (run === undefined) continue;
      event.run = undefined;
      this.#now = event.at;
      this.#handled++;
      run();
      return true;
    }
    return false;
  }

  // The binary heap is hand-written because a run processes about 100,000 events per second (measure with `npm run
  // sim`).
  #insert(event: Event): void {
    const heap = this.#heap;
    let index = heap.push(event) - 1;
    while (index > 0) {
      const parentIndex = (index - 1) >> 1;
      const parent = heap[parentIndex];
      if (parent === undefined || isBefore(parent, event)) break;
      heap[index] = parent;
      index = parentIndex;
    }
    heap[index] = event;
  }

  #pop(): Event | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (last === undefined || first === undefined || heap.length === 0) return first;
    let index = 0;
    for (;;) {
      const left = 2 * index + 1;
      const [leftChild, rightChild] = [heap[left], heap[left + 1]];
      if (leftChild === undefined) break;
      const useRight = rightChild !== undefined && isBefore(rightChild, leftChild);
      const child = useRight ? rightChild : leftChild;
      if (isBefore(last, child)) break;
      heap[index] = child;
      index = useRight ? left + 1 : left;
    }
    heap[index] = last;
    return first;
  }
}

function isBefore(a: Event, b: Event): boolean {
  if (a.at !== b.at) return a.at < b.at;
  return a.tiebreaker === b.tiebreaker ? a.sequence < b.sequence : a.tiebreaker < b.tiebreaker;
}
