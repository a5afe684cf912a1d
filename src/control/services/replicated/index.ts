/**
 * Keeps each replicated service at its replica count. The loop creates missing tasks in the lowest free slots, removes
 * surplus slots in SwarmKit's order, and removes the tasks of deleted services. Other loops handle rolling updates and
 * restarts.
 */
export { replicateLoop } from './loop.ts';
