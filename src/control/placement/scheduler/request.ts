import type { Instant } from '../../../base/index.ts';
import type { ConditionType, ServiceId, TaskId, TaskTemplate } from '../../../model/index.ts';
import type { AffinityCheck } from '../affinity/index.ts';
import type { Candidate, TaskCounts } from './candidate.ts';
import { PendingTasks } from './pending-tasks.ts';
import { type Requirements, RequirementsInterner, tolerating } from './requirements.ts';

/** The scheduling request of a task template. Its tasks are scheduled as one group and fail for the same reasons. */
export interface Request {
  readonly service: ServiceState;
  readonly specVersion: number;
  readonly requirements: Requirements;
  /** The current state of the service's affinity rules. It is set only to explain why a node is rejected. */
  readonly affinity?: AffinityCheck | undefined;
}

const none: readonly never[] = [];

/**
 * The scheduler's state for one service: its task counts by node, its request and its pending groups.
 *
 * The counts are stored here instead of on the nodes, because most services have few tasks and scheduling queries many
 * nodes. This is a hot path (see the `scheduler` benchmark).
 */
export class ServiceState implements TaskCounts {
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

/** The pending tasks that are scheduled together, because they have the same request. */
export class Group extends PendingTasks {
  /** The scheduling request that all its tasks share. */
  request: Request;
  /** Set if the group stands for a single task, which is preassigned or follows its local volumes. */
  readonly onlyTask: TaskId | undefined;
  /** Whether `onlyTask` follows its local volumes. */
  followsVolumes = false;
  /** Priority among blocked groups. The lowest value is retried first. */
  order: number;
  /** Whether the group is in the `GroupQueue`. */
  isMarked = false;
  /** Store time until which the group is skipped after scheduling it threw. */
  quarantinedUntil: Instant = 0;

  constructor(request: Request, order = 0, onlyTask?: TaskId) {
    super();
    this.request = request;
    this.order = order;
    this.onlyTask = onlyTask;
  }

  /** Identifies the group in quarantine reports. */
  get key(): string {
    return this.onlyTask ?? requestKey(this.request);
  }
}

export function createRequest(
  template: TaskTemplate,
  service = new ServiceState(template.ServiceID),
  requirements = new RequirementsInterner().get(template),
): Request {
  return { service, specVersion: template.SpecVersion, requirements };
}

/** Identifies the template of a request. */
export function requestKey({ service, specVersion }: Request): string {
  return `${service.id}.${specVersion}`;
}

/** Returns a request that also accepts the nodes with these conditions. Use it to choose a node, never to reserve one. */
export function withTolerated(request: Request, tolerated: readonly ConditionType[]): Request {
  return tolerated.length === 0 ? request : { ...request, requirements: tolerating(request.requirements, tolerated) };
}
