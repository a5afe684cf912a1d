/** Limits how many replicas Ruche stops by choice. See docs/decisions/98-primary-and-budget.md. */
export { AvailabilityBudget, BUDGET_POLL_MS, stopByChoice } from './budget.ts';
