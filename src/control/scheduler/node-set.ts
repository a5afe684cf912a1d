import { IdMap, type Instant } from '../../base/index.ts';
import { type GenericResource, isTerminal, type Node, type NodeId, type Task, type TaskId } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isAssigned, isLive, placementChanged } from '../tasks/index.ts';
import { Candidate, FAILURE_MEMORY_MS, type Holding } from './candidate.ts';
import { EligibleNodes } from './eligible.ts';
import type { Ladder } from './bucket-queue.ts';
import { type Request, ServiceAccounts } from './request.ts';
import { Touched } from './changed-nodes.ts';

/** What a task holds, and where. One for each assigned task: a million times 64 bytes. */
export interface Entry extends Holding {
  readonly nodeId: NodeId;
  /** The node that counts it; none as long as there is no node with this id. */
  candidate: Candidate | undefined;
}

/** What became free or new since the last look, and so who may be placed now. */
export interface News {
  /** A node appeared or changed: anything may fit. */
  nodes: boolean;
  /** Tasks gave something back: what waits for room may fit. */
  room: boolean;
}

const nothing: readonly GenericResource[] = [];

/**
 * The scheduler's account of nodes and of what each task holds there. Kept task by task: reading a task again replaces its entry,
 * so it may be read as often as one likes. Hot path: bench `scheduler`.
 */
export class Books {
  readonly touched = new Touched();
  readonly services = new ServiceAccounts();
  readonly #candidates = new Map<NodeId, Candidate>();
  readonly #entries = new IdMap<TaskId, Entry>();
  readonly #eligible = new EligibleNodes(this.touched);
  /** Numbers of candidates that are gone. */
  readonly #unused: number[] = [];
  #nextNumber = 0;
  /** Moves with every change of a node that may change who is eligible. */
  #epoch = 0;
  /** Moves with every task that is not as this account has it. */
  news = 0;

  /** Whether a task is on a node by this account. */
  readonly holds = (id: TaskId): boolean => this.#entries.has(id);

  get epoch(): number {
    return this.#epoch;
  }

  /** Begins anew; nodes, then tasks are still to be read. */
  start(): void {
    this.#candidates.clear();
    this.#entries.clear();
    this.services.clear();
    this.#unused.length = 0;
    this.#nextNumber = 0;
    this.#eligible.clear();
    this.#epoch++;
  }

