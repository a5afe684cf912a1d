import type { Service, ServiceId, Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { resultOf } from '../restart/index.ts';
import { OffsetSet } from '../runtime/offset-set.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { isLive } from '../tasks/index.ts';

/**
 * Which slots of a replicated service are occupied: read once, then known from what is told of its tasks. Only slots without live task
 * are looked at again, for a new spec may fill them. A bit a slot, and some 30 bytes for each without live task.
 */
export class SlotBook {
  /** Slots that have a live task, or keep what became of their last one. */
  readonly occupied = new OffsetSet();
  readonly #unread: number[];
  /** Slots known to have had a live task when the book was begun; each is taken over once. */
  readonly #live: Iterator<number>;
  /** Slots that have no live task, or were told to have lost one. */
  readonly #open = new Set<number>();

  /** `slots` are those in which the service has tasks, as far as they are not `live`. */
  constructor(slots: Iterable<number>, live: Iterable<number> = []) {
    this.#unread = [...slots];
    this.#live = live[Symbol.iterator]();
  }

  /** Takes a change of one of the service's tasks, which may be told twice. */
  note(before: Task | undefined, after: Task | undefined): void {
    const slot = (after ?? before)?.Slot ?? 0;
    if (after !== undefined && isLive(after)) {
      this.occupied.add(slot);
      this.#open.delete(slot);
    } else if (before === undefined || isLive(before)) this.#open.add(slot);
  }

  /** Looks at the slots that are not known, a few dozen a step. Returns those in which there is only history, to be removed. */
  *read(reader: Reader, service: Service): Generator<undefined, number[]> {
    yield* eachInSteps(rest(this.#live), (slot) => this.occupied.add(slot));
    yield* eachInSteps(taken(this.#unread), (slot) => {
      if (reader.tasksOf(slot).some(isLive)) this.occupied.add(slot);
      else this.#open.add(slot);
    });
    const past: number[] = [];
    yield* eachInSteps(this.#open, (slot) => {
      const tasks = reader.tasksOf(slot);
      const hasLive = tasks.some(isLive);
      if (hasLive || tasks.length === 0) this.#open.delete(slot);
      if (hasLive || resultOf(reader.view, service, tasks) !== undefined) this.occupied.add(slot);
      else this.occupied.delete(slot);
      if (!this.occupied.has(slot) && tasks.some(({ DesiredState }) => DesiredState !== 'remove')) past.push(slot);
    });
    return past;
  }
}

/** What an iterator has left, also when whoever asked before did not come to the end. */
function* rest<T>(left: Iterator<T>): Iterable<T> {
  for (let next = left.next(); next.done !== true; next = left.next()) yield next.value;
}

function* taken<T>(list: T[]): Iterable<T> {
  for (let one = list.pop(); one !== undefined; one = list.pop()) yield one;
}

/** Reads the slots of a service over several acts, in each on the view that there is then, and counts what it looks at. */
export class Reader {
  view: View;
  /** Tasks and slots that were looked at: what it took. */
  looked = 0;
  readonly #service: ServiceId;

  constructor(view: View, service: ServiceId) {
    this.view = view;
    this.#service = service;
  }

  /** The tasks of a slot, live and history. */
  tasksOf(slot: number): readonly Task[] {
    const tasks = [...this.view.tasksOfSlot(this.#service, slot)];
    this.looked += Math.max(1, tasks.length);
    return tasks;
  }
}
