import { IdMap, type Instant } from '../../../base/index.ts';
import {
  compareStates,
  type GenericResource,
  isTerminal,
  type Node,
  type NodeId,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isAssigned, isLive, isNewer, placementChanged } from '../../replicas/tasks/index.ts';
import { Candidate, FAILURE_WINDOW_MS, type Reservation } from './candidate.ts';
import { ChangedNodes } from './changed-nodes.ts';
import { EligibleNodes, type EligibleSet } from './eligible.ts';
import type { Request } from './request.ts';
import { ServiceStates } from './service-states.ts';

/** A task's reservation and its node. There is one per assigned task, about 64 bytes each. */
export interface TaskEntry extends Reservation {
  readonly request: Request;
  readonly nodeId: NodeId;
  /** The candidate that the reservation is charged to. Undefined while no node with this ID exists. */
  candidate: Candidate | undefined;
}

/** The kinds of change since the last pass that may unblock pending tasks. */
export interface SchedulingChanges {
  /** A node was added or changed, so any blocked group may now fit. */
  nodes: boolean;
  /** Tasks released resources, so groups that lacked capacity may now fit. */
  capacity: boolean;
}

const noResources: readonly GenericResource[] = [];

/**
 * The scheduler's in-memory state: all nodes and the reservation of each task.
 *
 * Syncing a task replaces its entry, so syncs are idempotent. This is a hot path (see the `scheduler` benchmark).
 */
export class NodeSet {
  readonly changedNodes = new ChangedNodes();
  readonly services = new ServiceStates();
  readonly #candidates = new Map<NodeId, Candidate>();
  readonly #entries = new IdMap<TaskId, TaskEntry>();
  readonly #eligible = new EligibleNodes(this.changedNodes);
  /** The task that each start-first replacement takes over from. This is the inverse of `replacedBy`. */
  readonly #predecessors = new Map<TaskId, TaskId>();
  readonly #previousNodes = new Map<TaskId, Candidate>();
  /** Indexes of removed candidates, available for reuse. */
  readonly #freeIndexes: number[] = [];
  #nextIndex = 0;
  /** Increases with every node change that may affect eligibility. */
  #epoch = 0;
  /** Increases whenever a task differs from its recorded entry. */
  taskGeneration = 0;

  /** Returns whether a task is recorded as assigned to a node. */
  readonly hasTask = (id: TaskId): boolean => this.#entries.has(id);

  get epoch(): number {
    return this.#epoch;
  }

  /** Clears all state. The caller must then add the nodes, followed by the tasks. */
  reset(): void {
    this.#candidates.clear();
    this.#entries.clear();
    this.#predecessors.clear();
    this.#previousNodes.clear();
    this.services.clear();
    this.#freeIndexes.length = 0;
    this.#nextIndex = 0;
    this.#eligible.clear();
    this.#epoch++;
  }

