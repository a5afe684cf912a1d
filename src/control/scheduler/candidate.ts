import type { Instant } from '../../base/index.ts';
import type { GenericResource, Node } from '../../model/index.ts';
import { GenericPool } from './generic-pool.ts';
import type { Request } from './request.ts';

/** How long a failed task speaks against a node, ms, as Swarm. */
export const FAILURE_MEMORY_MS = 5 * 60_000;

/** Failures of one spec on one node within that time from which on other nodes are preferred, as Swarm. */
export const FAILURES_TO_AVOID = 5;

/** What a task holds of its node, so that it can be given back. */
export interface Holding {
  readonly request: Request;
  /** Wanted to run: counts for the spread. One that is stopping only holds its resources. */
  readonly active: boolean;
  readonly generic: readonly GenericResource[];
}

/**
 * A node as the scheduler sees it: totals less what its tasks hold, kept up to date task by task. What few nodes have is made when
 * they have it: there may be 100,000. Hot path: bench `scheduler`.
 */
export class Candidate {
  node: Node;
  /** Its number among the candidates; free for another once it is gone. */
  readonly at: number;
  freeNanoCpus = 0;
  freeMemoryBytes = 0;
  activeTasks = 0;
  /** Where the last change of what its tasks hold stands among all such changes; see `Touched`. */
  touchedAt = 0;
  /** The node was removed; tasks may still hold something of it. */
  isGone = false;
  #generic: GenericPool | undefined;
  #heldGeneric: Set<readonly GenericResource[]> | undefined;
  #hostPorts: Map<string, number> | undefined;
  /** By spec, that which failed last at the end. */
  #failures: Map<string, readonly Instant[]> | undefined;

  constructor(node: Node, at = 0) {
    this.node = node;
    this.at = at;
    this.freeNanoCpus = nanoCpusOf(node);
    this.freeMemoryBytes = memoryBytesOf(node);
  }

  get isReady(): boolean {
    return this.node.Status.State === 'ready' && (this.node.Spec.Availability ?? 'active') === 'active';
  }

  /** The generic resources that no task holds. */
  get generic(): GenericPool {
    if (this.#generic === undefined) {
      this.#generic = new GenericPool(this.node.Description?.Resources?.GenericResources ?? []);
      for (const held of this.#heldGeneric ?? []) this.#generic.take(held);
    }
    return this.#generic;
  }

  /** The node changed; its tasks hold what they held. */
  describe(node: Node): void {
    this.freeNanoCpus += nanoCpusOf(node) - nanoCpusOf(this.node);
    this.freeMemoryBytes += memoryBytesOf(node) - memoryBytesOf(this.node);
    this.#generic = undefined;
    this.node = node;
  }

  portTaken(port: string): boolean {
    return this.#hostPorts !== undefined && (this.#hostPorts.get(port) ?? 0) > 0;
  }

  take(holding: Holding): void {
    this.#count(holding, 1);
    if (holding.generic.length === 0) return;
    this.#generic?.take(holding.generic);
    this.#heldGeneric ??= new Set();
    this.#heldGeneric.add(holding.generic);
  }

  give(holding: Holding): void {
    this.#count(holding, -1);
    if (holding.generic.length === 0) return;
    this.#heldGeneric?.delete(holding.generic);
    // Counted anew: the node may not have any more what the task had of it.
    this.#generic = undefined;
  }

  get hasFailures(): boolean {
    return this.#failures !== undefined;
  }

  /** Recent failures of a service's spec here. */
  failuresOf(spec: string, now: Instant): number {
    if (this.#failures === undefined) return 0;
    const times = this.#failures.get(spec);
    if (times === undefined) return 0;
    const recent = times.filter((at) => at > now - FAILURE_MEMORY_MS);
    if (recent.length === 0) this.#failures.delete(spec);
    else if (recent.length < times.length) this.#failures.set(spec, recent);
    return recent.length;
  }

  noteFailure(spec: string, at: Instant): void {
    this.#failures ??= new Map();
    const times = this.#failures.get(spec) ?? [];
    // Written anew, so that the specs stand in the order of their last failures.
    this.#failures.delete(spec);
    this.#failures.set(spec, [...times.slice(1 - FAILURES_TO_AVOID * 2), at]);
    this.#forgetFailures(this.#failures, at - FAILURE_MEMORY_MS);
  }

  /** Of specs that are no more, nobody asks: what is too old goes when another one fails. */
  #forgetFailures(failures: Map<string, readonly Instant[]>, until: Instant): void {
    for (const [spec, times] of failures) {
      if (times.some((at) => at > until)) return;
      failures.delete(spec);
    }
  }

  #count({ request, active }: Holding, sign: 1 | -1): void {
    this.freeNanoCpus -= sign * request.asks.nanoCpus;
    this.freeMemoryBytes -= sign * request.asks.memoryBytes;
    if (request.asks.hostPorts.length > 0) this.#countPorts(request.asks.hostPorts, sign);
    if (!active) return;
    this.activeTasks += sign;
    request.service.count(this, sign);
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
