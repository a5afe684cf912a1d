/** Limits how many replicas Ruche stops by choice. See docs/design/replicated-databases.md. */
export { AvailabilityBudget, BUDGET_POLL_MS, stopByChoice } from './budget.ts';
