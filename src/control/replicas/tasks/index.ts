/**
 * Task helpers shared by the service control loops: slots, task creation, shutdown, restart policies and start delays.
 *
 * The helpers are pure functions. A write to an existing task is conditional on the revision that was read, and a task
 * creation is conditional on the service's version.
 */
export { type AttachmentRequest, attach, describeAttachment, detach, requireAttachable } from './attachment.ts';
export {
  blockingConditions,
  type ConditionNeeds,
  cachedToleratedConditions,
  toleratedConditions,
} from './conditions.ts';
export { isDirty, isOutdated } from './dirty.ts';
export { extraDrainMs, longestDrainMs } from './drain-limit.ts';
export {
  fencedAt,
  findUnfencedTasks,
  findUnstoppedWriter,
  hasLease,
  needsStopReport,
  nodeFencedAt,
} from './fencing.ts';
export { describeLostTask, hasStaleVolume } from './lost.ts';
export { canMigrateStartFirst, isMigrating, migratesOnlyIfListening } from './migration.ts';
export { isSoleWriter, isTiedToData } from './network-volumes.ts';
export { batchCreations, createOnNode, createTask, desiredStateAfterStart, type StartDelay } from './new-task.ts';
export { constraintsOf, isEligibleForGlobal, mayRunGlobal, placementChanged } from './placement.ts';
export { awaitsPreStop } from './pre-stop.ts';
export {
  asUnprepared,
  currentPreparation,
  isBesideMove,
  isKnownSilent,
  isSoleReplica,
  lacksDownloads,
  letsRequestsWait,
  needsExamination,
  type PreparationFailure,
  prepareReplacement,
  staysOnItsNode,
  withPreparation,
} from './preparation.ts';
export { claimsPrimary, describeMissingPrimary, findPrimary, isPrimary, needsPrimary, roleOf } from './primary.ts';
export { releaseCheckOf } from './release-check.ts';
export { awaitsCallers, stopAndReplace } from './replacement.ts';
export {
  countedAttempts,
  finalTask,
  findCompletion,
  isFinalTask,
  keptCompletion,
  lastTask,
  retryLimit,
  shouldRestart,
  taskSpec,
} from './restart-policy.ts';
export { checkedPorts, hasOpenRoutePorts, taskRouting } from './routes.ts';
export {
  availableManagers,
  awaitsSecondCopy,
  currentVersion,
  isReplicationSettled,
  managersWithCopy,
  SECOND_COPY_MESSAGE,
  SECOND_COPY_WAIT_MS,
  secondCopyDeadline,
} from './second-copy.ts';
export {
  isGlobal,
  isGlobalJob,
  isInCurrentIteration,
  isLarge,
  isPaused,
  isReplicated,
  isReplicatedJob,
  isRolling,
  LARGE_SERVICE_REPLICAS,
} from './service.ts';
export { ServiceSurvey } from './service-survey.ts';
export {
  isAssigned,
  isCreatedForCurrentSpec,
  isFinished,
  isKnownReady,
  isKnownToRun,
  isLive,
  isNewer,
  isShutdownReverted,
  isTerminationReverted,
  newestOf,
  parseSlotKey,
  type SlotKey,
  type SlotRef,
  slotKey,
  slotKeyOf,
  slotRefOf,
  tasksInSlot,
} from './slot.ts';
export {
  allowedStopMs,
  checkStartDelay,
  mayStillRun,
  STOP_WAIT_MS,
  startDelayFor,
  startDelayForSlot,
  stopWaitMs,
} from './start-delay.ts';
export {
  PENDING_MESSAGE,
  put,
  replaceTask,
  specUnchanged,
  stopTask,
  taskUnchanged,
  timestampOf,
  withDesiredState,
  withObservedStatus,
  withPrecondition,
} from './write.ts';
