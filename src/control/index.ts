/**
 * The leader's control loops. Each loop lives in its own folder and is a pure function from a store view to
 * transactions.
 *
 * - `replicated`, `global` and `jobs` decide how many tasks a service has.
 * - `update` runs rolling updates, and `restart` replaces tasks that have stopped.
 * - `enforcer` evicts tasks that no longer fit their node, and `rebalance` moves tasks to restore their spread.
 * - `allocator` assigns addresses and ports, and `scheduler` assigns nodes.
 * - `volumes` records which node has the local volumes of each slot.
 * - `holds` keeps tasks stopped while their volumes change, and `backups` has the leader jobs for backups and restores.
 * - `moves` moves volumes to another node, together with their tasks.
 * - `stack` deploys the revisions of stacks, and rolls them back.
 * - `run` creates, starts and expires the one-off tasks of `ruche run`.
 * - `reaper` prunes task history, and `members` plans Raft membership.
 *
 * `writes` is not a loop. It decides the writes that API handlers and loops have in common.
 *
 * All loops follow these rules:
 * - Loops communicate only through the store. A failed loop is rebuilt from it.
 * - Work is proportional to the change, not to the cluster size. Exceptions are documented.
 * - `reconcile` is not called again until the outcome of every transaction it returned is known.
 */

export { affinityViolations, RuleGraph } from './affinity/index.ts';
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
} from './allocator/index.ts';
export type { TaskUsage, UsageReader } from './autoscale/index.ts';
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
  loadStart,
  type MaintenanceIo,
  type MaintenanceResult,
  planBackup,
  planImport,
  planRestore,
  type RestoreIo,
  type RestorePlan,
  repositoryUpdate,
  requireNoRehearsal,
  requireRepository,
  restoreCancellation,
  restoreCreation,
  restoreProgress,
  type SwapResult,
  stagingCompletion,
  stagingFailure,
  stateBackupRequest,
  storedError,
  UPLOAD_LEASE_MS,
  uploadRenewal,
  verificationUpdate,
} from './backups/index.ts';
export { type RepositoryAccess, repositoryAccess } from './backups/state.ts';
export { AvailabilityBudget } from './budget/index.ts';
export { manualRun, requireSchedule, runCancellation } from './cron/index.ts';
export { controlError } from './errors.ts';
export { evictionTime } from './eviction-pause/index.ts';
export {
  Forecast,
  type Prediction,
  type ReplicaOutcome,
  type Scenario,
  type ServiceOutcome,
} from './forecast/index.ts';
export { findHold } from './holds/index.ts';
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
} from './image-catalog/index.ts';
export { describeResolutionFailure, type ImageQuery, type ImageResolver } from './images/index.ts';
export {
  type AccountKey,
  type AcmeOrder,
  acmeAccountUpdate,
  type CertificateIssuer,
  canPassChallenges,
  certificateRenewal,
  checkedPorts,
  checkProxyPortsFree,
  type DesiredCertificate,
  describeOverruled,
  desiredCertificate,
  findRouteSecret,
  hasSubstitute,
  taskRouting,
  workingTasks,
} from './ingress/index.ts';
export { createLeaderJobs, type LeaderIo, type NotificationIo, type VolumeIo } from './leader-jobs.ts';
export { createLoops, serviceLoops } from './loops.ts';
export {
  affectsMembership,
  checkPromotion,
  demoteNode,
  demotionPreconditions,
  type MemberChange,
  type MembershipView,
  nodeRemoval,
  planMembers,
} from './members/index.ts';
export {
  type MoveIo,
  type MovePlan,
  moveCancellation,
  moveCreation,
  moveProgress,
  planMove,
  replicasWithDataOn,
  templatesOfMove,
} from './moves/index.ts';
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
} from './notifications/index.ts';
export { findObstacle, rebalanceCancellation, rebalanceStart } from './rebalance/index.ts';
export {
  type ClusterRestorePlan,
  chooseState,
  clusterRestoreStart,
  type DataPlan,
  type MissingVolume,
  missingVolumes,
  planClusterRestore,
  planRecoveries,
  recoveryCancellation,
  recoveryCreation,
  restoredStateChanges,
  unreadyServices,
} from './recovery/index.ts';
export { drainObstacle, isOnDrained } from './restart/index.ts';
export { payloadsOf } from './rotated/index.ts';
export { findRunTask, runCreation, runRenewal, runStart } from './run/index.ts';
export type { JobOutcome, LeaderJob } from './runtime/leader-job.ts';
export type { Loop, LoopContext, QuarantineReport } from './runtime/loop.ts';
export { revertedChanges } from './runtime/reverted-changes.ts';
export { StagedView } from './runtime/staged-view.ts';
export { runSteps, runToCompletion } from './runtime/steps.ts';
export { allOf, putIfUnchanged } from './runtime/writes.ts';
export {
  conditionsAgainst,
  explainNode,
  explainVolumes,
  type NodeExplanation,
  planMoves,
  type VolumeExplanation,
} from './scheduler/index.ts';
export {
  type AcceptedRequest,
  type AnonymousData,
  acceptStackRequest,
  asRevisionService,
  type Candidate,
  type CandidateContext,
  cancelDeployment,
  candidateOfRequest,
  candidateOfRevision,
  contentOf,
  dataAtRisk,
  dataLeftBehind,
  decideRotation,
  decideSubmission,
  describePlannedData,
  FAILURE_LOG_LINES,
  type FoundVolume,
  type ImagePaths,
  type ImplicitVolumes,
  type LogTailReader,
  latestRecord,
  manualChanges,
  matchesRevision,
  nameImplicitVolumes,
  type ProjectFileUpdate,
  predictFit,
  projectFileUpdates,
  type RotationScope,
  type RotationStep,
  removalCandidate,
  rollbackTarget,
  type ServiceChange,
  type Submission,
  servicesOfStack,
  stackVolumeSites,
  storedLogLine,
  type TagLookup,
  tagLookups,
  taskEffects,
  untrackedDataWarnings,
  type VolumeInventory,
  volumesToLookUp,
  withComposeStartup,
  withExistingVolumes,
} from './stack/index.ts';
export { stackOf, stackOfTask } from './stack/stack-of.ts';
export {
  type AttachmentRequest,
  attach,
  awaitsPreStop,
  describeAttachment,
  detach,
  isPrimary,
  requireAttachable,
  roleOf,
  STOP_WAIT_MS,
  slotKeyOf,
  toleratedConditions,
} from './tasks/index.ts';
export {
  budgetOverride,
  canaryPromotion,
  isDirty,
  mayKeepPreviousSpec,
  promotionTime,
  requireCanary,
  updateObstacle,
  updateSpec,
} from './update/index.ts';
export { hasHiddenContainers, visibleView, withoutHiddenNames } from './visibility/visible-view.ts';
export {
  anonymousPaths,
  canRebuild,
  dataQueryOf,
  describeRecordProblem,
  describeVolumeRecord,
  findVolumeRecord,
  findVolumeSite,
  hasVolumeHost,
  hostnameOfData,
  implicitMounts,
  isLeftBehind,
  isLoadingDump,
  locateData,
  nameOfReplica,
  type Replica,
  recordRemoval,
  replicasWithVolumes,
  requireNoOperation,
  servicesOfRecord,
  type VolumeCheckIo,
  volumeMountsOn,
  volumeRecordProblems,
  volumeReset,
} from './volumes/index.ts';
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
  type Write,
  type WriteContext,
} from './writes/index.ts';
