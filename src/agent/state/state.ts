import {
  type EndpointRecord,
  endpointRecordKey,
  type NodeId,
  type TaskId,
  type TaskStatus,
  type TaskTemplate,
} from '../../model/index.ts';
import type { AssignedTask, Fence } from '../../rpc/index.ts';
import { templateKey } from '../session/reconcile.ts';

export interface TaskRecord {
  readonly assigned: AssignedTask;
  /** The last status that the agent produced. Omitted until there is one. */
  readonly status?: TaskStatus;
  /** Whether a manager has acknowledged `status`. */
  readonly isAcknowledged: boolean;
  /** When the task's lease expires, in milliseconds since the host's boot. It is omitted while the lease is being renewed. */
  readonly leaseEnd?: number;
}

export interface StateHead {
  readonly nodeId: NodeId;
  /** The host's boot ID at the time of the write. A different boot ID means that all containers have died. */
  readonly bootId: string;
  readonly fence?: Fence;
}

/** The state that the agent persists across restarts. Registry credentials are never written to the file. */
export interface AgentRecord extends StateHead {
  readonly tasks: readonly TaskRecord[];
  readonly templates: readonly TaskTemplate[];
  /** Omitted if there are none. */
  readonly endpointRecords?: readonly EndpointRecord[];
}

/** A delta to an `AgentRecord`. Omitted fields are unchanged. */
export interface StateChange {
  readonly head?: StateHead;
  readonly tasks?: readonly TaskRecord[];
  /** New, unacknowledged statuses of existing tasks. */
  readonly statuses?: ReadonlyArray<readonly [TaskId, TaskStatus]>;
  readonly acknowledged?: readonly TaskId[];
  readonly removedTasks?: readonly TaskId[];
  readonly templates?: readonly TaskTemplate[];
  readonly removedTemplates?: readonly string[];
  readonly endpointRecords?: readonly EndpointRecord[];
  readonly removedEndpointRecords?: readonly string[];
}

/** Rebuilds an `AgentRecord` by applying its changes in order. */
export class StateBuilder {
  #head: StateHead | undefined;
  readonly #tasks = new Map<TaskId, TaskRecord>();
  readonly #templates = new Map<string, TaskTemplate>();
  readonly #endpointRecords = new Map<string, EndpointRecord>();

  apply(change: StateChange): void {
    this.#head = change.head ?? this.#head;
    for (const record of change.tasks ?? []) this.#tasks.set(record.assigned.ID, record);
    for (const [id, status] of change.statuses ?? []) this.#amend(id, { status, isAcknowledged: false });
    for (const id of change.acknowledged ?? []) this.#amend(id, { isAcknowledged: true });
    for (const id of change.removedTasks ?? []) this.#tasks.delete(id);
    for (const template of change.templates ?? []) this.#templates.set(templateKey(template), template);
    for (const key of change.removedTemplates ?? []) this.#templates.delete(key);
    for (const endpointRecord of change.endpointRecords ?? [])
      this.#endpointRecords.set(endpointRecordKey(endpointRecord), endpointRecord);
    for (const key of change.removedEndpointRecords ?? []) this.#endpointRecords.delete(key);
  }

  /** Returns the record, or `undefined` if no change included a head. */
  record(): AgentRecord | undefined {
    if (this.#head === undefined) return undefined;
    const [tasks, templates] = [[...this.#tasks.values()], [...this.#templates.values()]];
    return {
      ...this.#head,
      tasks,
      templates,
      ...(this.#endpointRecords.size > 0 && { endpointRecords: [...this.#endpointRecords.values()] }),
    };
  }

  #amend(id: TaskId, fields: Partial<TaskRecord>): void {
    const existing = this.#tasks.get(id);
    if (existing !== undefined) this.#tasks.set(id, { ...existing, ...fields });
  }
}
