/**
 * Autoscaling changes the replica count in a service's spec without making a new version of it. The rollback target, a
 * rolling update and the fingerprint of a plan therefore stay as they are. See docs/design/tasks.md#autoscaling.
 */
export { autoscaleJob, type TaskUsage, type UsageReader } from './job.ts';
export { requestedReplicas } from './requests.ts';
