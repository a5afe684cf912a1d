/**
 * Runs one-off tasks for `ruche run`. A run is a temporary job with one task, which waits until its client has
 * attached. See docs/design/tasks.md#one-off-tasks.
 */
export { type RunRequest, runCreation } from './create.ts';
export { findRunTask, runRenewal, runStart } from './lifecycle.ts';
export { runExpiryLoop } from './loop.ts';
