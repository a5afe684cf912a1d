import type { Service, ServiceId, Task } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { finalTask, isLive } from '../../replicas/tasks/index.ts';
import { OffsetSet } from '../../runtime/offset-set.ts';
import { eachInSteps } from '../../runtime/steps.ts';

/**
 * Tracks the occupied slots of a replicated service. It is loaded once and then updated from task changes.
 *
 * Only slots without a live task are read again, because a new spec may refill them. Uses one bit per slot, plus about
 * 30 bytes per slot without a live task.
 */
export class SlotIndex {
  /** Slots that have a live task, or a final task that must not be replaced. */
  readonly occupied = new OffsetSet();
  readonly #unloaded: number[];
  /** Slots known to have had a live task when the index was created. Each is consumed once. */
  readonly #live: Iterator<number>;
  /** Slots that have no live task, or that lost one. */
  readonly #withoutLiveTask = new Set<number>();

  /** `slots` lists the slots in which the service has tasks, except for those in `live`. */
  constructor(slots: Iterable<number>, live: Iterable<number> = []) {
    this.#unloaded = [...slots];
    this.#live = live[Symbol.iterator]();
  }

  /** Records a change to one of the service's tasks. A change may be delivered twice. */
  update(before: Task | undefined, after: Task | undefined): void {
    const slot = (after ?? before)?.Slot ?? 0;
    if (after !== undefined && isLive(after)) {
      this.occupied.add(slot);
      this.#withoutLiveTask.delete(slot);
    } else if (before === undefined || isLive(before)) this.#withoutLiveTask.add(slot);
  }

  /** Reads the slots whose state is unknown, in steps. Returns the unoccupied slots whose history must be removed. */
  *refresh(reader: SlotReader, service: Service): Generator<undefined, number[]> {
    yield* eachInSteps(remaining(this.#live), (slot) => this.occupied.add(slot));
    yield* eachInSteps(drain(this.#unloaded), (slot) => {
      if (reader.tasksOf(slot).some(isLive)) this.occupied.add(slot);
      else this.#withoutLiveTask.add(slot);
    });
    const obsolete: number[] = [];
    yield* eachInSteps(this.#withoutLiveTask, (slot) => {
      const tasks = reader.tasksOf(slot);
      const hasLive = tasks.some(isLive);
      if (hasLive || tasks.length === 0) this.#withoutLiveTask.delete(slot);
      if (hasLive || finalTask(reader.view, service, tasks) !== undefined) this.occupied.add(slot);
      else this.occupied.delete(slot);
      if (!this.occupied.has(slot) && tasks.some(({ DesiredState }) => DesiredState !== 'remove')) obsolete.push(slot);
    });
    return obsolete;
  }
}

/** Yields the remaining items of an iterator, and leaves it open if the consumer stops early. */
function* remaining<T>(iterator: Iterator<T>): Iterable<T> {
  for (let next = iterator.next(); next.done !== true; next = iterator.next()) yield next.value;
}

function* drain<T>(list: T[]): Iterable<T> {
  for (let item = list.pop(); item !== undefined; item = list.pop()) yield item;
}

/** Reads a service's slots across several passes, with each pass's view, and counts the objects scanned. */
export class SlotReader {
  view: View;
  /** Number of tasks and slots scanned. */
  scanned = 0;
  readonly #service: ServiceId;

  constructor(view: View, service: ServiceId) {
    this.view = view;
    this.#service = service;
  }

  /** Returns all tasks of a slot, including history. */
  tasksOf(slot: number): readonly Task[] {
    const tasks = [...this.view.tasksOfSlot(this.#service, slot)];
    this.scanned += Math.max(1, tasks.length);
    return tasks;
  }
}
