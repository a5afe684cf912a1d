import type { ServiceId } from '../../model/index.ts';
import type { Candidate } from './candidate.ts';
import type { Group } from './group.ts';
import type { Request } from './request.ts';

const none: readonly never[] = [];

/**
 * What the scheduler keeps of a service: its tasks by node, what they ask for, and who of them waits. Kept here and not with the
 * nodes, since most services have few tasks, and who places them asks of many nodes. Hot path: bench `scheduler`.
 */
export class ServiceAccount {
  readonly id: ServiceId;
  /** Tasks that shall run, on all nodes. */
  active = 0;
  /** That of the spec asked for last; those of a roll-out's other spec are few enough to be made anew. */
  request: Request | undefined;
  /** Those that may go to any node, one a spec. */
  groups: readonly Group[] = none;
  /** The one node with tasks, as long as it is the only one. */
  #node: Candidate | undefined;
  #onNode = 0;
  #byNode: Map<Candidate, number> | undefined;

  constructor(id: ServiceId) {
    this.id = id;
  }

  /** Tasks that shall run on a node. */
  activeOn(candidate: Candidate): number {
    if (this.#byNode === undefined) return candidate === this.#node ? this.#onNode : 0;
    return this.#byNode.get(candidate) ?? 0;
  }

  count(candidate: Candidate, by: 1 | -1): void {
    this.active += by;
    if (this.#byNode === undefined && (this.#onNode === 0 || this.#node === candidate)) {
      this.#node = candidate;
      this.#onNode += by;
      return;
    }
    if (this.#byNode === undefined) {
      this.#byNode = new Map();
      if (this.#node !== undefined) this.#byNode.set(this.#node, this.#onNode);
    }
    const count = (this.#byNode.get(candidate) ?? 0) + by;
    if (count === 0) this.#byNode.delete(candidate);
    else this.#byNode.set(candidate, count);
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
      this.groups.length === 1 && this.groups[0] === group ? none : this.groups.filter((one) => one !== group);
  }
}
