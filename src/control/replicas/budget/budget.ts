import type { Instant } from '../../../base/index.ts';
import { desiredSlots, maxUnavailable, type Service } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { unchanged } from '../../runtime/writes.ts';
import { taskUnchanged } from '../tasks/index.ts';
import { type BudgetReplica, membersOf } from './members.ts';

/** A waiting operation depends on all members, on their nodes and on time, so it retries at this interval, in milliseconds. */
export const BUDGET_POLL_MS = 1_000;

const MAX_NAMED_MEMBERS = 3;

/**
 * The availability budget of a service in one state of the store. Nothing is reserved: a stopped replica counts because it is
 * unavailable. So a loop may stop only one replica for each view, and must do so with `stopByChoice`.
 */
export class AvailabilityBudget {
  readonly limit: number;
  readonly members: readonly BudgetReplica[];
  /** The number of replicas without a live task. */
  readonly #missing: number;

  /**
   * Returns `undefined` for a service without a budget. Otherwise, it reads all tasks of the service.
   *
   * @param now A store time. By default, the result omits the waits that end by themselves.
   */
  static of(view: View, service: Service, now: Instant = Number.POSITIVE_INFINITY): AvailabilityBudget | undefined {
    const limit = maxUnavailable(service.Spec);
    return limit === undefined ? undefined : new AvailabilityBudget(view, service, limit, now);
  }

  private constructor(view: View, service: Service, limit: number, now: Instant) {
    this.limit = limit;
    this.members = membersOf(view, service, now);
    this.#missing = Math.max(0, desiredSlots(service) - this.members.length);
  }

  member(slot: number): BudgetReplica | undefined {
    return this.members.find(({ task }) => task.Slot === slot);
  }

  /** Describes each replica that counts against the budget, other than those in `except`. */
  unavailable(except: readonly BudgetReplica[] = []): string[] {
    const members = this.members.filter((member) => member.state !== 'available' && !except.includes(member));
    return [
      ...members.map(({ description }) => description),
      ...Array<string>(this.#missing).fill('a replica has no task'),
    ];
  }

  /** Returns why the tasks of these slots must not be stopped together now, or `undefined` if they may. */
  obstacle(slots: readonly number[]): string | undefined {
    const stopped = slots.flatMap((slot) => this.member(slot) ?? []);
    const awaited = stopped.find(({ state }) => state === 'recovering' || state === 'unconfirmed');
    if (awaited !== undefined) return awaited.description;
    const ready = stopped.filter(({ state }) => state === 'available' || state === 'monitored');
    const others = this.unavailable(ready);
    if (ready.length === 0 || ready.length + others.length <= this.limit) return undefined;
    const cause =
      ready.length > this.limit
        ? `${ready.length} replicas would stop together`
        : others.slice(0, MAX_NAMED_MEMBERS).join('; ');
    return `ruche.max-unavailable is ${this.limit}, and ${cause}`;
  }
}

export interface StopRequest {
  readonly service: Service;
  readonly slots: readonly number[];
  /** The write that stops their tasks, or that makes another loop stop them. */
  readonly transaction: Transaction;
  /** Set if a user has overridden the budget for this operation. */
  readonly isForced?: boolean;
}

/**
 * Admits a stop that could also wait, as in an update, a drain or a move. Every such stop must pass through here.
 *
 * @returns Why the service's budget forbids the stop, or else the transaction to commit. That fails if a member or its node
 *   changes first, so two operations cannot both use the last unit of the budget.
 */
export function stopByChoice(
  view: View,
  request: StopRequest,
  now: Instant,
): Transaction | { readonly obstacle: string } {
  const { service, slots, transaction, isForced } = request;
  const budget = AvailabilityBudget.of(view, service, now);
  if (budget === undefined) return transaction;
  const obstacle = isForced ? undefined : budget.obstacle(slots);
  if (obstacle !== undefined) return { obstacle };
  const tasks = budget.members.map(({ task }) => task);
  const nodes = new Set(tasks.flatMap(({ NodeID }) => view.get('node', NodeID ?? '') ?? []));
  const sameNodes = Array.from(nodes, (node) => unchanged('node', node));
  return { ...transaction, preconditions: [...transaction.preconditions, ...tasks.map(taskUnchanged), ...sameNodes] };
}
