/**
 * The scheduler assigns pending tasks to nodes, using SwarmKit's filters, node order and messages. It tracks each
 * node's reservations incrementally and rebuilds them from the store when leadership changes. It never moves or
 * preempts a task.
 */
export { type PlannedMove, planMoves } from './balance.ts';
export {
  conditionsAgainst,
  explainNode,
  explainVolumes,
  findRejection,
  fitsOnNode,
  fitsTogether,
  hasCapacityFor,
  type NodeExplanation,
  type VolumeExplanation,
} from './explain.ts';
export type { FilterName } from './filters.ts';
export { scheduleLoop } from './loop.ts';
export { VOLUME_WAIT_MS } from './volume-affinity.ts';
