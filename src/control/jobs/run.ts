import { desiredReplicas, isTerminal, maxConcurrent, type Service, type Task, type TaskId } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import { isLive, isOfRun, stopTask } from '../tasks/index.ts';

/**
 * What is known of the present run of a replicated job: read once from its tasks, part by part, then kept by their changes, which may be told twice.
 * 40 bytes a completion.
 */
export class JobRun {
  /** `Version.Index` of the service whose spec began the run. */
  readonly version: number;
  /** Tasks of earlier runs that are to be given up; taken out as that is decided. */
  readonly leftovers: TaskId[] = [];
  /** Something is not as it was noted: to be read again. */
  isStale = false;
  readonly #service: Service;
  readonly #concurrent: number;
  readonly #completions: number;
  /** Slots that have a task of this run: to come, done or given up. */
  readonly #used = new Set<number>();
  /** By the revision at which it was seen last. */
  readonly #live = new Map<TaskId, number>();
  /** Slots whose tasks were not read yet. */
  readonly #unread: number[];
  /** All slots below are used. */
  #lowest = 0;

  constructor(view: View, service: Service) {
    this.#unread = [...view.slotsOfService(service.ID)];
    this.version = service.Version.Index;
    this.#service = service;
    this.#concurrent = maxConcurrent(service.Spec);
    this.#completions = desiredReplicas(service.Spec);
  }

  /** Whether all tasks were read, which happens once a run, and once a leadership. */
  get isRead(): boolean {
    return this.#unread.length === 0;
  }

  /** Reads on until some `limit` tasks were looked at; how many it were. */
  readOn(view: View, limit: number): number {
    let walked = 0;
    while (walked < limit) {
      const slot = this.#unread.pop();
      if (slot === undefined) break;
      for (const task of view.tasksOfSlot(this.#service.ID, slot)) {
        walked++;
        if (this.has(task)) this.note(task);
        // Nothing of earlier runs runs on, and the history of slots that the job has no more goes.
        else if (isLeftover(task) || task.Slot >= this.#completions) this.leftovers.push(task.ID);
      }
    }
    return walked;
  }

  /** Whether the task belongs to this run. */
  has(task: Task): boolean {
    return isOfRun(this.#service, task);
  }

  /**
   * Takes a task of this run as it is now. Whether that may make room for another: an order to give it up does once it is committed,
   * since it may come to nothing while what was begun in its place does not.
   */
  note(task: Task): boolean {
    const { ID, Internal } = task;
    this.#used.add(task.Slot);
    if (!isLive(task)) return this.#live.get(ID) !== Internal.Revision && this.#live.delete(ID);
    this.#live.set(ID, Internal.Revision);
    return false;
  }

  /** A task of this run is gone: ended attempts go as history, others were never committed. Whether that may make room for another. */
  noteGone(task: Task): boolean {
    this.isStale ||= task.Status.State === 'complete' || (isLive(task) && this.#live.has(task.ID));
    return this.#live.delete(task.ID);
  }

  /** The slots to begin now, `limit` at most, lowest first. Nothing is noted of them: their tasks will be. */
  slotsToBegin(limit: number): number[] {
    const left = Math.min(this.#concurrent - this.#live.size, this.#completions - this.#used.size, limit);
    while (this.#used.has(this.#lowest)) this.#lowest++;
    const slots: number[] = [];
    for (let slot = this.#lowest; slots.length < left; slot++) if (!this.#used.has(slot)) slots.push(slot);
    return slots;
  }
}

/** Whether a task of an earlier run is still to be given up: it is wanted, or something of it may run. */
export function isLeftover(task: Task): boolean {
  return task.DesiredState !== 'remove' && (isLive(task) || !isTerminal(task.Status.State));
}

/** What becomes of a task when a new run of its job begins: it is removed, or, having ended in a place that stays, it is history. */
export function leaveRun(task: Task, isPlaceKept: boolean): readonly Transaction[] {
  return stopTask(task, isTerminal(task.Status.State) && isPlaceKept ? 'shutdown' : 'remove');
}
