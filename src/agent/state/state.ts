import {
  type NetworkFact,
  type NodeId,
  networkFactKey,
  type TaskId,
  type TaskStatus,
  type TaskTemplate,
} from '../../model/index.ts';
import type { AssignedTask, Fence } from '../../rpc/index.ts';
import { templateKey } from '../session/reconcile.ts';

export interface TaskRecord {
  readonly assigned: AssignedTask;
  /** The agent's own last status; absent until it has one. */
  readonly status?: TaskStatus;
  /** A manager has confirmed that status. */
  readonly isAcknowledged: boolean;
}

export interface StateHead {
  readonly nodeId: NodeId;
  /** The machine's boot in which it was written; another one means that every container has died. */
  readonly bootId: string;
  readonly fence?: Fence;
}

/** What the agent remembers across restarts. Registry credentials are left out: no secret reaches its file. */
export interface AgentRecord extends StateHead {
  readonly tasks: readonly TaskRecord[];
  readonly templates: readonly TaskTemplate[];
  /** Absent in files of before there were any. */
  readonly facts?: readonly NetworkFact[];
}

/** What changed of a record. Absent fields did not. */
export interface StateChange {
  readonly head?: StateHead;
  readonly tasks?: readonly TaskRecord[];
  /** New statuses of known tasks; no manager has confirmed them. */
  readonly statuses?: ReadonlyArray<readonly [TaskId, TaskStatus]>;
  readonly acknowledged?: readonly TaskId[];
  readonly removedTasks?: readonly TaskId[];
  readonly templates?: readonly TaskTemplate[];
  readonly removedTemplates?: readonly string[];
  readonly facts?: readonly NetworkFact[];
  readonly removedFacts?: readonly string[];
}

/** Where a record is put together again from its changes, in their order. */
export class StateBuilder {
  #head: StateHead | undefined;
  readonly #tasks = new Map<TaskId, TaskRecord>();
  readonly #templates = new Map<string, TaskTemplate>();
  readonly #facts = new Map<string, NetworkFact>();

  apply(change: StateChange): void {
    this.#head = change.head ?? this.#head;
    for (const record of change.tasks ?? []) this.#tasks.set(record.assigned.ID, record);
    for (const [id, status] of change.statuses ?? []) this.#amend(id, { status, isAcknowledged: false });
    for (const id of change.acknowledged ?? []) this.#amend(id, { isAcknowledged: true });
    for (const id of change.removedTasks ?? []) this.#tasks.delete(id);
    for (const template of change.templates ?? []) this.#templates.set(templateKey(template), template);
    for (const key of change.removedTemplates ?? []) this.#templates.delete(key);
    for (const fact of change.facts ?? []) this.#facts.set(networkFactKey(fact), fact);
    for (const key of change.removedFacts ?? []) this.#facts.delete(key);
  }

  /** `undefined` when nothing said whose record it is. */
  record(): AgentRecord | undefined {
    if (this.#head === undefined) return undefined;
    const [tasks, templates] = [[...this.#tasks.values()], [...this.#templates.values()]];
    return { ...this.#head, tasks, templates, ...(this.#facts.size > 0 && { facts: [...this.#facts.values()] }) };
  }

  #amend(id: TaskId, fields: Partial<TaskRecord>): void {
    const known = this.#tasks.get(id);
    if (known !== undefined) this.#tasks.set(id, { ...known, ...fields });
  }
}
