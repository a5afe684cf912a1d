/**
 * Jobs run tasks to completion. A replicated job finishes after a number of completions, and a global job after one
 * completion on each node. Every accepted spec starts a new run (`JobStatus.JobIteration`) and removes the unfinished
 * tasks of the previous run.
 *
 * - Each slot, or node for a global job, completes at most once per run.
 * - The restart policy retries failures. A task that it gives up on keeps its slot, so a job that cannot succeed
 *   eventually stops.
 * - At most `MaxConcurrent` tasks of a run are live at a time.
 */
export { globalJobLoop } from './global.ts';
export { replicatedJobLoop } from './replicated.ts';
