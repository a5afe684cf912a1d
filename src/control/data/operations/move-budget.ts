/**
 * Keeps a move within the availability budgets of its services. A budget is the label `ruche.max-unavailable`, which
 * limits how many replicas may be stopped on purpose at once.
 */
import { assert, type Instant } from '../../../base/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { AvailabilityBudget, stopByChoice } from '../../replicas/budget/index.ts';
import { replaceTask } from '../../replicas/tasks/index.ts';
import { allOf } from '../../runtime/writes.ts';
import type { Replica } from '../../volumes/records/index.ts';

function budgetsOf(view: View, replicas: readonly Replica[], now?: Instant) {
  return [...Map.groupBy(replicas, ({ service }) => service)].flatMap(([service, own]) => {
    const budget = AvailabilityBudget.of(view, service, now);
    return budget === undefined ? [] : { service, budget, slots: own.map(({ slot = 0 }) => slot) };
  });
}

/** Returns why the availability budgets do not let a move stop these replicas. Without `now`, brief waits do not count. */
export function budgetRejection(view: View, replicas: readonly Replica[], now?: Instant): string | undefined {
  for (const { service, budget, slots } of budgetsOf(view, replicas, now)) {
    const obstacle = budget.obstacle(slots);
    if (obstacle !== undefined)
      return `${obstacle}; try again later, or give ${service.Spec.Name} the label ruche.max-unavailable=unlimited`;
  }
  return undefined;
}

/**
 * Returns the writes that guard the availability budgets against a race, for the transaction that stops the replicas.
 * They rewrite the replicas' tasks unchanged, so that a concurrent decision that still counts these tasks as available
 * fails with a conflict.
 */
export function budgetGuard(view: View, replicas: readonly Replica[]): Transaction {
  const guards = budgetsOf(view, replicas).map(({ service, budget, slots }) => {
    const tasks = slots.flatMap((slot) => budget.member(slot)?.task ?? []);
    const transaction = allOf(tasks.map((task) => replaceTask(task, task)));
    const stop = stopByChoice(view, { service, slots, transaction }, Number.POSITIVE_INFINITY);
    assert(!('obstacle' in stop), 'the caller has checked budgetRejection', { id: service.ID });
    return stop;
  });
  return allOf(guards);
}
