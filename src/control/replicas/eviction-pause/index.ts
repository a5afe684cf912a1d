/**
 * Delays the eviction of tasks from down nodes in two cases: the service sets an unreachable timeout, or so many nodes
 * were lost together that a network partition is more likely than host failures.
 */

export { evictionPauseEnd, evictionTime } from './down-nodes.ts';
export { evictionPauseLoop } from './loop.ts';
