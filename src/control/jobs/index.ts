/**
 * Jobs: tasks that run to their end. A replicated job is done after so many completions, a global one after one on each node; every
 * accepted spec begins a new run (`JobStatus.JobIteration`) and removes what the run before still had.
 * - A slot, or a node of a global job, comes to one completion in a run. What fails is the restart policy's to repeat; what that gives
 *   up keeps its slot, so that a job that can't succeed comes to rest.
 * - Never more than `MaxConcurrent` tasks of a run are wanted at once.
 */
export { globalJobLoop } from './global.ts';
export { replicatedJobLoop } from './replicated.ts';
