import type { Cancel } from '../../base/index.ts';
import type { NetworkFact, NodeId, TaskId, TaskTemplate } from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import type { HeldAssignments } from '../session/assignment-cache.ts';
import { isPlacedAnew } from '../session/reconcile.ts';
import type { TaskMachine } from '../task/events.ts';
import type { StateSource } from './dirty-tracker.ts';
import type { AgentRecord, StateHead, TaskRecord } from './state.ts';

export interface WorkerStateOptions {
  readonly nodeId: NodeId;
  /** The boot whose ends are all known. */
  readonly bootId: () => string;
  readonly held: HeldAssignments;
  readonly entryOf: (taskId: TaskId) => TaskEntry | undefined;
  /** No manager has confirmed the task's status yet. */
  readonly isPending: (taskId: TaskId) => boolean;
}

/** What of a worker is to be remembered: the held tasks with their statuses. */
export class WorkerState implements StateSource {
  readonly #options: WorkerStateOptions;

  constructor(options: WorkerStateOptions) {
    this.#options = options;
  }

  head(): StateHead {
    const { nodeId, bootId, held } = this.#options;
    return { nodeId, bootId: bootId(), ...(held.fence === undefined ? {} : { fence: held.fence }) };
  }

  task(id: TaskId): TaskRecord | undefined {
    const { held, entryOf, isPending } = this.#options;
    const told = held.tasks.get(id);
    if (told === undefined) return undefined;
    const isAcknowledged = !isPending(id);
    const entry = entryOf(id);
    if (entry === undefined) return { assigned: told, isAcknowledged };
    const { task, machine } = entry;
    // Until the container of its former place is gone: the next process has to find the difference, too.
    const assigned = machine.isRemoved && isPlacedAnew(task, told) ? task : told;
    return { assigned, status: machine.status, isAcknowledged };
  }

  template(key: string): TaskTemplate | undefined {
    return this.#options.held.templates.get(key);
  }

  fact(key: string): NetworkFact | undefined {
    return this.#options.held.facts.get(key);
  }

  whole(): AgentRecord {
    const { held } = this.#options;
    const tasks: TaskRecord[] = [];
    for (const id of held.tasks.keys()) {
      const record = this.task(id);
      if (record !== undefined) tasks.push(record);
    }
    // Also those that no task names yet: of a set that comes in parts they come first, and are not marked again for their tasks.
    const facts = [...held.facts.values()];
    return { ...this.head(), tasks, templates: [...held.templates.values()], ...(facts.length > 0 && { facts }) };
  }
}

/** A task's machine and what belongs to it in this process. */
export interface TaskEntry {
  /** As its container was, or is being, made for it. */
  readonly task: AssignedTask;
  /** Known from an earlier process, which may have told more of it than it had written. */
  readonly isRestored: boolean;
  /** Kept here too: the managers withdraw it before a removed task has stopped by it. */
  template: TaskTemplate | undefined;
  machine: TaskMachine;
  /** Gives up the step under way. */
  giveUp: AbortController | undefined;
  cancelAlarm: Cancel | undefined;
}
