import type { Cancel } from '../../base/index.ts';
import type { EndpointRecord, NodeId, TaskId, TaskTemplate } from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import type { AssignmentCache } from '../session/assignment-cache.ts';
import { isReassigned } from '../session/reconcile.ts';
import type { TaskMachine } from '../task/events.ts';
import type { StateSource } from './dirty-tracker.ts';
import type { AgentRecord, StateHead, TaskRecord } from './state.ts';

export interface TaskManagerStateOptions {
  readonly nodeId: NodeId;
  /** Returns the boot ID to persist: the boot for which all container exits have been accounted for. */
  readonly bootId: () => string;
  readonly assignments: AssignmentCache;
  readonly getEntry: (taskId: TaskId) => TaskEntry | undefined;
  /** Returns whether the task's status is still unacknowledged. */
  readonly isPending: (taskId: TaskId) => boolean;
  readonly leaseEndOf: (taskId: TaskId) => number | undefined;
}

/** The task manager's persistent state: the assigned tasks and their statuses. */
export class TaskManagerState implements StateSource {
  readonly #options: TaskManagerStateOptions;

  constructor(options: TaskManagerStateOptions) {
    this.#options = options;
  }

  head(): StateHead {
    const { nodeId, bootId, assignments } = this.#options;
    return { nodeId, bootId: bootId(), ...(assignments.fence === undefined ? {} : { fence: assignments.fence }) };
  }

  task(id: TaskId): TaskRecord | undefined {
    const { assignments, getEntry, isPending, leaseEndOf } = this.#options;
    const latest = assignments.tasks.get(id);
    if (latest === undefined) return undefined;
    const isAcknowledged = !isPending(id);
    const entry = getEntry(id);
    if (entry === undefined) return { assigned: latest, isAcknowledged };
    const { task, machine } = entry;
    // Keep the old assignment until its container is removed, so that a restarted agent also detects the reassignment.
    const assigned = machine.isRemoved && isReassigned(task, latest) ? task : latest;
    const leaseEnd = leaseEndOf(id);
    return { assigned, status: machine.status, isAcknowledged, ...(leaseEnd !== undefined && { leaseEnd }) };
  }

  template(key: string): TaskTemplate | undefined {
    return this.#options.assignments.templates.get(key);
  }

  endpointRecord(key: string): EndpointRecord | undefined {
    return this.#options.assignments.endpointRecords.get(key);
  }

  snapshot(): AgentRecord {
    const { assignments } = this.#options;
    const tasks: TaskRecord[] = [];
    for (const id of assignments.tasks.keys()) {
      const record = this.task(id);
      if (record !== undefined) tasks.push(record);
    }
    // Include templates that no task refers to yet. In a chunked set they arrive first, and they are not marked again
    // when their tasks arrive.
    const endpointRecords = [...assignments.endpointRecords.values()];
    return {
      ...this.head(),
      tasks,
      templates: [...assignments.templates.values()],
      ...(endpointRecords.length > 0 && { endpointRecords }),
    };
  }
}

/** A task's state machine and its runtime state in this process. */
export interface TaskEntry {
  /** The assignment that the container was, or is being, created from. */
  readonly task: AssignedTask;
  /** Whether the task came from the state file. The previous process may have reported a later state than it saved. */
  readonly isRestored: boolean;
  /** Stopping a task needs its template, which managers remove before a removed task has stopped. */
  template: TaskTemplate | undefined;
  machine: TaskMachine;
  /** Aborts the step in flight. */
  stepAbort: AbortController | undefined;
  cancelTimer: Cancel | undefined;
}
