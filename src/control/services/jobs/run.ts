import {
  desiredReplicas,
  isTerminal,
  maxConcurrent,
  type Service,
  type Task,
  type TaskId,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { isInCurrentIteration, isLive, stopTask } from '../../replicas/tasks/index.ts';

/**
 * The cached state of a replicated job's current run. It is loaded incrementally from the job's tasks and then updated
 * from their changes, which may be delivered twice. Uses about 40 bytes per completion.
 */
export class JobRun {
  /** `Version.Index` of the service whose spec started the run. */
  readonly version: number;
  /** Tasks of earlier runs that must be stopped or removed. The loop pops them as it handles them. */
  readonly leftovers: TaskId[] = [];
  /** Whether the cache no longer matches the store and must be reloaded. */
  isStale = false;
  readonly #service: Service;
  readonly #concurrent: number;
  readonly #completions: number;
  /** Slots that have a task of this run, whether it is live, complete or permanently failed. */
  readonly #used = new Set<number>();
  /** Live tasks and the revision at which each was last seen. */
  readonly #live = new Map<TaskId, number>();
  /** Slots whose tasks have not been loaded yet. */
  readonly #unloadedSlots: number[];
  /** Every slot below this one is used. */
  #lowest = 0;

  constructor(view: View, service: Service) {
    this.#unloadedSlots = [...view.slotsOfService(service.ID)];
    this.version = service.Version.Index;
    this.#service = service;
    this.#concurrent = service.Internal.SkippedRun ? 0 : maxConcurrent(service.Spec);
    this.#completions = desiredReplicas(service.Spec);
  }

  /** Whether all tasks are loaded. Loading happens once per run and once per leadership term. */
  get isLoaded(): boolean {
    return this.#unloadedSlots.length === 0;
  }

  /** Loads more slots until about `limit` tasks have been scanned, and returns that count. */
  loadMore(view: View, limit: number): number {
    let scanned = 0;
    while (scanned < limit) {
      const slot = this.#unloadedSlots.pop();
      if (slot === undefined) break;
      for (const task of view.tasksOfSlot(this.#service.ID, slot)) {
        scanned++;
        if (this.has(task)) this.update(task);
        // Stop the tasks of earlier runs, and delete the history of slots that the job no longer has.
        else if (isLeftover(task) || task.Slot >= this.#completions) this.leftovers.push(task.ID);
      }
    }
    return scanned;
  }

  /** Returns whether the task belongs to this run. */
  has(task: Task): boolean {
    return isInCurrentIteration(this.#service, task);
  }

  /**
   * Records the current state of a task of this run and returns whether that may free capacity for another.
   *
   * A shutdown frees capacity only after it commits. Otherwise it could be dropped while the next task's creation
   * succeeds.
   */
  update(task: Task): boolean {
    const { ID, Internal } = task;
    this.#used.add(task.Slot);
    if (!isLive(task)) return this.#live.get(ID) !== Internal.Revision && this.#live.delete(ID);
    this.#live.set(ID, Internal.Revision);
    return false;
  }

  /**
   * Records the deletion of a task of this run and returns whether that may free capacity. Failed attempts are deleted
   * as history; other tasks disappear because they were never committed.
   */
  onTaskDeleted(task: Task): boolean {
    this.isStale ||= task.Status.State === 'complete' || (isLive(task) && this.#live.has(task.ID));
    return this.#live.delete(task.ID);
  }

  /** Returns up to `limit` slots to start now, lowest first. They count as used once their tasks are recorded. */
  slotsToStart(limit: number): number[] {
    const count = Math.min(this.#concurrent - this.#live.size, this.#completions - this.#used.size, limit);
    while (this.#used.has(this.#lowest)) this.#lowest++;
    const slots: number[] = [];
    for (let slot = this.#lowest; slots.length < count; slot++) if (!this.#used.has(slot)) slots.push(slot);
    return slots;
  }
}

/** Returns whether a task of an earlier run still has to be stopped, because it is live or may be running. */
export function isLeftover(task: Task): boolean {
  return task.DesiredState !== 'remove' && (isLive(task) || !isTerminal(task.Status.State));
}

/** Retires a task when a new run starts. It is kept as history only if it has terminated and its slot remains. */
export function retireTask(task: Task, keepsSlot: boolean): readonly Transaction[] {
  return stopTask(task, isTerminal(task.Status.State) && keepsSlot ? 'shutdown' : 'remove');
}
