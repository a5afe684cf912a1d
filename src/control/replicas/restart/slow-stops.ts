import type { Instant } from '../../../base/index.ts';
import { isStopping, SLOW_STOP_MS, type Task, type TaskId } from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { replaceTask } from '../tasks/index.ts';

/**
 * Sets `StoppingSince` on the tasks that are slow to stop, so that the status can report them. The others cost no write. The
 * wait before that is not stored, so a new leader starts it again.
 */
export class SlowStops {
  readonly #tasks = new Worklist<TaskId>('restart');
  /** Each of these tasks is marked or has a deadline, so its entry is eventually removed. */
  readonly #since = new Map<TaskId, Instant>();
  /** The nodes that have become ready. A node that is down cannot stop its tasks, so that time does not count. */
  readonly #nodes = new Worklist<string>('restart');

  clear(): void {
    for (const each of [this.#tasks, this.#since, this.#nodes]) each.clear();
  }

  markTask(task: Task): void {
    if (isUnrecorded(task) && !this.#since.has(task.ID)) this.#tasks.mark(task.ID);
  }

  markChanged(changed: Changed): void {
    if (changed.table === 'task') this.#markChangedTask(changed.before, changed.after);
    if (changed.table !== 'node' || changed.before === undefined) return;
    if (changed.after?.Status.State === 'ready' && changed.before.Status.State !== 'ready')
      this.#nodes.mark(changed.id);
  }

  decide(view: View, context: LoopContext, out: Transaction[]): void {
    this.#nodes.decide(context, out, (id) => this.#markTasksOn(view, id));
    this.#tasks.decide(context, out, (id) => this.#decideTask(view, id, context.now));
  }

  nextDeadline(): Instant | undefined {
    return this.#nodes.nextDeadline() ?? this.#tasks.nextDeadline();
  }

  #markChangedTask(before: Task | undefined, after: Task | undefined): void {
    if (after !== undefined && isStopping(after)) {
      this.markTask(after);
    } else if (before !== undefined && this.#since.delete(before.ID)) {
      // Nearly all tasks stop in time, and they must not wake the loop a minute later.
      this.#tasks.forget(before.ID);
    }
  }

  #markTasksOn(view: View, id: string): Decision {
    const node = view.get('node', id);
    const tasks = node === undefined ? [] : [...view.tasksOfNode(node.ID)];
    for (const task of tasks) this.markTask(task);
    return { transactions: [], scanned: tasks.length };
  }

  #decideTask(view: View, id: TaskId, now: Instant): Decision {
    const task = view.get('task', id);
    const isWatched = task !== undefined && isUnrecorded(task);
    if (!isWatched || view.get('node', task.NodeID ?? '')?.Status.State !== 'ready') {
      this.#since.delete(id);
      return settled;
    }
    const StoppingSince = this.#since.get(id) ?? now;
    this.#since.set(id, StoppingSince);
    if (now < StoppingSince + SLOW_STOP_MS) return { transactions: [], recheckAt: StoppingSince + SLOW_STOP_MS };
    const recorded = { ...task, Internal: { ...task.Internal, StoppingSince } };
    // The second check repeats a write that has failed, or else forgets the task.
    return { transactions: [replaceTask(task, recorded)], recheckAt: now + SLOW_STOP_MS };
  }
}

function isUnrecorded(task: Task): boolean {
  return isStopping(task) && task.Internal.StoppingSince === undefined;
}
