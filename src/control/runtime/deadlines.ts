import type { Instant } from '../../base/index.ts';

interface Entry<K> {
  readonly key: K;
  readonly at: Instant;
}

/** Number of stale heap entries tolerated beyond the current ones. Compacting a smaller heap is not worth it. */
const SLACK = 64;

/**
 * A set of deadlines in store time, at most one per key.
 *
 * It is a binary heap with lazy deletion: stale entries are skipped when they reach the top. The heap is compacted when
 * more than half of it is stale, because some entries would take a day to reach the top.
 */
export class Deadlines<K> {
  #heap: Entry<K>[] = [];
  readonly #current = new Map<K, Entry<K>>();

  /** Sets or replaces the deadline of `key`. O(log n). */
  set(key: K, at: Instant): void {
    if (this.#current.get(key)?.at === at) return;
    const entry = { key, at };
    this.#current.set(key, entry);
    if (this.#heap.length > 2 * this.#current.size + SLACK) this.#compact();
    else this.#push(entry);
  }

  /** Number of heap entries, including stale ones. */
  get heapSize(): number {
    return this.#heap.length;
  }

  has(key: K): boolean {
    return this.#current.has(key);
  }

  delete(key: K): void {
    this.#current.delete(key);
  }

  clear(): void {
    this.#heap = [];
    this.#current.clear();
  }

  /** Returns the earliest deadline. */
  next(): Instant | undefined {
    for (let top = this.#heap[0]; top !== undefined; top = this.#heap[0]) {
      if (this.#current.get(top.key) === top) return top.at;
      this.#pop();
    }
    return undefined;
  }

  /** Removes and returns up to `limit` keys that are due, earliest first. */
  takeDue(now: Instant, limit = Number.POSITIVE_INFINITY): readonly K[] {
    const due: K[] = [];
    for (let next = this.next(); next !== undefined && next <= now && due.length < limit; next = this.next()) {
      const entry = this.#pop();
      if (entry === undefined) break;
      this.#current.delete(entry.key);
      due.push(entry.key);
    }
    return due;
  }

  /** Drops stale entries. A sorted array is a valid heap. */
  #compact(): void {
    this.#heap = [...this.#current.values()].sort((a, b) => a.at - b.at);
  }

  #push(entry: Entry<K>): void {
    const heap = this.#heap;
    let index = heap.length;
    heap.push(entry);
    while (index > 0) {
      const parentIndex = (index - 1) >> 1;
      const parent = heap[parentIndex];
      if (parent === undefined || parent.at <= entry.at) break;
      heap[index] = parent;
      index = parentIndex;
    }
    heap[index] = entry;
  }

  #pop(): Entry<K> | undefined {
    const heap = this.#heap;
    const top = heap[0];
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return top;
    let index = 0;
    for (;;) {
      let child = 2 * index + 1;
      const left = heap[child];
      if (left === undefined) break;
      const right = heap[child + 1];
      let smallest = left;
      if (right !== undefined && right.at < left.at) {
        smallest = right;
        child++;
      }
      if (smallest.at >= last.at) break;
      heap[index] = smallest;
      index = child;
    }
    heap[index] = last;
    return top;
  }
}
