import type { Instant } from '../../../base/index.ts';
import { creationTime, type Task, type TaskId } from '../../../model/index.ts';
import type { SlotKey } from '../../replicas/tasks/index.ts';
import { Deadlines } from '../../runtime/deadlines.ts';

/** The task that the update created in a slot. `settledAt` is the time at which it started running or failed to. */
interface TrackedTask {
  readonly taskId: TaskId;
  /** The start of the deadline: the task's creation, or the end of an old task's shutdown if that is later. */
  readonly countsFrom: Instant;
  readonly settledAt: Instant | undefined;
}

/**
 * Tracks the new tasks of a rolling update: how many are in flight, when the next slot may start, and which tasks are
 * overdue.
 *
 * The cost of each query is proportional to what changed since the previous one, not to the number of slots in flight.
 */
export class UpdateProgress {
  /** The latest time at which a new task started running or terminated. */
  lastSettledAt: Instant | undefined;
  readonly #delayMs: number;
  readonly #deadlineMs: number;
  readonly #tracked = new Map<SlotKey, TrackedTask>();
  /** Slots whose new task has not started yet, or whose update delay has not elapsed. */
  readonly #active = new Set<SlotKey>();
  /** Active slots whose new task has not started yet. */
  readonly #starting = new Set<SlotKey>();
  /** The time at which the update delay ends, for each active slot whose task has settled. */
  readonly #releaseTimes = new Deadlines<SlotKey>();
  /** The time by which each new task must be running. */
  readonly #deadlines = new Deadlines<SlotKey>();
  readonly #overdue = new Set<SlotKey>();

  /**
   * @param delayMs The delay between two slots, in milliseconds.
   * @param deadlineMs How long a new task may take to start, in milliseconds. `Infinity` means no deadline.
   */
  constructor(delayMs: number, deadlineMs: number) {
    this.#delayMs = delayMs;
    this.#deadlineMs = deadlineMs;
  }

  /** The number of slots that count against the parallelism. */
  get active(): number {
    return this.#active.size;
  }

  /** The slots whose new task has not started yet. */
  get starting(): ReadonlySet<SlotKey> {
    return this.#starting;
  }

  /** The time at which the next new task becomes overdue. */
  get nextDeadline(): Instant | undefined {
    return this.#deadlines.next();
  }

  /** Reports whether a slot counts against the parallelism. */
  isActive(key: SlotKey): boolean {
    return this.#active.has(key);
  }

  isTracking(key: SlotKey, task: TaskId): boolean {
    return this.#tracked.get(key)?.taskId === task;
  }

  /** Returns when the task settled, or `undefined` if it has not settled or is not the slot's tracked task. */
  settledAt(key: SlotKey, task: TaskId): Instant | undefined {
    const tracked = this.#tracked.get(key);
    return tracked?.taskId === task ? tracked.settledAt : undefined;
  }

  /** Marks a slot as active before its new task is visible in the store. */
  activate(key: SlotKey): void {
    this.#active.add(key);
    this.#starting.add(key);
  }

  /** Clears a slot's state before a reread, except for its tracked task. Returns whether the slot was active. */
  reset(key: SlotKey): boolean {
    for (const slots of [this.#starting, this.#releaseTimes, this.#deadlines, this.#overdue]) slots.delete(key);
    return this.#active.delete(key);
  }

  /**
   * Tracks a slot's new task.
   *
   * @param observedSettledAt When it started running or failed to, if it has.
   * @param replaced The slot's old tasks that have been told to stop.
   */
  track(
    key: SlotKey,
    task: Task,
    observedSettledAt: Instant | undefined,
    wasActive: boolean,
    replaced: readonly Task[],
  ): void {
    const before = this.settledAt(key, task.ID);
    if (before !== undefined && !wasActive) return;
    const stopTimes = replaced.flatMap(({ Status, Internal }) =>
      Status.State === 'shutdown' ? Internal.AppliedAt : [],
    );
    // The earlier value counts too, because a task that has stopped can be deleted.
    const countsFrom = Math.max(creationTime(task), this.#tracked.get(key)?.countsFrom ?? 0, ...stopTimes);
    const settledAt = before ?? observedSettledAt;
    this.#tracked.set(key, { taskId: task.ID, countsFrom, settledAt });
    this.#active.add(key);
    if (settledAt !== undefined) {
      this.#settle(key, settledAt);
      return;
    }
    this.#starting.add(key);
    const { StartAfter, StartBy = countsFrom } = task.Internal;
    const awaitsShutdown = replaced.some(({ ID, Status }) => ID === StartAfter && Status.State === 'running');
    const deadline = (awaitsShutdown ? StartBy : countsFrom) + this.#deadlineMs;
    if (deadline !== Number.POSITIVE_INFINITY) this.#deadlines.set(key, deadline);
  }

  /** Releases the slots whose update delay has elapsed, and returns the time of the next release. */
  release(now: Instant): Instant | undefined {
    for (const key of this.#releaseTimes.takeDue(now)) this.#active.delete(key);
    return this.#releaseTimes.next();
  }

  /** Returns the overdue tasks whose failure is not recorded yet. The others count as settled at their deadline. */
  overdueTasks(now: Instant, isRecorded: (task: TaskId) => boolean): readonly TaskId[] {
    for (const key of this.#deadlines.takeDue(now)) this.#overdue.add(key);
    const overdue: TaskId[] = [];
    for (const key of this.#overdue) {
      const tracked = this.#tracked.get(key);
      if (tracked !== undefined && !isRecorded(tracked.taskId)) {
        overdue.push(tracked.taskId);
        continue;
      }
      this.#overdue.delete(key);
      if (tracked === undefined) continue;
      const settledAt = tracked.countsFrom + this.#deadlineMs;
      this.#tracked.set(key, { ...tracked, settledAt });
      this.#settle(key, settledAt);
    }
    return overdue;
  }

  #settle(key: SlotKey, settledAt: Instant): void {
    this.lastSettledAt = Math.max(settledAt, this.lastSettledAt ?? settledAt);
    this.#starting.delete(key);
    this.#releaseTimes.set(key, settledAt + this.#delayMs);
  }
}
