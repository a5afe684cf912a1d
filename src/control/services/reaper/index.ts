/**
 * The task reaper prunes each slot's history and deletes removed tasks. It deletes only tasks that have terminated or
 * were never assigned. The last task of a slot without a live task is kept, because it records that the slot is
 * finished.
 */
export { taskCapacity } from './capacity.ts';
export { reapLoop } from './loop.ts';
