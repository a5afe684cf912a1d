/**
 * Rebalancing moves running tasks to the nodes that the scheduler would choose for them now. A plan is stored on each
 * service, and the leader carries it out a few moves at a time. See docs/design/scheduler.md.
 */
export { rebalanceLoop } from './loop.ts';
export { findObstacle } from './obstacles.ts';
export { rebalanceCancellation, rebalanceStart } from './writes.ts';
