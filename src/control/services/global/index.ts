/**
 * Runs one task of each global service on every node that is up, is not drained and meets the constraints. The node
 * acts as the slot.
 *
 * Tasks are preassigned to their node, and the scheduler only confirms the assignment. This loop also stops tasks on
 * nodes that no longer qualify. Other loops handle restarts and rolling updates.
 */

export { globalLoop } from './loop.ts';
export { perNodeLoop } from './per-node-loop.ts';
