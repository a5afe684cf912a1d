import type { Instant } from '../../base/index.ts';
import { instantOf, type Task, type TaskId } from '../../model/index.ts';
import { Deadlines } from '../runtime/deadlines.ts';
import type { SlotKey } from '../tasks/index.ts';

/** The task that a roll-out made in a slot, and since when it counts as having run (or failed to). */
interface Made {
  readonly taskId: TaskId;
  readonly madeAt: Instant;
  readonly reachedAt: Instant | undefined;
}

/**
 * The new tasks of a roll-out: how many are under way, when the next may follow, which are late. What is asked at every step costs what
 * changed since the one before, however many slots are under way.
 */
export class Pace {
  /** When the last new task was seen running, or ended. */
  lastReachedAt: Instant | undefined;
  readonly #delayMs: number;
  readonly #deadlineMs: number;
  readonly #made = new Map<SlotKey, Made>();
  /** Slots whose new task has not run yet, or not for the delay between two slots. */
  readonly #active = new Set<SlotKey>();
  /** Those of them whose new task has not run yet. */
  readonly #trying = new Set<SlotKey>();
  /** When the delay after the others is over. */
  readonly #free = new Deadlines<SlotKey>();
  /** When the new tasks must have come to run. */
  readonly #due = new Deadlines<SlotKey>();
  readonly #overdue = new Set<SlotKey>();

  /** `delayMs` lies between two slots; `deadlineMs` is how long a new task may take, without end where it is infinite. */
  constructor(delayMs: number, deadlineMs: number) {
    this.#delayMs = delayMs;
    this.#deadlineMs = deadlineMs;
  }

  /** Slots that take their share of the parallelism. */
  get active(): number {
    return this.#active.size;
  }

  /** Whether a new task has not run yet. */
  get isTrying(): boolean {
    return this.#trying.size > 0;
  }

  /** When the next new task will be late. */
  get nextDue(): Instant | undefined {
    return this.#due.next();
  }

  isOf(key: SlotKey, task: TaskId): boolean {
    return this.#made.get(key)?.taskId === task;
  }

  /** Since when the task of a slot counts as having run; `undefined` when it does not, or is not the one that was made there. */
  reachedAt(key: SlotKey, task: TaskId): Instant | undefined {
    const made = this.#made.get(key);
    return made?.taskId === task ? made.reachedAt : undefined;
  }

  /** A slot gets its new task, which is not seen yet. */
  begin(key: SlotKey): void {
    this.#active.add(key);
    this.#trying.add(key);
  }

  /** The slot is to be read again; whether it was active. What is known of its new task stays known. */
  forget(key: SlotKey): boolean {
    for (const slots of [this.#trying, this.#free, this.#due, this.#overdue]) slots.delete(key);
    return this.#active.delete(key);
  }

  /** The slot has this new task, which counts as having run since `reached`. */
  follow(key: SlotKey, task: Task, reached: Instant | undefined, wasActive: boolean): void {
    const before = this.reachedAt(key, task.ID);
    if (before !== undefined && !wasActive) return;
    const madeAt = instantOf(task.CreatedAt) ?? task.Internal.AppliedAt;
    const reachedAt = before ?? reached;
    this.#made.set(key, { taskId: task.ID, madeAt, reachedAt });
    this.#active.add(key);
    if (reachedAt !== undefined) {
      this.#reach(key, reachedAt);
      return;
    }
    this.#trying.add(key);
    if (this.#deadlineMs !== Number.POSITIVE_INFINITY) this.#due.set(key, madeAt + this.#deadlineMs);
  }

  /** Makes room for others where the delay is over; when that is so for the next one. */
  release(now: Instant): Instant | undefined {
    for (const key of this.#free.takeDue(now)) this.#active.delete(key);
    return this.#free.next();
  }

  /** The new tasks that did not come to run in time and are not `noted` yet. The slots of the others count as tried since then. */
  late(now: Instant, isNoted: (task: TaskId) => boolean): readonly TaskId[] {
    for (const key of this.#due.takeDue(now)) this.#overdue.add(key);
    const late: TaskId[] = [];
    for (const key of this.#overdue) {
      const made = this.#made.get(key);
      if (made !== undefined && !isNoted(made.taskId)) {
        late.push(made.taskId);
        continue;
      }
      this.#overdue.delete(key);
      if (made === undefined) continue;
      const reachedAt = made.madeAt + this.#deadlineMs;
      this.#made.set(key, { ...made, reachedAt });
      this.#reach(key, reachedAt);
    }
    return late;
  }

  #reach(key: SlotKey, reachedAt: Instant): void {
    this.lastReachedAt = Math.max(reachedAt, this.lastReachedAt ?? reachedAt);
    this.#trying.delete(key);
    this.#free.set(key, reachedAt + this.#delayMs);
  }
}