  /** Adds a node during the initial load, before any task. A node that is re-added meanwhile is synced later. */
  addNode(node: Node): void {
    if (this.#candidates.has(node.ID)) return;
    const candidate = this.#newCandidate(node);
    this.#candidates.set(node.ID, candidate);
    this.#eligible.evaluate(candidate);
  }

  /** Adds a task during the initial load. For speed, it does not look for an existing entry, so call it only once. */
  addTask(view: View, task: Task): void {
    const entry = createEntry(view, task, this.services);
    if (entry !== undefined) this.#addEntry(task.ID, entry);
    this.recordFailure(task, view.storeTime);
  }

  candidate(id: NodeId): Candidate | undefined {
    return this.#candidates.get(id);
  }

  /**
   * For a pending task of a stop-first update, returns the node on which its predecessor still runs. Only tasks with
   * networks have one, because moving them makes nodes join and leave those networks.
   */
  previousNode(id: TaskId): Candidate | undefined {
    return this.#previousNodes.size === 0 ? undefined : this.#previousNodes.get(id);
  }

  candidates(): Iterable<Candidate> {
    return this.#candidates.values();
  }

  /** Returns the nodes that pass the static filters for a request. The set is valid until a node changes. */
  eligible({ requirements }: Request): EligibleSet {
    return this.#eligible.get(requirements, this.#candidates);
  }

  /** Syncs a node. Task changes must be synced first, because a new node takes over the entries of its tasks. */
  syncNode(view: View, id: NodeId, changes: SchedulingChanges): void {
    const node = view.get('node', id);
    const before = this.#candidates.get(id);
    if (node !== undefined && before !== undefined && !placementChanged(before.node, node)) {
      before.node = node;
      return;
    }
    if (node === undefined && before === undefined) return;
    this.#epoch++;
    changes.nodes = true;
    if (before === undefined) {
      if (node !== undefined) this.#addCandidate(view, this.#newCandidate(node));
    } else if (node === undefined) {
      this.#eligible.remove(before);
      before.isRemoved = true;
      this.#freeIndexes.push(before.index);
      this.#candidates.delete(id);
    } else {
      before.updateNode(node);
      this.#eligible.evaluate(before);
    }
  }

  /** Returns whether a task's entry is already current, which is true after most task changes. */
  isUpToDate(task: Task): boolean {
    const entry = this.#entries.get(task.ID);
    return entry !== undefined && entryMatches(entry, task);
  }

  /** Syncs a task's entry. Returns the previous entry if the task released any of its reservation. */
  syncTask(
    view: View,
    task: Task | undefined,
    id: TaskId,
    now: Instant,
    changes: SchedulingChanges,
  ): TaskEntry | undefined {
    const before = this.#entries.get(id);
    const entry = task === undefined ? undefined : createEntry(view, task, this.services);
    if (before !== undefined) this.#removeEntry(id, before);
    if (entry !== undefined) this.#addEntry(id, entry);
    if (before?.replacedBy !== undefined) this.#setReplacement(id, before.replacedBy);
    this.#syncPredecessor(view, task, id);
    const previousId = task && findPreviousNode(view, task);
    this.#setPreviousNode(id, previousId && this.#candidates.get(previousId));
    if (before === undefined) return undefined;
    if (task !== undefined && entry === undefined) this.recordFailure(task, now);
    if (entry?.active === before.active) return undefined;
    changes.capacity = true;
    return before;
  }

  /** Records a running task as if it were stopping, and had a pending replacement with the same ID. `syncTask` undoes that. */
  syncAsStopping(view: View, task: Task, now: Instant): void {
    this.syncTask(view, { ...task, DesiredState: 'shutdown' }, task.ID, now, { nodes: false, capacity: false });
    if (task.NetworksAttachments !== undefined)
      this.#setPreviousNode(task.ID, task.NodeID && this.#candidates.get(task.NodeID));
  }

  /**
   * Returns a task's actual reservation if the node set records less or none. This happens when a shutdown was dropped
   * and then decided again before the node set was notified.
   */
  unrecordedReservation(view: View, task: Task): TaskEntry | undefined {
    const counted = this.#entries.get(task.ID);
    if (counted?.active === true) return undefined;
    const actual = createEntry(view, task, this.services);
    return actual !== undefined && (counted === undefined || actual.active) ? actual : undefined;
  }

  /** Records the assignment of a task to a node. */
  assign(id: TaskId, candidate: Candidate, request: Request, generic: readonly GenericResource[] = noResources): void {
    this.#addEntry(id, { nodeId: candidate.node.ID, candidate, request, active: true, generic });
    this.#setPreviousNode(id, undefined);
  }

  /** Records a task's failure against its node. Global tasks are excluded, because they have no choice of node. */
  recordFailure(task: Task, now: Instant): void {
    const at = failedAt(task, now);
    if (at !== undefined && task.NodeID !== undefined)
      this.#candidates.get(task.NodeID)?.recordFailure(specKey(task), at);
  }

  /** Records which task, if any, stops once this one runs. */
  #syncPredecessor(view: View, task: Task | undefined, id: TaskId): void {
    const before = this.#predecessors.size === 0 ? undefined : this.#predecessors.get(id);
    const current =
      task !== undefined && mayOverlapPredecessor(task)
        ? [...view.tasksOfSlot(task.ServiceID, task.Slot)].find((other) => isLive(other) && isNewer(task, other))?.ID
        : undefined;
    if (before === current) return;
    if (before !== undefined) this.#setReplacement(before, undefined);
    if (current !== undefined) this.#setReplacement(current, id);
  }

