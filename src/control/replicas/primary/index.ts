/** Chooses the task that gets the traffic of a service with a primary probe. See docs/decisions/98-primary-and-budget.md. */
export { primaryLoop } from './loop.ts';
