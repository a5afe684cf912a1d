/** Chooses the task that gets the traffic of a service with a primary probe. See docs/design/replicated-databases.md. */
export { primaryLoop } from './loop.ts';