  #setPreviousNode(id: TaskId, candidate: Candidate | undefined): void {
    const before = this.previousNode(id);
    if (before === candidate) return;
    if (before !== undefined) before.returningTasks--;
    if (candidate === undefined) {
      this.#previousNodes.delete(id);
      return;
    }
    candidate.returningTasks++;
    this.#previousNodes.set(id, candidate);
  }

  #setReplacement(id: TaskId, replacedBy: TaskId | undefined): void {
    const entry = this.#entries.get(id);
    if (entry?.active !== true) return;
    entry.candidate?.release(entry);
    if (entry.replacedBy !== undefined) this.#predecessors.delete(entry.replacedBy);
    if (replacedBy !== undefined) this.#predecessors.set(replacedBy, id);
    this.#addEntry(id, { ...entry, replacedBy });
  }

  #newCandidate(node: Node): Candidate {
    return new Candidate(node, this.#freeIndexes.pop() ?? this.#nextIndex++);
  }

  #addCandidate(view: View, candidate: Candidate): void {
    this.#candidates.set(candidate.node.ID, candidate);
    for (const { ID } of view.tasksOfNode(candidate.node.ID)) {
      const entry = this.#entries.get(ID);
      if (entry?.nodeId !== candidate.node.ID) continue;
      entry.candidate?.release(entry);
      entry.candidate = candidate;
      candidate.reserve(entry);
    }
    this.#eligible.evaluate(candidate);
  }

  #addEntry(id: TaskId, entry: TaskEntry): void {
    this.#entries.set(id, entry);
    entry.candidate ??= this.#candidates.get(entry.nodeId);
    entry.candidate?.reserve(entry);
    this.#recordChange(entry.candidate);
  }

  #removeEntry(id: TaskId, entry: TaskEntry): void {
    this.#entries.delete(id);
    if (entry.replacedBy !== undefined) this.#predecessors.delete(entry.replacedBy);
    entry.candidate?.release(entry);
    this.#recordChange(entry.candidate);
    if (entry.request.service.active === 0) this.services.release(entry.request.service);
  }

  #recordChange(candidate: Candidate | undefined): void {
    if (candidate !== undefined && !candidate.isRemoved) this.changedNodes.record(candidate, this.#candidates.size);
  }
}

function findPreviousNode(view: View, task: Task): NodeId | undefined {
  const isUpdate = task.Internal.ByUpdate === true && task.NodeID === undefined && isLive(task);
  if (!isUpdate || task.NetworksAttachments === undefined) return undefined;
  for (const other of view.tasksOfSlot(task.ServiceID, task.Slot))
    if (!isLive(other) && other.Status.State === 'running') return other.NodeID;
  return undefined;
}

/** Reports whether a task may be a start-first replacement that is not running yet. It does not read the slot. */
export function mayOverlapPredecessor(task: Task): boolean {
  const { Internal, Slot, Status } = task;
  if ((Internal.ByUpdate ?? Internal.IsRestart ?? Internal.MoveTo) === undefined) return false;
  return Slot > 0 && isLive(task) && compareStates(Status.State, 'running') < 0;
}

/** Returns whether an entry still matches the task. */
export function entryMatches({ nodeId, request, active }: TaskEntry, task: Task): boolean {
  return (
    nodeId === task.NodeID &&
    request.specVersion === task.Internal.SpecVersion &&
    isAssigned(task) &&
    !isTerminal(task.Status.State) &&
    active === isActive(task)
  );
}

/** Returns a task's reservation on its node, or `undefined` if it is unassigned or has terminated. */
export function createEntry(view: View, task: Task, services: ServiceStates): TaskEntry | undefined {
  if (task.NodeID === undefined || !isAssigned(task) || isTerminal(task.Status.State)) return undefined;
  const request = services.requestForTask(view, task);
  if (request === undefined) return undefined;
  const generic = task.GenericResources ?? noResources;
  return { nodeId: task.NodeID, candidate: undefined, request, active: isActive(task), generic };
}

/** Returns when a task failed, if the failure still counts against its node. */
export function failedAt({ Status, NodeID, Slot, Internal }: Task, now: Instant): Instant | undefined {
  if (Status.State !== 'failed' && Status.State !== 'rejected') return undefined;
  const counts = NodeID !== undefined && Slot !== 0 && Internal.AppliedAt > now - FAILURE_WINDOW_MS;
  return counts ? Internal.AppliedAt : undefined;
}

/** Identifies a task's service and spec version. Such tasks form one group and tend to fail for the same reasons. */
export function specKey(task: Task): string {
  return `${task.ServiceID}.${task.Internal.SpecVersion}`;
}

function isActive(task: Task): boolean {
  return isLive(task) || task.DesiredState === 'complete';
}
