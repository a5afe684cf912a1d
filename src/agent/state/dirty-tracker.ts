import type { EndpointRecord, TaskId } from '../../model/index.ts';
import type { AgentRecord, StateChange, StateHead, TaskRecord } from './state.ts';

/** Limits per frame of the state file, chosen so that encoding a frame takes about 1 ms. */
const MAX_FRAME_TASKS = 250;
const MAX_FRAME_TEMPLATES = 50;
const MAX_FRAME_RECORDS = 1_000;

/** Provides the agent's current state for persistence. */
export interface StateSource {
  head(): StateHead;
  task(id: TaskId): TaskRecord | undefined;
  template(key: string): AgentRecord['templates'][number] | undefined;
  endpointRecord(key: string): EndpointRecord | undefined;
  /** Returns the full state. Scans all tasks. */
  snapshot(): AgentRecord;
}

/** How much of a task must be written, from least to most. */
type TaskMark = 'acknowledged' | 'status' | 'full';
const weight: Readonly<Record<TaskMark, number>> = { acknowledged: 0, status: 1, full: 2 };

/** Tracks which keys changed since the last write, so that the cost of a write is proportional to the changes. */
export class DirtyTracker {
  #head = false;
  #all = false;
  readonly #tasks = new Map<TaskId, TaskMark>();
  readonly #templates = new Set<string>();
  readonly #endpointRecords = new Set<string>();

  get isEmpty(): boolean {
    const dirtyCount = this.#tasks.size + this.#templates.size + this.#endpointRecords.size;
    return !this.#head && !this.#all && dirtyCount === 0;
  }

  /** Whether the full state must be rewritten. */
  get isAllDirty(): boolean {
    return this.#all;
  }

  markAll(): void {
    this.#all = true;
  }

  markHead(): void {
    this.#head = true;
  }

  /** Marks a task that was added, reassigned or removed. */
  markTask(id: TaskId): void {
    this.#mark(id, 'full');
  }

  markStatus(id: TaskId): void {
    this.#mark(id, 'status');
  }

  markAcknowledged(id: TaskId): void {
    this.#mark(id, 'acknowledged');
  }

  markTemplate(key: string): void {
    this.#templates.add(key);
  }

  markEndpointRecord(key: string): void {
    this.#endpointRecords.add(key);
  }

  clear(): void {
    this.#head = false;
    this.#all = false;
    this.#tasks.clear();
    this.#templates.clear();
    this.#endpointRecords.clear();
  }

  /** Returns the current values of everything marked. The last change includes the head if it is marked. */
  changes(source: StateSource): StateChange[] {
    const tasks: TaskRecord[] = [];
    const statuses: Array<readonly [TaskId, NonNullable<TaskRecord['status']>]> = [];
    const acknowledged: TaskId[] = [];
    const removedTasks: TaskId[] = [];
    for (const [id, mark] of this.#tasks) {
      const record = source.task(id);
      if (record === undefined) removedTasks.push(id);
      else if (mark === 'full' || record.status === undefined) tasks.push(record);
      else {
        if (mark === 'status') statuses.push([id, record.status]);
        if (record.isAcknowledged) acknowledged.push(id);
      }
    }
    const templates = [];
    const removedTemplates: string[] = [];
    for (const key of this.#templates) {
      const template = source.template(key);
      if (template === undefined) removedTemplates.push(key);
      else templates.push(template);
    }
    const endpointRecords: EndpointRecord[] = [];
    const removedEndpointRecords: string[] = [];
    for (const key of this.#endpointRecords) {
      const endpointRecord = source.endpointRecord(key);
      if (endpointRecord === undefined) removedEndpointRecords.push(key);
      else endpointRecords.push(endpointRecord);
    }
    const frames = splitIntoFrames({ tasks, templates, endpointRecords });
    const statusFrames: StateChange[] = [];
    for (let from = 0; from < statuses.length; from += MAX_FRAME_TASKS)
      statusFrames.push({ statuses: statuses.slice(from, from + MAX_FRAME_TASKS) });
    const last = {
      acknowledged,
      removedTasks,
      removedTemplates,
      removedEndpointRecords,
      ...(this.#head && { head: source.head() }),
    };
    return [...frames, ...statusFrames, last];
  }

  #mark(id: TaskId, mark: TaskMark): void {
    const existing = this.#tasks.get(id);
    if (existing === undefined || weight[existing] < weight[mark]) this.#tasks.set(id, mark);
  }
}

/** Converts a full record into changes that rebuild it from an empty state. */
export function snapshotChanges({ tasks, templates, endpointRecords = [], ...head }: AgentRecord): StateChange[] {
  return [...splitIntoFrames({ tasks, templates, endpointRecords }), { head }];
}

function splitIntoFrames({
  tasks,
  templates,
  endpointRecords,
}: Required<Pick<AgentRecord, 'tasks' | 'templates' | 'endpointRecords'>>): StateChange[] {
  const frames: StateChange[] = [];
  for (let from = 0; from < endpointRecords.length; from += MAX_FRAME_RECORDS)
    frames.push({ endpointRecords: endpointRecords.slice(from, from + MAX_FRAME_RECORDS) });
  for (let from = 0; from < templates.length; from += MAX_FRAME_TEMPLATES)
    frames.push({ templates: templates.slice(from, from + MAX_FRAME_TEMPLATES) });
  for (let from = 0; from < tasks.length; from += MAX_FRAME_TASKS)
    frames.push({ tasks: tasks.slice(from, from + MAX_FRAME_TASKS) });
  return frames;
}
