/**
 * Deploys stacks. See docs/decisions/61-stack-deployments.md.
 *
 * - `request.ts` and `proposed-revision.ts` turn a request or an old revision into the content of a new revision.
 * - `one-machine.ts` finds the services that assume one machine, and `colocation.ts` keeps them together.
 * - `compare.ts` compares such content with the live services. Plans and deployments both use it.
 * - `effects.ts` and `fit.ts` tell a plan what the changes mean for tasks and data, and whether the tasks find nodes.
 * - `submit.ts` stores the revision and starts its deployment. The caller must authorize it first.
 * - `loop.ts` advances the deployment through `rollout.ts` and `finish.ts`. `failure.ts` decides whether it rolls back.
 * - `gates.ts` says why a service must wait, and `observe.ts` whether it has succeeded. Both read a `RolloutState`.
 * - `release-snapshots.ts` and `checkpoints.ts` save the data before a release, and `data-rollback.ts` restores it.
 * - `route-order.ts` and `route-transfer.ts` move host names and paths between services without a gap.
 * - `variables.ts` keeps the variables of `ruche env`, and `authors.ts` records who has supplied each file and variable.
 * - `previews.ts` admits previews, and gives them the inputs of their stack.
 * - `rotation.ts` rotates a secret or config, and `../rotated` applies past rotations to the revisions.
 */

export { withAuthors } from './authors.ts';
export { checksBeforeColocation, withColocation } from './colocation.ts';
export { compareStack, matchesRevision, type ServiceChange } from './compare.ts';
export {
  asRevisionService,
  dataAtRisk,
  dataLeftBehind,
  describePlannedData,
  manualChanges,
  onlyMoves,
  taskEffects,
} from './effects.ts';
export { type FoundVolume, type VolumeInventory, volumesToLookUp, withExistingVolumes } from './existing-data.ts';
export { cancelDeployment, stopDeployment } from './failure.ts';
export { FAILURE_LOG_LINES, failureLogJob, type LogTailReader, storedLogLine } from './failure-log.ts';
export { baseRevision, contentOf, latestRecord, servicesOfStack, sourceOf } from './find.ts';
export { predictFit } from './fit.ts';
export {
  type AnonymousData,
  type ImagePaths,
  type ImplicitVolumes,
  nameImplicitVolumes,
} from './implicit-volumes.ts';
export { stackLoop } from './loop.ts';
export { adviseMembers, awaitsCheck } from './members.ts';
export { seriesName } from './payloads.ts';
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
} from './previews.ts';
export { type ProjectFileUpdate, projectFileUpdates } from './project-files.ts';
export {
  type InheritedInput,
  type ProposedRevision,
  proposeRemoval,
  proposeRequest,
  proposeRollback,
  type RevisionContext,
  reusableCredentials,
} from './proposed-revision.ts';
export { dataRollbackTarget, releaseSnapshotJob } from './release-snapshots.ts';
export { type AcceptedRequest, acceptStackRequest } from './request.ts';
export { decideRotation, type RotationScope, type RotationStep } from './rotation.ts';
export { routeTransferLoop } from './route-transfer.ts';
export { withStandbyAdvice, withStandbyGroups } from './standby-groups.ts';
export { type HostState, hasStartRequirements, type StartCheck, startObstacles } from './start-requirements.ts';
export { withComposeStartup } from './startup.ts';
export { decideSubmission, rollbackTarget, type Submission } from './submit.ts';
export { type TagLookup, tagLookups } from './tags.ts';
export { untrackedDataWarnings } from './untracked-data.ts';
export { containsValue, decideVariableChange, variableStatuses, withoutVariables } from './variables.ts';
export { stackVolumeLocations } from './volumes.ts';
