/** The leader's reactions to node conditions. The scheduler's part is in `../scheduler/filters.ts`. */
export { isolationLoop } from './isolation.ts';
export { stuckTaskLoop } from './stuck-tasks.ts';
