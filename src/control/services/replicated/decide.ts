import { desiredSlots, type Service, type ServiceId, type TaskId } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { batchCreations, createTask, stopTask } from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { OffsetSet } from '../../runtime/offset-set.ts';
import { type Decision, MAX_CHANGES_PER_PASS } from '../../runtime/worklist.ts';
import { type SlotIndex, SlotReader } from './occupied-slots.ts';
import { chooseSurplus, slotsToResume } from './scale-down.ts';

/** Maximum number of slots to empty per pass. The slots of a recomputed plan may have no task left to stop. */
const MAX_EMPTIED_PER_PASS = 4 * MAX_CHANGES_PER_PASS;

/** All tasks of a global service share this slot. */
const GLOBAL_SLOT = 0;

/** The remaining work to bring a service to its replica count. Each pass consumes as much of it as it may change. */
export interface Plan {
  /** Processed from the end. These are not tasks, because a slot's tasks may be replaced meanwhile. */
  readonly slotsToEmpty: number[];
  /** Processed from the end. */
  readonly tasksToRemove: TaskId[];
  readonly slotsToFill: FreeSlots;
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
  const resumed = missing > 0 ? yield* slotsToResume(reader, service, index.occupied) : [];
  return {
    slotsToEmpty: surplus.concat(obsolete),
    tasksToRemove: [],
    slotsToFill: new FreeSlots(index.occupied, Math.max(0, missing), resumed),
  };
}

/** Plans the removal of a deleted service's tasks. Global tasks are listed individually, because one pass empties a whole slot. */
export function planRemoval(view: View, id: ServiceId): Plan {
  const slots = [...view.slotsOfService(id)];
  const globalTasks = slots.includes(GLOBAL_SLOT) ? [...view.tasksOfSlot(id, GLOBAL_SLOT)] : [];
  return {
    slotsToEmpty: slots.filter((slot) => slot !== GLOBAL_SLOT).reverse(),
    tasksToRemove: globalTasks.map(({ ID }) => ID).reverse(),
    slotsToFill: new FreeSlots(new OffsetSet(), 0),
  };
}

/** Consumes the next batch of a plan and builds its transactions from the current state. */
export function executePlan(
  view: View,
  id: ServiceId,
  service: Service | undefined,
  plan: Plan,
  context: LoopContext,
): Decision {
  const transactions = takeRemovals(view, id, plan);
  const hasMoreRemovals = plan.tasksToRemove.length > 0 || plan.slotsToEmpty.length > 0;
  if (hasMoreRemovals) return { transactions, more: true };
  const remainingChanges = Math.max(0, MAX_CHANGES_PER_PASS - transactions.length);
  const slots = plan.slotsToFill.take(remainingChanges);
  if (service !== undefined) {
    const creations = slots.map((slot) => createTask(service, { slotRef: { kind: 'slot', slot } }, context));
    transactions.push(...batchCreations(service, creations));
  }
  return { transactions, more: !plan.slotsToFill.isEmpty };
}

/** Takes the removals of one pass from the plan. Tasks that are already gone need no transaction. */
function takeRemovals(view: View, id: ServiceId, plan: Plan): Transaction[] {
  const transactions: Transaction[] = [];
  while (plan.tasksToRemove.length > 0 && transactions.length < MAX_CHANGES_PER_PASS) {
    const task = view.get('task', plan.tasksToRemove.pop() ?? '');
    if (task !== undefined) transactions.push(...stopTask(task, 'remove'));
  }
  for (let emptied = 0; emptied < MAX_EMPTIED_PER_PASS && transactions.length < MAX_CHANGES_PER_PASS; emptied++) {
    const slot = plan.slotsToEmpty.pop();
    if (slot === undefined) break;
    for (const task of view.tasksOfSlot(id, slot)) transactions.push(...stopTask(task, 'remove'));
  }
  return transactions;
}

/** The slots that a service is missing. They are computed lazily, because there may be very many. */
class FreeSlots {
  readonly #occupied: OffsetSet;
  readonly #preferred: ReadonlySet<number>;
  readonly #queue: number[];
  #remaining: number;
  #next = 1;

  /** Yields `count` slots: the `preferred` ones, and then the lowest that are not `occupied`. */
  constructor(occupied: OffsetSet, count: number, preferred: readonly number[] = []) {
    this.#preferred = new Set(preferred);
    this.#queue = preferred.slice(0, count);
    this.#occupied = occupied;
    this.#remaining = count;
  }

  get isEmpty(): boolean {
    return this.#remaining === 0;
  }

  /** Removes and returns up to `limit` slots. */
  take(limit: number): number[] {
    const slots = this.#queue.splice(0, limit);
    this.#remaining -= slots.length;
    while (this.#remaining > 0 && slots.length < limit) {
      const slot = this.#occupied.firstFree(this.#next, Number.MAX_SAFE_INTEGER);
      if (slot === undefined) break;
      this.#next = slot + 1;
      if (this.#preferred.has(slot)) continue;
      slots.push(slot);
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
