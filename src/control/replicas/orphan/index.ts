/** Marks the tasks of a node that has been down for 24 hours as orphaned, because their real state is unknown. */
export { orphanLoop } from './loop.ts';
