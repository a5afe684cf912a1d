import type { Cancel, Random } from '../../../src/base/index.ts';

/** Virtual time in µs since the beginning of a run: an event loop's turns take less than a ms, and must take something. */
export type Micros = number;

/** Microseconds of milliseconds. */
export const ms = (count: number): Micros => Math.round(count * 1000);

interface Event {
  readonly at: Micros;
  /** Chance decides between events of one instant, as on a real machine; the count decides where chance does not. */
  readonly tie: number;
  readonly count: number;
  run: (() => void) | undefined;
}

/**
 * The events of a run, in order of their time. Nothing else moves: between two events every promise that can go on has gone on.
 * Equal seeds give equal orders.
 */
export class Timeline {
  readonly #random: Random;
  readonly #heap: Event[] = [];
  #now: Micros = 0;
  #count = 0;
  #handled = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  get now(): Micros {
    return this.#now;
  }

  /** Events handled so far. */
  get handled(): number {
    return this.#handled;
  }

  /** When the next event is due. Cancelled ones are dropped on the way. */
  get next(): Micros | undefined {
    for (let first = this.#heap[0]; first !== undefined; first = this.#heap[0]) {
      if (first.run !== undefined) return first.at;
      this.#takeFirst();
    }
    return undefined;
  }

  /** Calls `run` once, `delay` from now, never within this call. */
  after(delay: Micros, run: () => void): Cancel {
    return this.at(this.#now + Math.max(0, delay), run);
  }

  at(at: Micros, run: () => void): Cancel {
    const event: Event = {
      at: Math.max(at, this.#now),
      tie: this.#random.below(65_536),
      count: this.#count++,
      run,
    };
    this.#insert(event);
    return () => {
      event.run = undefined;
    };
  }

  /** Moves time to the next event and runs it; false when there is none. What it throws comes out. */
  step(): boolean {
    for (let event = this.#takeFirst(); event !== undefined; event = this.#takeFirst()) {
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

  // A binary heap by hand: a run handles a hundred thousand events a second (bench: `npm run sim`).
  #insert(event: Event): void {
    const heap = this.#heap;
    let at = heap.push(event) - 1;
    while (at > 0) {
      const above = (at - 1) >> 1;
      const parent = heap[above];
      if (parent === undefined || isBefore(parent, event)) break;
      heap[at] = parent;
      at = above;
    }
    heap[at] = event;
  }

  #takeFirst(): Event | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (last === undefined || first === undefined || heap.length === 0) return first;
    let at = 0;
    for (;;) {
      const left = 2 * at + 1;
      const [leftChild, rightChild] = [heap[left], heap[left + 1]];
      if (leftChild === undefined) break;
      const takesRight = rightChild !== undefined && isBefore(rightChild, leftChild);
      const child = takesRight ? rightChild : leftChild;
      if (isBefore(last, child)) break;
      heap[at] = child;
      at = takesRight ? left + 1 : left;
    }
    heap[at] = last;
    return first;
  }
}

function isBefore(a: Event, b: Event): boolean {
  if (a.at !== b.at) return a.at < b.at;
  return a.tie === b.tie ? a.count < b.count : a.tie < b.tie;
}
