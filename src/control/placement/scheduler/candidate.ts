import type { Instant } from '../../../base/index.ts';
import { type GenericResource, type Node, selectGpus, type TaskId } from '../../../model/index.ts';
import { GenericPool } from './generic-pool.ts';
import type { Requirements } from './requirements.ts';

/** How long a task failure counts against a node, in milliseconds. Matches SwarmKit. */
export const FAILURE_WINDOW_MS = 5 * 60_000;

/** Number of recent failures of one spec on a node at which other nodes are preferred. Matches SwarmKit. */
export const FAILURE_THRESHOLD = 5;

/** Counts the tasks of one service by node. A node updates the counts when its reservations change. */
export interface TaskCounts {
  count(candidate: Candidate, delta: 1 | -1): void;
  countReplaced(candidate: Candidate, delta: 1 | -1): void;
}

/** The resources that a task reserves on its node. */
export interface Reservation {
  readonly request: { readonly requirements: Requirements; readonly service: TaskCounts };
  /** Whether the task should be running, and so counts toward spreading. A stopping task only reserves resources. */
  readonly active: boolean;
  readonly generic: readonly GenericResource[];
  /** The start-first replacement of an active task. The replacement counts toward spreading instead of this task. */
  readonly replacedBy?: TaskId | undefined;
}

/**
 * The scheduler's view of a node: its capacity minus the reservations of its tasks, updated incrementally.
 *
 * Rarely used fields are created lazily, because there may be 100,000 nodes. This is a hot path (see the `scheduler`
 * benchmark).
 */
export class Candidate {
  node: Node;
  /** Index among the candidates. It is reused after the node is removed. */
  readonly index: number;
  freeNanoCpus = 0;
  freeMemoryBytes = 0;
  activeTasks = 0;
  /** The number of pending tasks whose predecessors are stopping on this node. See `NodeSet.previousNode`. */
  returningTasks = 0;
  /** Sequence number of the last change to this node's reservations. See `ChangedNodes`. */
  changeSequence = 0;
  /** Whether the node was removed. Tasks may still have reservations on it. */
  isRemoved = false;
  #generic: GenericPool | undefined;
  #reservedGeneric: Set<readonly GenericResource[]> | undefined;
  #hostPorts: Map<string, number> | undefined;
  /** Failure times by spec, ordered so that the spec that failed last comes last. */
  #failures: Map<string, readonly Instant[]> | undefined;

  constructor(node: Node, index = 0) {
    this.node = node;
    this.index = index;
    this.freeNanoCpus = nanoCpusOf(node);
    this.freeMemoryBytes = memoryBytesOf(node);
  }

  get isReady(): boolean {
    return this.node.Status.State === 'ready' && (this.node.Spec.Availability ?? 'active') === 'active';
  }

  /** The unreserved generic resources. */
  get generic(): GenericPool {
    if (this.#generic === undefined) {
      this.#generic = new GenericPool(this.node.Description?.Resources?.GenericResources ?? []);
      for (const reserved of this.#reservedGeneric ?? []) this.#generic.reserve(reserved);
    }
    return this.#generic;
  }

  /** Selects the GPUs for one task without reserving them. Returns `undefined` if they are not free. */
  chooseGpus({ hostNeeds }: Requirements): readonly GenericResource[] | undefined {
    return selectGpus(hostNeeds?.gpus ?? [], this.node, ({ Kind, Value }) => this.generic.isFree(Kind, Value));
  }

  /** Selects the generic resources and GPUs for a task for which the node has capacity, without reserving them. */
  chooseGeneric(requirements: Requirements): readonly GenericResource[] {
    const counted = requirements.generic.flatMap(({ kind, amount }) => this.generic.choose(kind, amount) ?? []);
    return [...counted, ...(this.chooseGpus(requirements) ?? [])];
  }

  /** Updates the node object and keeps the existing reservations. */
  updateNode(node: Node): void {
    this.freeNanoCpus += nanoCpusOf(node) - nanoCpusOf(this.node);
    this.freeMemoryBytes += memoryBytesOf(node) - memoryBytesOf(this.node);
    this.#generic = undefined;
    this.node = node;
  }

  isPortInUse(port: string): boolean {
    return this.#hostPorts !== undefined && (this.#hostPorts.get(port) ?? 0) > 0;
  }

  reserve(reservation: Reservation): void {
    this.#count(reservation, 1);
    if (reservation.generic.length === 0) return;
    this.#generic?.reserve(reservation.generic);
    this.#reservedGeneric ??= new Set();
    this.#reservedGeneric.add(reservation.generic);
  }

  release(reservation: Reservation): void {
    this.#count(reservation, -1);
    if (reservation.generic.length === 0) return;
    this.#reservedGeneric?.delete(reservation.generic);
    // Recompute the pool, because the node may no longer have the released resources.
    this.#generic = undefined;
  }

  get hasFailures(): boolean {
    return this.#failures !== undefined;
  }

  /** Returns the number of recent failures of a spec on this node. */
  recentFailures(spec: string, now: Instant): number {
    if (this.#failures === undefined) return 0;
    const times = this.#failures.get(spec);
    if (times === undefined) return 0;
    const recent = times.filter((at) => at > now - FAILURE_WINDOW_MS);
    if (recent.length === 0) this.#failures.delete(spec);
    else if (recent.length < times.length) this.#failures.set(spec, recent);
    return recent.length;
  }

  recordFailure(spec: string, at: Instant): void {
    this.#failures ??= new Map();
    const times = this.#failures.get(spec) ?? [];
    // Reinsert the entry to keep the map ordered by last failure.
    this.#failures.delete(spec);
    this.#failures.set(spec, [...times.slice(1 - FAILURE_THRESHOLD * 2), at]);
    this.#pruneFailures(this.#failures, at - FAILURE_WINDOW_MS);
  }

  /** Prunes expired failures. This is needed because specs that no longer exist are never queried again. */
  #pruneFailures(failures: Map<string, readonly Instant[]>, until: Instant): void {
    for (const [spec, times] of failures) {
      if (times.some((at) => at > until)) return;
      failures.delete(spec);
    }
  }

  #count({ request, active, replacedBy }: Reservation, sign: 1 | -1): void {
    this.freeNanoCpus -= sign * request.requirements.nanoCpus;
    this.freeMemoryBytes -= sign * request.requirements.memoryBytes;
    if (request.requirements.hostPorts.length > 0) this.#countPorts(request.requirements.hostPorts, sign);
    if (!active) return;
    this.activeTasks += sign;
    request.service.count(this, sign);
    if (replacedBy !== undefined) request.service.countReplaced(this, sign);
  }

  #countPorts(ports: readonly string[], sign: 1 | -1): void {
    this.#hostPorts ??= new Map();
    for (const port of ports) {
      const count = (this.#hostPorts.get(port) ?? 0) + sign;
      if (count === 0) this.#hostPorts.delete(port);
      else this.#hostPorts.set(port, count);
    }
  }
}

function nanoCpusOf({ Description }: Node): number {
  return Number(Description?.Resources?.NanoCPUs ?? 0);
}

function memoryBytesOf({ Description }: Node): number {
  return Number(Description?.Resources?.MemoryBytes ?? 0);
}
