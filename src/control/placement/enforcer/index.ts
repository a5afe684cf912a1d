/**
 * The constraint enforcer evicts tasks that a node no longer qualifies for after its labels, role or resources change.
 * It marks them as rejected, and the restart policy reschedules them. Other loops handle paused, drained and down
 * nodes.
 */

export { enforceLoop } from './loop.ts';
