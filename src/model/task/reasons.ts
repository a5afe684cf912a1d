/**
 * The typed counterparts of the two texts in a task's status. Decisions read `Status.Reason` and `errorReasonOf`,
 * and never the texts. A newer node may report a reason that is not listed here.
 */

/** What `Status.Message` says, if it says more than the state. */
export type TaskReason =
  /** The task waits for an IP address or a port. */
  | 'allocation-pending'
  /** The container runs, but its health check has no result yet. */
  | 'health-check-pending'
  /** The message quotes the output of the check. The container may have retries left. */
  | 'health-check-failed'
  /** Like the previous one, but the server is up and the check has never passed, so it is probably wrong. The container keeps running. */
  | 'health-check-overdue'
  | 'host-restarted'
  /** The task has `post_start` hooks that have not succeeded yet. */
  | 'post-start-pending'
  /** The `pre_stop` hooks have ended, with any result, so the task can lose its traffic. */
  | 'pre-stop-ended'
  /** The container exited with code 0 by itself, and it had never passed a check. */
  | 'completed'
  /** The container did not exit within the grace period after its stop signal. */
  | 'killed'
  /** The leader rejected the task, because its node is no longer suitable. */
  | 'evicted'
  /** The leader replaced the task, because a condition kept its node from starting it. */
  | 'moved';

const exitReasons = [
  'exit',
  'exit-out-of-memory',
  // The agent stopped the container, because it failed its health check or its liveness probe.
  'exit-unhealthy',
  // The agent stopped the container for another reason, or the engine reports an error.
  'exit-aborted',
] as const;

/** What `Status.Err` says. */
export type TaskErrorReason =
  | (typeof exitReasons)[number]
  /** The container exited with code 0, but only because its host shut down. */
  | 'host-shutdown'
  /** The container was unhealthy, and it was removed before its exit code was known. */
  | 'unhealthy'
  /** Something other than the agent removed the container. */
  | 'container-missing'
  /** The node waits for the registry, for the transfer of the image, or for the managers to resolve the tag. */
  | 'image-pending'
  | 'image-unavailable'
  /** The task starts only when the one that it replaces has stopped, because both are servers with the same files. */
  | 'predecessor-running'
  /** The availability budget keeps the task on its drained node. */
  | 'drain-blocked'
  | 'other';

/** Returns the reason for an error, if there is one. */
export function errorReasonOf(status: {
  readonly Err?: string;
  readonly ErrReason?: TaskErrorReason;
}): TaskErrorReason | undefined {
  if (!status.Err) return undefined;
  return status.ErrReason ?? 'other';
}

/** Reports whether an error says that the container has run and exited, and quotes its exit code. */
export function isExitReason(reason: TaskErrorReason | undefined): boolean {
  return exitReasons.some((exit) => exit === reason);
}

/** Reports whether a message is about the health check, which implies that the container has started. */
export function isHealthReason(reason: TaskReason | undefined): boolean {
  return reason === 'health-check-pending' || isFailedCheckReason(reason);
}

/** Reports whether a message quotes a failure of the health check. */
export function isFailedCheckReason(reason: TaskReason | undefined): boolean {
  return reason === 'health-check-failed' || reason === 'health-check-overdue';
}
