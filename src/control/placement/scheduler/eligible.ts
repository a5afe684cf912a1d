import { BucketQueue } from './bucket-queue.ts';
import type { Candidate } from './candidate.ts';
import type { ChangedNodes } from './changed-nodes.ts';
import { isEligible } from './filters.ts';
import { Partition } from './partition.ts';
import { ANY_NODE, type Requirements } from './requirements.ts';

/** Number of request kinds in the LRU cache of eligible nodes. One entry takes 0.3 MB for 10,000 nodes. */
const MAX_KINDS = 32;

/** Number of distinct lists of spread preferences whose partitions are cached for one kind of request. */
const MAX_PARTITIONS = 8;

/** The nodes that pass the static filters for one kind of request. Their remaining capacity is not considered. */
export class EligibleSet {
  readonly requirements: Requirements;
  readonly #changedNodes: ChangedNodes;
  readonly #queue = new BucketQueue();
  readonly #partitions = new Map<string, Partition>();
  #seen: number;

  constructor(requirements: Requirements, changedNodes: ChangedNodes) {
    this.requirements = requirements;
    this.#changedNodes = changedNodes;
    this.#seen = changedNodes.sequence;
  }

  /** Reevaluates a node that was added or changed. */
  evaluate(candidate: Candidate): void {
    if (this.#partitions.size > 0) this.#partitions.clear();
    if (isEligible(candidate, this)) this.#queue.add(candidate);
    else this.remove(candidate);
  }

  remove(candidate: Candidate): void {
    if (this.#partitions.size > 0) this.#partitions.clear();
    this.#queue.remove(candidate);
  }

  /** Returns the eligible nodes, split by the labels of spread preferences. */
  partition(spread: Requirements['spread']): Partition {
    const key = spread.map(({ owner, label }) => `${owner}.${label}`).join('\n');
    let partition = this.#partitions.get(key);
    if (partition === undefined) {
      if (this.#partitions.size === MAX_PARTITIONS) this.#partitions.clear();
      partition = new Partition(this.queue().all(), spread, this.#changedNodes);
      this.#partitions.set(key, partition);
    }
    partition.refresh();
    return partition;
  }

  /** Returns the eligible nodes, ordered by their current task count. */
  queue(): BucketQueue {
    const queue = this.#queue;
    if (!this.#changedNodes.applyTo(queue, this.#seen)) for (const candidate of queue.all()) queue.update(candidate);
    this.#seen = this.#changedNodes.sequence;
    return queue;
  }
}

/**
 * Caches the eligible nodes per kind of request.
 *
 * A new kind scans all nodes once. After that, only nodes that are added, changed or removed are evaluated. The most
 * common kind, which accepts any node, is always cached.
 */
export class EligibleNodes {
  readonly #changedNodes: ChangedNodes;
  readonly #kinds = new Map<string, EligibleSet>();
  #anyNode: EligibleSet;
  #last: EligibleSet | undefined;

  constructor(changedNodes: ChangedNodes) {
    this.#changedNodes = changedNodes;
    this.#anyNode = new EligibleSet(ANY_NODE, changedNodes);
  }

  clear(): void {
    this.#kinds.clear();
    this.#anyNode = new EligibleSet(ANY_NODE, this.#changedNodes);
    this.#last = undefined;
  }

  /** Reevaluates a node that was added or changed. */
  evaluate(candidate: Candidate): void {
    this.#anyNode.evaluate(candidate);
    if (this.#kinds.size === 0) return;
    for (const [kind, eligible] of this.#kinds) {
      try {
        eligible.evaluate(candidate);
      } catch {
        // Drop this kind, so that a bug in it does not leave the others stale. The scan for its next task throws again
        // and is reported.
        this.#kinds.delete(kind);
        this.#last = undefined;
      }
    }
  }

  /** Must be called before the candidate is marked as removed. */
  remove(candidate: Candidate): void {
    this.#anyNode.remove(candidate);
    for (const eligible of this.#kinds.values()) eligible.remove(candidate);
  }

  /** Returns the eligible nodes among `candidates`, which must contain all nodes. */
  get(requirements: Requirements, candidates: ReadonlyMap<unknown, Candidate>): EligibleSet {
    const kind = requirements.nodeKey;
    if (kind === ANY_NODE.nodeKey) return this.#anyNode;
    if (this.#last?.requirements.nodeKey === kind) return this.#last;
    const eligible = this.#kinds.get(kind) ?? this.#scan(requirements, candidates.values());
    // Reinsert the entry to mark it as the most recently used.
    this.#kinds.delete(kind);
    this.#kinds.set(kind, eligible);
    if (this.#kinds.size > MAX_KINDS) this.#dropOldest();
    this.#last = eligible;
    return eligible;
  }

  #scan(requirements: Requirements, candidates: Iterable<Candidate>): EligibleSet {
    const eligible = new EligibleSet(requirements, this.#changedNodes);
    for (const candidate of candidates) eligible.evaluate(candidate);
    return eligible;
  }

  #dropOldest(): void {
    const [oldest] = this.#kinds.keys();
    if (oldest !== undefined) this.#kinds.delete(oldest);
  }
}
