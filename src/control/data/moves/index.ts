/**
 * Plans and drives the moves of volumes between nodes. The I/O is in `src/volumes`, and the design is in
 * docs/decisions/71-volume-moves.md.
 */
export { type MoveIo, moveJob } from './job.ts';
export { type MovePlan, planMove, replicasWithDataOn, templatesOfMove } from './plan.ts';
export { moveCancellation, moveCreation, moveProgress } from './writes.ts';
