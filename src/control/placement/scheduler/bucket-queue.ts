/**
 * Keeps nodes ordered by their number of active tasks without sorting them. Bucket n holds the nodes with n tasks:
 *
 *     bucket 0: (empty)
 *     bucket 1: node3, node1
 *     bucket 2: node2
 *
 * The least loaded nodes are in the first bucket that is not empty. When node3 receives a task, it moves to the end of
 * bucket 2, and node1 fills the gap. A table records where each node is, so a move needs no search.
 */

import type { Candidate } from './candidate.ts';

/** Marks a node that is not in the queue. Bucket indexes are stored plus one. */
const ABSENT = 0;

/**
 * Records where each node is. For the candidate with index i, `entries[2 * i]` is its bucket plus one, and
 * `entries[2 * i + 1]` is its position in that bucket. Queues that have no node in common can share one table.
 */
export interface Positions {
  entries: Int32Array;
}

/** A bucket queue of nodes, ordered by ascending number of active tasks. Moving a node takes constant time. */
export class BucketQueue {
  readonly #buckets: Candidate[][] = [];
  readonly #positions: Positions;
  /** All buckets below this one are empty. */
  #lowest = 0;
  #size = 0;

  constructor(positions: Positions = { entries: new Int32Array(0) }) {
    this.#positions = positions;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * A sort key that is lower for a queue with more room. Its whole part is the task count of the least loaded node, and
   * its fraction shrinks as more nodes have that count. The example above has the load 1 + 1/3.
   */
  get load(): number {
    const lowest = this.#lowestBucket();
    return lowest + 1 / (1 + (this.#buckets[lowest]?.length ?? 0));
  }

  /** Reports whether a node is in this queue, or in one that shares its positions. */
  has(candidate: Candidate): boolean {
    return this.#bucketOf(candidate) !== undefined;
  }

  /** Adds a node unless it is already in the queue. */
  add(candidate: Candidate): void {
    if (2 * candidate.index >= this.#positions.entries.length) this.#grow(candidate);
    if (this.#positions.entries[2 * candidate.index] !== ABSENT) return;
    this.#insert(candidate);
    this.#size++;
  }

  /** Removes a node if it is in the queue. */
  remove(candidate: Candidate): void {
    if (this.#bucketOf(candidate) === undefined) return;
    this.#unlink(candidate);
    this.#positions.entries[2 * candidate.index] = ABSENT;
    this.#size--;
  }

  /** Moves a node to the bucket for its current task count. */
  update(candidate: Candidate): void {
    const bucket = this.#bucketOf(candidate);
    if (bucket === undefined || bucket === candidate.activeTasks) return;
    this.#unlink(candidate);
    this.#insert(candidate);
  }

  all(): Candidate[] {
    const all: Candidate[] = [];
    for (const bucket of this.#buckets) for (const candidate of bucket) all.push(candidate);
    return all;
  }

  /** Returns the first acceptable node among the `limit` nodes with the fewest tasks. */
  first(filter: { accepts(candidate: Candidate): boolean }, limit: number): Candidate | undefined {
    let remaining = limit;
    for (let bucket = this.#lowestBucket(); bucket < this.#buckets.length; bucket++) {
      for (const candidate of this.#buckets[bucket] ?? []) {
        if (remaining-- <= 0) return undefined;
        if (filter.accepts(candidate)) return candidate;
      }
    }
    return undefined;
  }

  #lowestBucket(): number {
    while (this.#lowest < this.#buckets.length && this.#buckets[this.#lowest]?.length === 0) this.#lowest++;
    return this.#lowest;
  }

  /** Returns undefined for a removed node, because its index may have been reused. */
  #bucketOf({ index, isRemoved }: Candidate): number | undefined {
    const stored = this.#positions.entries[2 * index] ?? ABSENT;
    return stored === ABSENT || isRemoved ? undefined : stored - 1;
  }

  #grow({ index }: Candidate): void {
    const positions = new Int32Array(4 * (index + 1));
    positions.set(this.#positions.entries);
    this.#positions.entries = positions;
  }

  #insert(candidate: Candidate): void {
    const bucket = candidate.activeTasks;
    while (this.#buckets.length <= bucket) this.#buckets.push([]);
    const nodes = this.#buckets[bucket];
    this.#positions.entries[2 * candidate.index] = bucket + 1;
    this.#positions.entries[2 * candidate.index + 1] = nodes?.length ?? 0;
    nodes?.push(candidate);
    if (bucket < this.#lowest) this.#lowest = bucket;
  }

  /** Removes a node from its bucket by moving the bucket's last node into its position. */
  #unlink(candidate: Candidate): void {
    const nodes = this.#buckets[this.#bucketOf(candidate) ?? -1];
    const last = nodes?.pop();
    if (nodes === undefined || last === undefined || last === candidate) return;
    const position = this.#positions.entries[2 * candidate.index + 1] ?? 0;
    nodes[position] = last;
    this.#positions.entries[2 * last.index + 1] = position;
  }
}
