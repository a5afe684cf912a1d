/**
 * Plans and drives moves, failovers, restores and imports. Start with `transitions.ts`. The I/O is in `src/volumes`, and the design is in
 * docs/design/volume-operations.md.
 */
export { arrivalObstacle } from './capacity.ts';
export { conversionLoop } from './conversion-loop.ts';
export { requireLoadableDump } from './dump-release.ts';
export { impossible } from './errors.ts';
export { chooseCopy, findPromotableCopy, whenFenced } from './failover.ts';
export { awaitsDeparture, failoverLoop } from './failover-loop.ts';
export { type FailoverObstacle, findFailoverObstacle, findMissingData, isRefusal } from './failover-obstacles.ts';
export {
  describeReturn,
  isPrimaryLost,
  type PromotionSubject,
  planFailover,
  planManualFailover,
} from './failover-plan.ts';
export { describeFileCopies, rejectFileCopies } from './file-copies.ts';
export { findPasswordConflict } from './foreign-passwords.ts';
export { handoverProgress } from './handover.ts';
export { planImport } from './import-plan.ts';
export { volumeOperationJob } from './job.ts';
export {
  findDepartureObstacle,
  type MovePlan,
  planDeparture,
  planMove,
  planSyncOfMove,
  replicasWithDataOn,
  templatesOfMove,
} from './move-plan.ts';
export {
  loadStart,
  operationCancellation,
  operationCreation,
  operationProgress,
  UPLOAD_LEASE_MS,
  uploadRenewal,
} from './requests.ts';
export { findOriginal, knowsLastGeneration, planRestore, type RestorePlan, restoredNames } from './restore-plan.ts';
export { requireOpenableData, restoredDatabases } from './restored-databases.ts';
export { planDataRollback } from './rollback-plan.ts';
export { type SendHolders, snapshotHoldJob } from './snapshot-holds.ts';
export { startObstacle } from './start.ts';
export { approvalOf, volumeStepCreation } from './step-plan.ts';
export type { OperationPlan, StepInput, StepResult, VolumeOperationIo } from './steps.ts';
export { planUpgrade } from './upgrade.ts';
export { operationAbort, phaseCompletion } from './writes.ts';
