import { desiredReplicas, type Service, type ServiceId, type TaskId } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import { OffsetSet } from '../runtime/offset-set.ts';
import { type Decision, MAX_CHANGES_PER_ACT } from '../runtime/worklist.ts';
import { createTask, createTogether, stopTask } from '../tasks/index.ts';
import { Reader, type SlotBook } from './occupied-slots.ts';
import { surplusSlots } from './scale-down.ts';

/** Slots that one act looks at to empty them: most have a task to stop, but those of a plan that is made again may have none. */
const MAX_EMPTIED_PER_ACT = 4 * MAX_CHANGES_PER_ACT;

/** What is to be done until a service has its number of slots. Taken out of it as much as one act may change. */
export interface Plan {
  /** Slots to be emptied, the last first: of whatever is in them by then, for what a plan was made on may be replaced meanwhile. */
  readonly empty: number[];
  /** Tasks to be removed, the last first. */
  readonly stop: TaskId[];
  /** Slots to be filled. */
  readonly fill: FreeSlots;
}

/**
 * What brings a replicated service to its number of slots (Swarm's replicated orchestrator). More replicas cost what changed since the
 * book was read, fewer a look at each slot: which goes depends on where all others are.
 */
function* planReplicas(reader: Reader, service: Service, book: SlotBook): Generator<undefined, Plan> {
  const past = yield* book.read(reader, service);
  const missing = desiredReplicas(service.Spec) - book.occupied.size;
  const surplus = missing < 0 ? yield* surplusSlots(reader, book.occupied, -missing) : [];
  return { empty: surplus.concat(past), stop: [], fill: new FreeSlots(book.occupied, Math.max(0, missing)) };
}

/** The tasks of a service that is gone, which gets no others. Those of a global one are all in one slot, and taken one by one. */
export function planRemoval(view: View, id: ServiceId): Plan {
  const slots = [...view.slotsOfService(id)];
  const stop = slots.includes(0) ? Array.from(view.tasksOfSlot(id, 0), ({ ID }) => ID).reverse() : [];
  return { empty: slots.filter((slot) => slot > 0).reverse(), stop, fill: new FreeSlots(new OffsetSet(), 0) };
}

/** Takes the next part of a plan out of it and decides it on what is there now. */
export function followPlan(
  view: View,
  id: ServiceId,
  service: Service | undefined,
  plan: Plan,
  context: LoopContext,
): Decision {
  const transactions: Transaction[] = [];
  while (plan.stop.length > 0 && transactions.length < MAX_CHANGES_PER_ACT) {
    const task = view.get('task', plan.stop.pop() ?? '');
    if (task !== undefined) transactions.push(...stopTask(task, 'remove'));
  }
  for (let emptied = 0; emptied < MAX_EMPTIED_PER_ACT && transactions.length < MAX_CHANGES_PER_ACT; emptied++) {
    const slot = plan.empty.pop();
    if (slot === undefined) break;
    for (const task of view.tasksOfSlot(id, slot)) transactions.push(...stopTask(task, 'remove'));
  }
  if (plan.stop.length + plan.empty.length > 0) return { transactions, more: true };
  const slots = plan.fill.take(Math.max(0, MAX_CHANGES_PER_ACT - transactions.length));
  if (service !== undefined) {
    const creations = slots.map((slot) => createTask(service, { place: { kind: 'slot', slot } }, context));
    transactions.push(...createTogether(service, creations));
  }
  return { transactions, more: !plan.fill.isEmpty };
}

/** The slots that a service lacks, lowest first: worked out as they are taken, since a service may ask for any number of them. */
class FreeSlots {
  readonly #taken: OffsetSet;
  #left: number;
  #next = 1;

  /** `count` slots from 1 on, without those that are `taken`. */
  constructor(taken: OffsetSet, count: number) {
    this.#taken = taken;
    this.#left = count;
  }

  get isEmpty(): boolean {
    return this.#left === 0;
  }

  /** The next ones, `limit` at most. */
  take(limit: number): number[] {
    const slots: number[] = [];
    while (this.#left > 0 && slots.length < limit) {
      const slot = this.#taken.firstFree(this.#next, Number.MAX_SAFE_INTEGER);
      if (slot === undefined) break;
      slots.push(slot);
      this.#next = slot + 1;
      this.#left--;
    }
    return slots;
  }
}

/** A plan in the making: of a large service not all slots are looked at in one act. */
export class Planning {
  readonly #reader: Reader;
  readonly #steps: Generator<undefined, Plan>;

  constructor(view: View, service: Service, book: SlotBook) {
    this.#reader = new Reader(view, service.ID);
    this.#steps = planReplicas(this.#reader, service, book);
  }

  /** Goes on until some `limit` tasks were looked at; the plan when it is made, and how many it were. */
  goOn(view: View, limit: number): { readonly plan: Plan | undefined; readonly walked: number } {
    this.#reader.view = view;
    this.#reader.looked = 0;
    for (;;) {
      const { done, value } = this.#steps.next();
      if (done === true) return { plan: value, walked: this.#reader.looked };
      if (this.#reader.looked >= limit) return { plan: undefined, walked: this.#reader.looked };
    }
  }
}
