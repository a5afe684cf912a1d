/**
 * The leader's control loops. Each loop lives in its own folder and is a pure function from a store view to
 * transactions. The folders are grouped into layered areas, which docs/architecture.md describes.
 *
 * All loops follow these rules:
 * - Loops communicate only through the store. A failed loop is rebuilt from it.
 * - Work is proportional to the change, not to the cluster size. Exceptions are documented.
 * - `reconcile` is not called again until the outcome of every transaction it returned is known.
 */

export {
  availableManagers,
  type CopyReport,
  clusterCredentials,
  currentImages,
  findUpload,
  type ImageUse,
  imagesOfStack,
  imagesToReplicate,
  imageUses,
  isReplicationSettled,
  managersWithCopy,
  neededImages,
  recordCopy,
  registryLoginCreation,
  uploadCreation,
  uploadExpiry,
} from './cluster/image-catalog/index.ts';
export {
  affectsMembership,
  checkPromotion,
  demoteNode,
  demotionPreconditions,
  type MemberChange,
  type MembershipView,
  nodeRemoval,
  planMembers,
  rejectAbandonedData,
  rejectUnstoppedWriter,
} from './cluster/members/index.ts';
export {
  type Delivery,
  deliveryJob,
  deliveryOf,
  deliveryProblems,
  destinationWrite,
  type Findings,
  type ObservedProblem,
  problemCheckJob,
  type SendDelivery,
} from './cluster/notifications/index.ts';
export {
  affectedServices,
  type ClusterRestorePlan,
  chooseState,
  clusterRestoreStart,
  type DataPlan,
  type MissingVolume,
  missingVolumes,
  nodeRecovery,
  planClusterRestore,
  planNodeRecovery,
  recoveryCancellation,
  restoredStateChanges,
  unreadyServices,
} from './cluster/recovery/index.ts';
export {
  type BackupIo,
  type BackupResult,
  type BackupState,
  type BackupTarget,
  backupCancellation,
  backupJob,
  backupProgress,
  backupRequest,
  backupStateOf,
  backupSubjects,
  clusterScheduleOf,
  findRepository,
  type MaintenanceIo,
  type MaintenanceResult,
  planBackup,
  repositoryUpdate,
  requireNoRehearsal,
  requireRepository,
  stateBackupRequest,
  storedError,
  verificationUpdate,
} from './data/backups/index.ts';
export { type RepositoryAccess, repositoryAccess } from './data/backups/state.ts';
export {
  loadStart,
  type OperationPlan,
  operationAbort,
  operationCancellation,
  operationCreation,
  operationProgress,
  phaseCompletion,
  planDataRollback,
  planImport,
  planMove,
  planRestore,
  type RestorePlan,
  replicasWithDataOn,
  restoredNames,
  type StepInput,
  type StepResult,
  startObstacle,
  templatesOfMove,
  UPLOAD_LEASE_MS,
  uploadRenewal,
  type VolumeOperationIo,
} from './data/operations/index.ts';
export { controlError } from './errors.ts';
export { createLeaderJobs, type LeaderIo, type NotificationIo, type VolumeIo } from './leader-jobs.ts';
export { createLoops, serviceLoops } from './loops.ts';
export {
  addressUsage,
  addressWarning,
  describeOverlaps,
  missingIngressAddress,
  NEARLY_FULL,
  networksOfService,
  networkUsage,
  newOverlaps,
  standaloneAttachments,
  tasksInNetwork,
  WAITING_MESSAGE,
} from './network/allocator/index.ts';
export {
  type AccountKey,
  type AcmeOrder,
  acmeAccountUpdate,
  type CertificateIssuer,
  canPassChallenges,
  certificateRenewal,
  checkProxyPortsFree,
  type DesiredCertificate,
  describeOverruled,
  desiredCertificate,
  failureReports,
  findAuthService,
  findRouteSecret,
  hasSubstitute,
  workingTasks,
} from './network/ingress/index.ts';
export { affinityViolations, RuleGraph } from './placement/affinity/index.ts';
export { findObstacle, rebalanceCancellation, rebalanceStart } from './placement/rebalance/index.ts';
export {
  conditionsAgainst,
  explainNode,
  explainVolumes,
  type NodeExplanation,
  planMoves,
  type VolumeExplanation,
} from './placement/scheduler/index.ts';
export { AvailabilityBudget } from './replicas/budget/index.ts';
export { evictionTime } from './replicas/eviction-pause/index.ts';
export { drainObstacle, isOnDrained } from './replicas/restart/index.ts';
export { jobWarnings } from './replicas/state/index.ts';
export {
  type AttachmentRequest,
  attach,
  awaitsPreStop,
  checkedPorts,
  describeAttachment,
  detach,
  isPrimary,
  requireAttachable,
  roleOf,
  STOP_WAIT_MS,
  slotKeyOf,
  taskRouting,
  toleratedConditions,
} from './replicas/tasks/index.ts';
export type { JobOutcome, LeaderJob } from './runtime/leader-job.ts';
export type { Loop, LoopContext, QuarantineReport } from './runtime/loop.ts';
export { revertedChanges } from './runtime/reverted-changes.ts';
export { StagedView } from './runtime/staged-view.ts';
export { runSteps, runToCompletion } from './runtime/steps.ts';
export { type Warning, type Write, type WriteContext, warning, warningsAbout } from './runtime/write-context.ts';
export { allOf, putIfUnchanged } from './runtime/writes.ts';
export type { TaskUsage, UsageReader } from './services/autoscale/index.ts';
export { manualRun, requireSchedule, runCancellation } from './services/cron/index.ts';
export {
  Forecast,
  type Prediction,
  type ReplicaOutcome,
  type Scenario,
  type ServiceOutcome,
} from './services/forecast/index.ts';
export { describeResolutionFailure, type ImageQuery, type ImageResolver } from './services/images/index.ts';
export { payloadsOf } from './services/rotated/index.ts';
export {
  type AwaitedChange,
  budgetOverride,
  canaryPromotion,
  changeProgress,
  hasFailingCanary,
  isDirty,
  mayKeepPreviousSpec,
  promotionTime,
  requireCanary,
  updateObstacle,
  updateSpec,
} from './services/update/index.ts';
export {
  acceptSwarmNetwork,
  checkSubnetsAndVxlanIdsFree,
  findNetworkExact,
  ingressNetwork,
  isNetworkUsed,
  lastPinOfTag,
  type NetworkLookup,
  needsResolution,
  networkCreation,
  payloadCreation,
  payloadRemoval,
  payloadUpdate,
  portClaims,
  type ServiceRequest,
  serviceCreation,
  serviceRemoval,
  serviceRestart,
  serviceRollback,
  serviceUpdate,
  unusedNetworkRemoval,
} from './services/writes/index.ts';
export {
  type AcceptedRequest,
  type AnonymousData,
  acceptStackRequest,
  asRevisionService,
  baseRevision,
  cancelDeployment,
  containsValue,
  contentOf,
  dataAtRisk,
  dataLeftBehind,
  dataRollbackTarget,
  decideRotation,
  decideSubmission,
  decideVariableChange,
  describePlannedData,
  FAILURE_LOG_LINES,
  type FoundVolume,
  type HostState,
  hasStartRequirements,
  type ImagePaths,
  type ImplicitVolumes,
  type InheritedInput,
  type LogTailReader,
  latestRecord,
  manualChanges,
  matchesRevision,
  nameImplicitVolumes,
  type ProjectFileUpdate,
  type ProposedRevision,
  predictFit,
  projectFileUpdates,
  proposeRemoval,
  proposeRequest,
  proposeRollback,
  type RevisionContext,
  type RotationScope,
  type RotationStep,
  rollbackTarget,
  type ServiceChange,
  type StartCheck,
  type Submission,
  seriesName,
  servicesOfStack,
  sourceOf,
  stackVolumeLocations,
  startObstacles,
  storedLogLine,
  type TagLookup,
  tagLookups,
  taskEffects,
  untrackedDataWarnings,
  type VolumeInventory,
  variableStatuses,
  volumesToLookUp,
  withAuthors,
  withColocation,
  withComposeStartup,
  withExistingVolumes,
  withoutVariables,
} from './stacks/deployment/index.ts';
export { stackOf, stackOfTask } from './stacks/deployment/stack-of.ts';
export { findRunTask, runCreation, runRenewal, runStart } from './stacks/run/index.ts';
export { hasHiddenContainers, visibleView, withoutHiddenNames } from './stacks/visibility/visible-view.ts';
export { findHold } from './volumes/holds/index.ts';
export {
  activeOperations,
  anonymousPaths,
  canRebuild,
  canSnapshot,
  changedOperation,
  conversionState,
  dataQueryOf,
  describeRecordProblem,
  describeVolumeRecord,
  findOperation,
  findVolumeLocation,
  findVolumeRecord,
  hasVolumeHost,
  hostnameOfData,
  implicitMounts,
  isLeftBehind,
  isLoadingDump,
  legacyOperations,
  listOperations,
  locateData,
  nameOfReplica,
  type Replica,
  recordRemoval,
  replicasWithVolumes,
  replicatingService,
  requireNoOperation,
  servicesOfRecord,
  snapshotGroupOf,
  type VolumeCheckIo,
  volumeMountsOn,
  volumeRecordProblems,
  volumeReset,
} from './volumes/records/index.ts';
