import type { Instant } from '../../../base/index.ts';
import { desiredSlots, maxUnavailable, type Service } from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { unchanged } from '../../runtime/writes.ts';
import { taskUnchanged } from '../tasks/index.ts';
import { type Member, membersOf } from './members.ts';

/** A waiting operation depends on all members, on their nodes and on time, so it retries at this interval, in milliseconds. */
export const BUDGET_POLL_MS = 1_000;

const MAX_NAMED_MEMBERS = 3;

/**
 * The availability budget of a service in one state of the store. Nothing is reserved: a stopped replica counts because it is
 * unavailable. So a loop may stop only one replica for each view, and must pass the transaction through `guard`.
 */
export class AvailabilityBudget {
  readonly limit: number;
  readonly members: readonly Member[];
  readonly #view: View;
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
    this.#view = view;
    this.#missing = Math.max(0, desiredSlots(service) - this.members.length);
  }

  member(slot: number): Member | undefined {
    return this.members.find(({ task }) => task.Slot === slot);
  }

  /** Describes each replica that counts against the budget, other than those in `except`. */
  unavailable(except: readonly Member[] = []): string[] {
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

  /** Makes a transaction fail if a member or its node changes before it commits. */
  guard({ preconditions, changes }: Transaction): Transaction {
    const tasks = this.members.map(({ task }) => task);
    const nodes = new Set(tasks.flatMap(({ NodeID }) => this.#view.get('node', NodeID ?? '') ?? []));
    const sameNodes = Array.from(nodes, (node) => unchanged('node', node));
    return { preconditions: [...preconditions, ...tasks.map(taskUnchanged), ...sameNodes], changes };
  }
}
