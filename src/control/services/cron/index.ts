/**
 * Scheduled jobs. A run is one iteration of the job, and it is recorded on the service before it gets any task.
 *
 * - Each scheduled time starts at most one run, whatever happens to the leader or to the clock.
 * - A new spec neither starts nor stops a run. Tasks that a run creates afterward have the new spec.
 * - This package creates the first task of each slot or node. The restart loop retries it, as it does for other jobs.
 */
export { cronLoop } from './loop.ts';
export { isScheduledJob, manualRun, momentOf, requireSchedule, runCancellation, withResult } from './runs.ts';
