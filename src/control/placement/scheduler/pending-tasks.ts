import type { Instant } from '../../../base/index.ts';
import type { Task, TaskId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isLive } from '../../replicas/tasks/index.ts';
import { MAX_CHANGES_PER_PASS } from '../../runtime/worklist.ts';

/** Number of dequeued tasks from which the list may be compacted. Copying then costs no more than dequeuing did. */
const COMPACTION_THRESHOLD = 1_024;

/** A large group keeps its reason for this long per task, which limits it to 100 rewritten tasks per second. */
const REASON_HOLD_MS_PER_TASK = 10;

/** Why no node can take another task of a group, and the node set state for which that was determined. */
export interface Blocked {
  /** Whether resources freed by other tasks may unblock the group. */
  readonly dependsOnTasks: boolean;
  readonly text: string;
  readonly advice: string;
  readonly epoch: number;
  readonly changeSequence: number;
}

/**
 * A FIFO queue of the pending tasks of a group, and the reason why they are blocked.
 *
 * Tasks are dequeued one at a time, so a change that makes room for one task does not scan the thousands behind it.
 * Tasks that no longer need scheduling are dropped when they reach the head.
 */
export class PendingTasks {
  blocked: Blocked | undefined;
  /** Whether a task may be queued twice. The duplicate is skipped if the task is already assigned. */
  #mayHaveDuplicates = false;
  /** The tasks as they were enqueued. An entry is replaced by its ID once it has been looked up. */
  #tasks: (Task | TaskId)[] = [];
  /** The task generation at which the first task was enqueued. */
  #generation = 0;
  /** Index of the first waiting task. */
  #next = 0;
  /** Index of the first task that has not been given the current reason. */
  #firstUnreported = 0;
  #reason: string | undefined;
  #reasonSince: Instant = 0;
  /** Queued tasks that have a reason. A skipped task is removed, because it returns if its shutdown is dropped. */
  #reported: Set<TaskId> | undefined;

  get size(): number {
    return this.#tasks.length - this.#next;
  }

  /**
   * Enqueues a task. Returns false if it is already queued and has the current reason, so that no retry is needed.
   *
   * @param mayBeQueued Whether the task may be queued already. A task whose assignment was dropped is not.
   * @param generation A counter that increases whenever a task changes.
   */
  add(task: Task, mayBeQueued: boolean, generation: number): boolean {
    const hasCurrentReason = this.blocked !== undefined && task.Status.Err === this.#reason;
    if (mayBeQueued && hasCurrentReason && this.#reported?.has(task.ID) === true) return false;
    if (mayBeQueued) this.#mayHaveDuplicates = true;
    if (this.#tasks.length > 0) {
      this.#tasks.push(task);
      return true;
    }
    this.#generation = generation;
    // Pushing to an empty array allocates 17 elements, and most groups have one task.
    this.#tasks = [task];
    return true;
  }

  /**
   * Returns the task at the head of the queue without dequeuing it. `isPlaced` reports assignments that the view does
   * not show yet.
   *
   * The view is not consulted while `generation` is unchanged, because a lookup among a million tasks is the main cost
   * of scheduling one.
   */
  first(view: View, isPlaced: (id: TaskId) => boolean, generation: number): Task | undefined {
    for (; this.#next < this.#tasks.length; this.#advance()) {
      const waiting = this.#tasks[this.#next];
      const isUnchanged = this.#generation === generation && typeof waiting === 'object';
      const task = isUnchanged ? waiting : this.#current(view, this.#next);
      if (task !== undefined && !(this.#mayHaveDuplicates && isPlaced(task.ID))) return task;
    }
    return undefined;
  }

  /** Removes the head task after it has been assigned. */
  dequeue(): void {
    this.#advance();
    if (this.#next < COMPACTION_THRESHOLD || this.#next * 2 < this.#tasks.length) return;
    this.#tasks = this.#tasks.slice(this.#next);
    this.#firstUnreported = Math.max(0, this.#firstUnreported - this.#next);
    this.#next = 0;
  }

  /**
   * Returns the reason to report. If it is an earlier one, `heldUntil` is the time from which it can be replaced.
   *
   * A reason contains node counts, and a new one is written to every task. Draining nodes one by one must not rewrite
   * thousands of pending tasks for each node.
   */
  reasonToReport(current: string, now: Instant): { readonly reason: string; readonly heldUntil?: Instant } {
    if (current === this.#reason) return { reason: current };
    const heldUntil = this.#reasonSince + this.size * REASON_HOLD_MS_PER_TASK;
    if (this.#reason !== undefined && this.size > MAX_CHANGES_PER_PASS && now < heldUntil)
      return { reason: this.#reason, heldUntil };
    this.#reasonSince = now;
    return { reason: current };
  }

  /** Yields the tasks that have not been given this reason yet. The caller writes it to their status. */
  *takeUnreported(view: View, reason: string): Iterable<Task> {
    if (reason !== this.#reason) this.#firstUnreported = 0;
    this.#reason = reason;
    this.#firstUnreported = Math.max(this.#firstUnreported, this.#next);
    while (this.#firstUnreported < this.#tasks.length) {
      const task = this.#current(view, this.#firstUnreported++);
      if (task === undefined) continue;
      this.#reported ??= new Set();
      this.#reported.add(task.ID);
      yield task;
    }
  }

  #advance(): void {
    const first = this.#tasks[this.#next++];
    // A task that was given a reason was looked up, so its entry is an ID.
    if (typeof first === 'string') this.#reported?.delete(first);
  }

  #current(view: View, index: number): Task | undefined {
    const waiting = this.#tasks[index];
    if (waiting === undefined) return undefined;
    const id = typeof waiting === 'object' ? waiting.ID : waiting;
    this.#tasks[index] = id;
    const task = view.get('task', id);
    return task?.Status.State === 'pending' && isLive(task) ? task : undefined;
  }
}
