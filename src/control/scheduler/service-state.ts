import type { ServiceId } from '../../model/index.ts';
import type { Candidate } from './candidate.ts';
import type { Group } from './group.ts';
import type { Request } from './request.ts';

const none: readonly never[] = [];

/**
 * The scheduler's state for one service: its task counts by node, its request and its pending groups.
 *
 * The counts are stored here instead of on the nodes, because most services have few tasks and scheduling queries many
 * nodes. This is a hot path (see the `scheduler` benchmark).
 */
export class ServiceState {
  readonly id: ServiceId;
  /** Number of active tasks across all nodes. */
  active = 0;
  /** The two most recently created requests. A rolling update alternates between its old and its new spec. */
  request: Request | undefined;
  earlierRequest: Request | undefined;
  /** The groups of pending tasks that are not preassigned, one per spec. */
  groups: readonly Group[] = none;
  /** Fast path for a service whose tasks are all on one node. */
  #node: Candidate | undefined;
  #onNode = 0;
  #byNode: Map<Candidate, number> | undefined;
  /** The number of active tasks on each node that stop once their replacement runs. */
  #replaced: Map<Candidate, number> | undefined;

  constructor(id: ServiceId) {
    this.id = id;
  }

  /** Returns the number of the service's active tasks on a node. */
  activeOn(candidate: Candidate): number {
    if (this.#byNode === undefined) return candidate === this.#node ? this.#onNode : 0;
    return this.#byNode.get(candidate) ?? 0;
  }

  /** Returns the number of the service's active tasks on each node that has any. */
  activeByNode(): Iterable<readonly [Candidate, number]> {
    return this.#byNode ?? (this.#node === undefined || this.#onNode === 0 ? none : [[this.#node, this.#onNode]]);
  }

  count(candidate: Candidate, delta: 1 | -1): void {
    this.active += delta;
    if (this.#byNode === undefined && (this.#onNode === 0 || this.#node === candidate)) {
      this.#node = candidate;
      this.#onNode += delta;
      return;
    }
    if (this.#byNode === undefined) {
      this.#byNode = new Map();
      if (this.#node !== undefined) this.#byNode.set(this.#node, this.#onNode);
    }
    const count = (this.#byNode.get(candidate) ?? 0) + delta;
    if (count === 0) this.#byNode.delete(candidate);
    else this.#byNode.set(candidate, count);
  }

  /** Like `activeOn`, but without the tasks that are being replaced. Spreading uses this count. */
  stayingOn(candidate: Candidate): number {
    return this.activeOn(candidate) - (this.#replaced?.get(candidate) ?? 0);
  }

  countReplaced(candidate: Candidate, delta: 1 | -1): void {
    this.#replaced ??= new Map();
    const count = (this.#replaced.get(candidate) ?? 0) + delta;
    if (count === 0) this.#replaced.delete(candidate);
    else this.#replaced.set(candidate, count);
  }

  groupOf(specVersion: number): Group | undefined {
    for (const group of this.groups) if (group.request.specVersion === specVersion) return group;
    return undefined;
  }

  add(group: Group): void {
    this.groups = this.groups.length === 0 ? [group] : [...this.groups, group];
  }

  drop(group: Group): void {
    this.groups =
      this.groups.length === 1 && this.groups[0] === group ? none : this.groups.filter((other) => other !== group);
  }
}
