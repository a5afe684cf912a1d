import type { Instant } from '../../base/index.ts';
import type { Task, TaskId } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { isLive } from '../tasks/index.ts';
import { type Request, requestKey } from './request.ts';
import type { Chooser } from './spread.ts';

/** Tasks taken that may stand before the first that waits, before the list is cut: moving what is left costs no more than they did. */
const MAX_TAKEN = 1_024;

/** Why no node takes another task of a group, and when that was found. */
export interface Blocked {
  /** What other tasks give up may change it. */
  readonly byTasks: boolean;
  readonly text: string;
  readonly epoch: number;
  readonly touched: number;
}

/**
 * Tasks that wait for a place together, in the order of their coming, and what they were told of it. Whoever asks gets them one by
 * one: a change that lets one task in must not cost a walk over the thousands behind it. What is not to be placed any more is dropped
 * when its turn comes.
 */
export class Group {
  /** What its tasks ask for. */
  readonly request: Request;
  /** Of a task that came with its node: nobody else is in the group. */
  readonly only: TaskId | undefined;
  blocked: Blocked | undefined;
  /** What chose in the act before, when there was more to place than an act may; good while nothing changed since. */
  chooser: { readonly chooser: Chooser; readonly epoch: number; readonly touched: number } | undefined;
  /** Its place among the groups that wait for room: the lowest comes first. */
  order: number;
  /** It is to be placed, and has its place among those; see `Turns`. */
  isMarked = false;
  /** Store time up to which it is left alone, after deciding about it threw. */
  restsUntil: Instant = 0;
  /** A task may stand here twice; it is passed over when it is placed already. */
  #hasDoubles = false;
  /** As they were when they came; ids of those that were looked up since. */
  #tasks: (Task | TaskId)[] = [];
  /** The news of tasks that was known when the first of them came. */
  #asOf = 0;
  /** The first that waits. */
  #next = 0;
  /** The first that was not told the reason. */
  #untold = 0;
  #reason: string | undefined;
  /** Those that were told a reason and still stand here: one that was passed over may come back, if its end is not committed. */
  #told: Set<TaskId> | undefined;

  constructor(request: Request, order = 0, only?: TaskId) {
    this.request = request;
    this.order = order;
    this.only = only;
  }

  /** Names it in reports. */
  get key(): string {
    return this.only ?? requestKey(this.request);
  }

  get size(): number {
    return this.#tasks.length - this.#next;
  }

  /**
   * Takes a task in. `mayWait`: it may stand here already, and when it was told why, there is no reason to try again: then false. One
   * that had a place, which was not committed, does not stand here. `news` is a number that moves with every task that is not as it
   * was.
   */
  add(task: Task, mayWait: boolean, news: number): boolean {
    const knowsWhy = this.blocked !== undefined && task.Status.Err === this.#reason;
    if (mayWait && knowsWhy && this.#told?.has(task.ID) === true) return false;
    if (mayWait) this.#hasDoubles = true;
    if (this.#tasks.length > 0) {
      this.#tasks.push(task);
      return true;
    }
    this.#asOf = news;
    // A list that is begun by a push has room for 17: most groups are of one.
    this.#tasks = [task];
    return true;
  }

  /**
   * The task whose turn it is; it stays so until it is taken. `isPlaced` knows of places that the view does not show yet. As long as
   * there is no news the view is not asked: a look-up among a million tasks is what placing one costs most.
   */
  first(view: View, isPlaced: (id: TaskId) => boolean, news: number): Task | undefined {
    for (; this.#next < this.#tasks.length; this.#pass()) {
      const waiting = this.#tasks[this.#next];
      const isAsItCame = this.#asOf === news && typeof waiting === 'object';
      const task = isAsItCame ? waiting : this.#current(view, this.#next);
      if (task !== undefined && !(this.#hasDoubles && isPlaced(task.ID))) return task;
    }
    return undefined;
  }

  /** The first task has a node. */
  take(): void {
    this.#pass();
    if (this.#next < MAX_TAKEN || this.#next * 2 < this.#tasks.length) return;
    this.#tasks = this.#tasks.slice(this.#next);
    this.#untold = Math.max(0, this.#untold - this.#next);
    this.#next = 0;
  }

  /** Those that have not been told this reason; the caller tells them. */
  *toTell(view: View, reason: string): Iterable<Task> {
    if (reason !== this.#reason) this.#untold = 0;
    this.#reason = reason;
    this.#untold = Math.max(this.#untold, this.#next);
    while (this.#untold < this.#tasks.length) {
      const task = this.#current(view, this.#untold++);
      if (task === undefined) continue;
      this.#told ??= new Set();
      this.#told.add(task.ID);
      yield task;
    }
  }

  #pass(): void {
    const first = this.#tasks[this.#next++];
    // Who was told was looked up.
    if (typeof first === 'string') this.#told?.delete(first);
  }

  #current(view: View, at: number): Task | undefined {
    const waiting = this.#tasks[at];
    if (waiting === undefined) return undefined;
    const id = typeof waiting === 'object' ? waiting.ID : waiting;
    this.#tasks[at] = id;
    const task = view.get('task', id);
    return task?.Status.State === 'pending' && isLive(task) ? task : undefined;
  }
}
