/**
 * Autoscaling changes the replica count in a service's spec without making a new version of it. The rollback target, a
 * rolling update and the fingerprint of a plan therefore stay as they are. See docs/decisions/68-autoscaling.md.
 */
export { autoscaleJob, type TaskUsage, type UsageReader } from './job.ts';
export { requestedReplicas } from './requests.ts';