  /** A node that was there when the leadership began, before any task is read. One that went and came meanwhile is read with what changed. */
  addNode(node: Node): void {
    if (this.#candidates.has(node.ID)) return;
    const candidate = this.#newCandidate(node);
    this.#candidates.set(node.ID, candidate);
    this.#eligible.judge(candidate);
  }

  /** A task that was there when the leadership began. Each once: a million times, nobody looks for what is not entered yet. */
  addTask(view: View, task: Task): void {
    const entry = entryOf(view, task, this.services);
    if (entry !== undefined) this.#enter(task.ID, entry);
    this.noteFailure(task, view.storeTime);
  }

  candidate(id: NodeId): Candidate | undefined {
    return this.#candidates.get(id);
  }

  candidates(): Iterable<Candidate> {
    return this.#candidates.values();
  }

  /** Nodes that may take such tasks as far as their tasks allow, by the number of their tasks as of now. */
  eligible({ asks }: Request): Ladder {
    return this.#eligible.of(asks, this.#candidates);
  }

  /** To be called when all changes of tasks were read: a node that came is given what the account has for its tasks. */
  readNode(view: View, id: NodeId, news: News): void {
    const node = view.get('node', id);
    const before = this.#candidates.get(id);
    if (node !== undefined && before !== undefined && !placementChanged(before.node, node)) {
      before.node = node;
      return;
    }
    if (node === undefined && before === undefined) return;
    this.#epoch++;
    news.nodes = true;
    if (before === undefined) {
      if (node !== undefined) this.#welcome(view, this.#newCandidate(node));
    } else if (node === undefined) {
      this.#eligible.remove(before);
      before.isGone = true;
      this.#unused.push(before.at);
      this.#candidates.delete(id);
    } else {
      before.describe(node);
      this.#eligible.judge(before);
    }
  }

  /** Whether the account of this task is what reading it would make it: most changes of a task change nothing here. */
  isUpToDate(task: Task): boolean {
    const entry = this.#entries.get(task.ID);
    return entry !== undefined && isAsEntered(entry, task);
  }

  /** Returns what the task held until now when it gives back any of it. */
  readTask(view: View, task: Task | undefined, id: TaskId, now: Instant, news: News): Entry | undefined {
    const before = this.#entries.get(id);
    const entry = task === undefined ? undefined : entryOf(view, task, this.services);
    if (before !== undefined) this.#remove(id, before);
    if (entry !== undefined) this.#enter(id, entry);
    if (before === undefined) return undefined;
    if (task !== undefined && entry === undefined) this.noteFailure(task, now);
    if (entry?.active === before.active) return undefined;
    news.room = true;
    return before;
  }

  /**
   * What a task holds by itself, of which this account counts nothing or less: it was to go, by a decision that came to nothing, and
   * that was decided again before the account was told.
   */
  owedBy(view: View, task: Task): Entry | undefined {
    const counted = this.#entries.get(task.ID);
    if (counted?.active === true) return undefined;
    const held = entryOf(view, task, this.services);
    return held !== undefined && (counted === undefined || held.active) ? held : undefined;
  }

  /** A task is put on a node. */
  place(id: TaskId, candidate: Candidate, request: Request, generic: readonly GenericResource[] = nothing): void {
    this.#enter(id, { nodeId: candidate.node.ID, candidate, request, active: true, generic });
  }

  /** A task that failed speaks against its node for a while; not where it had no choice. */
  noteFailure(task: Task, now: Instant): void {
    const at = failedAt(task, now);
    if (at !== undefined && task.NodeID !== undefined)
      this.#candidates.get(task.NodeID)?.noteFailure(specKey(task), at);
  }

  #newCandidate(node: Node): Candidate {
    return new Candidate(node, this.#unused.pop() ?? this.#nextNumber++);
  }

  #welcome(view: View, candidate: Candidate): void {
    this.#candidates.set(candidate.node.ID, candidate);
    for (const { ID } of view.tasksOfNode(candidate.node.ID)) {
      const entry = this.#entries.get(ID);
      if (entry?.nodeId !== candidate.node.ID) continue;
      entry.candidate?.give(entry);
      entry.candidate = candidate;
      candidate.take(entry);
    }
    this.#eligible.judge(candidate);
  }

  #enter(id: TaskId, entry: Entry): void {
    this.#entries.set(id, entry);
    entry.candidate ??= this.#candidates.get(entry.nodeId);
    entry.candidate?.take(entry);
    this.#noteTouched(entry.candidate);
  }

  #remove(id: TaskId, entry: Entry): void {
    this.#entries.delete(id);
    entry.candidate?.give(entry);
    this.#noteTouched(entry.candidate);
    if (entry.request.service.active === 0) this.services.release(entry.request.service);
  }

  #noteTouched(candidate: Candidate | undefined): void {
    if (candidate !== undefined && !candidate.isGone) this.touched.note(candidate, this.#candidates.size);
  }
}

/** Whether a task holds what was entered for it. */
export function isAsEntered({ nodeId, request, active }: Entry, task: Task): boolean {
  return (
    nodeId === task.NodeID &&
    request.specVersion === task.Internal.SpecVersion &&
    isAssigned(task) &&
    !isTerminal(task.Status.State) &&
    active === isActive(task)
  );
}

/** What the task holds of the node it is on; `undefined` when it is on none or has ended. */
export function entryOf(view: View, task: Task, services: ServiceAccounts): Entry | undefined {
  if (task.NodeID === undefined || !isAssigned(task) || isTerminal(task.Status.State)) return undefined;
  const request = services.requestOf(view, task);
  if (request === undefined) return undefined;
  const generic = task.GenericResources ?? nothing;
  return { nodeId: task.NodeID, candidate: undefined, request, active: isActive(task), generic };
}

/** When a task failed on its node, if that still speaks against the node. */
export function failedAt({ Status, NodeID, Slot, Internal }: Task, now: Instant): Instant | undefined {
  if (Status.State !== 'failed' && Status.State !== 'rejected') return undefined;
  const speaks = NodeID !== undefined && Slot !== 0 && Internal.AppliedAt > now - FAILURE_MEMORY_MS;
  return speaks ? Internal.AppliedAt : undefined;
}

/** Tasks of one service and spec version: placed as one group, and failing for the same reasons. */
export function specKey(task: Task): string {
  return `${task.ServiceID}.${task.Internal.SpecVersion}`;
}

function isActive(task: Task): boolean {
  return isLive(task) || task.DesiredState === 'complete';
}
