/**
 * Deploys stacks. See docs/decisions/61-stack-deployments.md. Each folder imports only from those that are listed after it.
 *
 * - `plan/` decides what a request will change, and returns the transaction that starts its deployment.
 * - `rollout/` is the leader's loop. It updates the services in order, watches them, and rolls a failed release back.
 * - `revisions/` reads stored revisions, and compares them with the live services.
 *
 * Two other changes to a stack need no deployment: `variables.ts` stores the variables of `ruche env`, and `rotation.ts` rotates a
 * secret or a config.
 */

export { type AcceptedRequest, acceptStackRequest } from './plan/accept-request.ts';
export {
  dataAtRisk,
  dataLeftBehind,
  describePlannedData,
  manualChanges,
  onlyMoves,
  taskEffects,
} from './plan/change-effects.ts';
export { checksBeforeColocation, withColocation } from './plan/colocation.ts';
export { withComposeStartup } from './plan/compose-startup.ts';
export {
  type FoundVolume,
  type VolumeInventory,
  volumesToLookUp,
  withExistingVolumes,
} from './plan/existing-volumes.ts';
export {
  type AnonymousData,
  type ImagePaths,
  type ImplicitVolumes,
  nameImplicitVolumes,
} from './plan/implicit-volumes.ts';
export { withAuthors } from './plan/input-authors.ts';
export { predictFit } from './plan/predict-placement.ts';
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
} from './plan/previews.ts';
export {
  type InheritedInput,
  type ProposedRevision,
  proposeRemoval,
  proposeRequest,
  proposeRollback,
  type RevisionContext,
  reusableCredentials,
} from './plan/proposed-revision.ts';
export { withStandbyAdvice, withStandbyGroups } from './plan/standby-groups.ts';
export { type HostState, hasStartRequirements, type StartCheck, startObstacles } from './plan/start-requirements.ts';
export { decideSubmission, rollbackTarget, type Submission } from './plan/submit.ts';
export { type TagLookup, tagLookups } from './plan/tag-lookups.ts';
export { asRevisionService, compareStack, matchesRevision, type ServiceChange } from './revisions/compare.ts';
export { baseRevision, contentOf, latestRecord, servicesOfStack, sourceOf } from './revisions/lookup.ts';
export { seriesName } from './revisions/payload-versions.ts';
export { type ProjectFileUpdate, projectFileUpdates } from './revisions/project-files.ts';
export { stackVolumeLocations } from './revisions/stack-volumes.ts';
export { untrackedDataWarnings } from './revisions/untracked-data.ts';
export { adviseMembers, awaitsCheck } from './rollout/cluster-members.ts';
export { cancelDeployment, stopDeployment } from './rollout/fail-deployment.ts';
export { FAILURE_LOG_LINES, failureLogJob, type LogTailReader, storedLogLine } from './rollout/failure-log.ts';
export { stackLoop } from './rollout/loop.ts';
export { dataRollbackTarget, releaseSnapshotJob } from './rollout/release-snapshots.ts';
export { routeTransferLoop } from './rollout/route-transfer.ts';
export { decideRotation, type RotationScope, type RotationStep } from './rotation.ts';
export { containsValue, decideVariableChange, variableStatuses, withoutVariables } from './variables.ts';
