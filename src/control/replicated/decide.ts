import { desiredSlots, type Service, type ServiceId, type TaskId } from '../../model/index.ts';
import type { Transaction, View } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';
import { OffsetSet } from '../runtime/offset-set.ts';
import { type Decision, MAX_CHANGES_PER_PASS } from '../runtime/worklist.ts';
import { batchCreations, createTask, stopTask } from '../tasks/index.ts';
import { type SlotIndex, SlotReader } from './occupied-slots.ts';
import { chooseSurplus } from './scale-down.ts';

/** Maximum number of slots to empty per pass. The slots of a recomputed plan may have no task left to stop. */
const MAX_EMPTIED_PER_PASS = 4 * MAX_CHANGES_PER_PASS;

/** The remaining work to bring a service to its replica count. Each pass consumes as much of it as it may change. */
export interface Plan {
  /** Slots to empty, processed from the end. These are not tasks, because a slot's tasks may be replaced meanwhile. */
  readonly empty: number[];
  /** Tasks to remove, processed from the end. */
  readonly stop: TaskId[];
  /** Slots to fill. */
  readonly fill: FreeSlots;
}

/**
 * Plans how to bring a replicated service to its replica count, like SwarmKit's replicated orchestrator.
 *
 * Scaling up reads only the slots that changed since the index was last refreshed. Scaling down reads every slot,
 * because the choice depends on where all tasks run.
 */
function* planReplicas(reader: SlotReader, service: Service, index: SlotIndex): Generator<undefined, Plan> {
  const obsolete = yield* index.refresh(reader, service);
  const missing = desiredSlots(service) - index.occupied.size;
  const surplus = missing < 0 ? yield* chooseSurplus(reader, service, index.occupied, -missing) : [];
  return { empty: surplus.concat(obsolete), stop: [], fill: new FreeSlots(index.occupied, Math.max(0, missing)) };
}

/** Plans the removal of a deleted service's tasks. Global tasks all share slot 0, so they are listed individually. */
export function planRemoval(view: View, id: ServiceId): Plan {
  const slots = [...view.slotsOfService(id)];
  const stop = slots.includes(0) ? Array.from(view.tasksOfSlot(id, 0), ({ ID }) => ID).reverse() : [];
  return { empty: slots.filter((slot) => slot > 0).reverse(), stop, fill: new FreeSlots(new OffsetSet(), 0) };
}

/** Consumes the next batch of a plan and builds its transactions from the current state. */
export function executePlan(
  view: View,
  id: ServiceId,
  service: Service | undefined,
  plan: Plan,
  context: LoopContext,
): Decision {
  const transactions: Transaction[] = [];
  while (plan.stop.length > 0 && transactions.length < MAX_CHANGES_PER_PASS) {
    const task = view.get('task', plan.stop.pop() ?? '');
    if (task !== undefined) transactions.push(...stopTask(task, 'remove'));
  }
  for (let emptied = 0; emptied < MAX_EMPTIED_PER_PASS && transactions.length < MAX_CHANGES_PER_PASS; emptied++) {
    const slot = plan.empty.pop();
    if (slot === undefined) break;
    for (const task of view.tasksOfSlot(id, slot)) transactions.push(...stopTask(task, 'remove'));
  }
  if (plan.stop.length + plan.empty.length > 0) return { transactions, more: true };
  const slots = plan.fill.take(Math.max(0, MAX_CHANGES_PER_PASS - transactions.length));
  if (service !== undefined) {
    const creations = slots.map((slot) => createTask(service, { slotRef: { kind: 'slot', slot } }, context));
    transactions.push(...batchCreations(service, creations));
  }
  return { transactions, more: !plan.fill.isEmpty };
}

/** The slots that a service is missing, lowest first. They are computed lazily, because there may be very many. */
class FreeSlots {
  readonly #occupied: OffsetSet;
  #remaining: number;
  #next = 1;

  /** Yields `count` slots starting at 1 and skipping those in `occupied`. */
  constructor(occupied: OffsetSet, count: number) {
    this.#occupied = occupied;
    this.#remaining = count;
  }

  get isEmpty(): boolean {
    return this.#remaining === 0;
  }

  /** Removes and returns up to `limit` slots. */
  take(limit: number): number[] {
    const slots: number[] = [];
    while (this.#remaining > 0 && slots.length < limit) {
      const slot = this.#occupied.firstFree(this.#next, Number.MAX_SAFE_INTEGER);
      if (slot === undefined) break;
      slots.push(slot);
      this.#next = slot + 1;
      this.#remaining--;
    }
    return slots;
  }
}

/** Builds a plan incrementally, because a large service has too many slots to scan in one pass. */
export class Planner {
  readonly #reader: SlotReader;
  readonly #steps: Generator<undefined, Plan>;

  constructor(view: View, service: Service, index: SlotIndex) {
    this.#reader = new SlotReader(view, service.ID);
    this.#steps = planReplicas(this.#reader, service, index);
  }

  /** Continues until about `limit` tasks have been scanned. Returns that count, and the plan if it is complete. */
  advance(view: View, limit: number): { readonly plan: Plan | undefined; readonly scanned: number } {
    this.#reader.view = view;
    this.#reader.scanned = 0;
    for (;;) {
      const { done, value } = this.#steps.next();
      if (done === true) return { plan: value, scanned: this.#reader.scanned };
      if (this.#reader.scanned >= limit) return { plan: undefined, scanned: this.#reader.scanned };
    }
  }
}
