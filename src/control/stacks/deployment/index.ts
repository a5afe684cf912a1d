/**
 * Deploys stacks. See docs/design/deployments.md. Each folder imports only from those that are listed after it.
 *
 * - `operations/` plans restarts and rotations, which the same loop runs without a new revision.
 * - `plan/` decides what a request will change. Start with `plan-deployment.ts`, and its list of steps in `steps.ts`.
 * - `rollout/` is the leader's loop. It updates the services in order, watches them, and rolls a failed release back.
 * - `comparison/` compares a release with the one before it: whether it listens, responds and serves its visitors.
 * - `revisions/` reads stored revisions, and compares them with the live services.
 *
 * `variables.ts` stores the variables of `ruche env`, and `trash.ts` brings a removed stack back.
 */

export {
  entryPointBaselines,
  hasWorkingEntryPoint,
  isCompared,
  observationsOf,
  planBaselineExamination,
  planResponseExamination,
} from './comparison/baseline.ts';
export { earlyVerdictJob } from './comparison/early-verdict.ts';
export { entryPointsOf, routesOfSpecs } from './comparison/entry-points.ts';
export {
  type EntryPointExamination,
  type ExaminationPlan,
  type Examinations,
  type ExamineNode,
  examineServices,
  planExamination,
  servingTasks,
} from './comparison/examine.ts';
export {
  ERROR_PERIOD_MS,
  nextVerdict,
  RESPONSE_TIMEOUT_MS,
  ROUND_INTERVAL_MS,
  ROUND_TIMEOUT_MS,
  releaseVerdictJob,
} from './comparison/verdict.ts';
export { checkRestarts, restartMembers } from './operations/restart.ts';
export { planRotation, type RotationScope } from './operations/rotation.ts';
export { type OperationRequest, submitOperation } from './operations/submit-operation.ts';
export { inputAuthors, usedStoredVariables } from './plan/checkout/input-authors.ts';
export { withoutReplacedValues, withoutVariables } from './plan/checkout/kept-variables.ts';
export { overriddenVariables } from './plan/checkout/overridden-variables.ts';
export { variableStatuses } from './plan/checkout/variable-statuses.ts';
export { manualChanges, onlyMoves, taskEffects } from './plan/effects/change-effects.ts';
export {
  type Caller,
  type PlanInputs,
  type PlanRequest,
  type RequestInputs,
  unrestrictedCaller,
  type VolumeInputs,
  volumeQueries,
} from './plan/inputs.ts';
export { checksBeforeColocation } from './plan/placement/colocation.ts';
export { predictFit } from './plan/placement/predict-placement.ts';
export {
  type HostState,
  hasStartRequirements,
  type StartCheck,
  startObstacles,
} from './plan/placement/start-requirements.ts';
export { type DeploymentPlan, planDeployment, withChangeFacts } from './plan/plan-deployment.ts';
export type { InheritedInput, ProposedRevision } from './plan/proposed-revision.ts';
export { type AcceptedRequest, acceptStackRequest } from './plan/request/accept-request.ts';
export type { ReplacedPassword } from './plan/rollback/new-passwords.ts';
export { canRollBack, defaultRollbackTarget, hasItsPayloads, hasWorked } from './plan/rollback/rollback-target.ts';
export { type TagLookup, tagLookups } from './plan/specs/tag-lookups.ts';
export { PLAN_STEPS, type PlanStep } from './plan/steps.ts';
export { enforceOmissions } from './plan/submission/findings.ts';
export {
  admitPreview,
  findKeptPayload,
  inputRevision,
  inputStackOf,
  isPreview,
  isRemoved,
  isUndeployedPreview,
  previewsOf,
  stacksWithPreparations,
} from './plan/submission/previews.ts';
export type { Submission } from './plan/submission/submit.ts';
export {
  changedDatabases,
  type DatabaseInputs,
  type DatabaseQuery,
  databaseQueries,
  type FoundDatabase,
} from './plan/volumes/database-files.ts';
export { databaseLabels } from './plan/volumes/databases.ts';
export type { FoundVolume, VolumeInventory } from './plan/volumes/existing-volumes.ts';
export { seededMounts } from './plan/volumes/hidden-files.ts';
export type { IgnoredHostPath } from './plan/volumes/ignored-host-files.ts';
export type { AnonymousData, ImagePaths } from './plan/volumes/implicit-volumes.ts';
export { calleesInStack } from './revisions/callees.ts';
export { asRevisionService, compareStack, matchesRevision, type ServiceChange } from './revisions/compare.ts';
export { allDeployments, latestOperations, operationsInProgress, putDeployment } from './revisions/deployments.ts';
export { liveContent, reusableCredentials } from './revisions/live-content.ts';
export {
  baseRevision,
  contentOf,
  latestRecord,
  requireRecord,
  requireStack,
  servicesOfStack,
  sourceOf,
} from './revisions/lookup.ts';
export { seriesName } from './revisions/payload-versions.ts';
export { type ProjectFileUpdate, projectFileUpdates } from './revisions/project-files.ts';
export { assessService, meetsCondition } from './revisions/readiness.ts';
export {
  payloadRestore,
  type RemovedPayload,
  removedPayloads,
  requestedPayloadCreation,
  requestedPayloadRemoval,
  trashedSuccessor,
} from './revisions/removed-payloads.ts';
export { recordsWrittenBy, stackVolumeLocations } from './revisions/stack-volumes.ts';
export { untrackedDataWarnings } from './revisions/untracked-data.ts';
export { upgradedSince } from './revisions/upgraded-data.ts';
export { adviseMembers, awaitsCheck } from './rollout/cluster-members.ts';
export { type ComparisonIo, dataComparisonJob } from './rollout/data-comparison.ts';
export { templateOfUpgrade } from './rollout/data-upgrade.ts';
export {
  cancelDeployment,
  describeDataRollback,
  describeNewLogins,
  stopDeployment,
} from './rollout/fail-deployment.ts';
export {
  awaitsFailureLog,
  FAILURE_LOG_LINES,
  failureLogJob,
  type LogTailReader,
  storedLogLine,
} from './rollout/failure-log.ts';
export { stackLoop } from './rollout/loop.ts';
export { releaseSnapshotJob } from './rollout/release-snapshots.ts';
export { routeTransferLoop } from './rollout/route-transfer.ts';
export type { CreateOperation } from './rollout/run-operation.ts';
export {
  emptyNodes,
  type NodeVolumes,
  nodesWithVolumes,
  type StackVolumeIo,
  volumeRemovalJob,
} from './rollout/volume-removal.ts';
export { keptVolumeWarnings, nextRestoreWrite, trashExpiryLoop, trashPurge, volumesRemovedLater } from './trash.ts';
export { decideVariableChange, variableSources, variablesAndRemovals } from './variables.ts';
