/**
 * Tracks which node has which data, and which replicas use it. See docs/design/volumes.md.
 *
 * - A record is the store's entry for one volume or host path on one node.
 * - A claim is an entry in a record that names a replica which writes to the volume.
 * - A mark is the record's ID and generation, as the node has saved them on its own disk.
 * - A location is a node with the names of a replica's volumes there. It is computed, and not stored.
 */

export { hasVolumeHost, type VolumeCheckIo, volumeCheckJob } from './check-job.ts';
export { areClaimsOutdated } from './claims.ts';
export { conversionState, conversionsOf, findUnheldTask, isMisplaced } from './conversions.ts';
export { copyReviewJob, isDataUnreachable, planCopyReview, type ReviewCopies } from './copy-review.ts';
export { compareCredentials, databaseInVolume, specsOfStack } from './credentials.ts';
export {
  awaitsStandby,
  checkReset,
  recordReassignment,
  recordRemoval,
  requireNoOperation,
  servicesOfRecord,
  volumeReset,
} from './discard.ts';
export {
  findBranches,
  findRemovalTime,
  highestGeneration,
  isOutdatedMark,
  isVolumeVerified,
  verifyCopy,
} from './holders.ts';
export { hostnameOfSlot } from './hostnames.ts';
export { keepImplicitVolumes, mountsOf, targetOf, withImplicitMounts } from './implicit-mounts.ts';
export {
  findDeclaredLocation,
  findStartingLocation,
  findVolumeLocation,
  findVolumeLocations,
  hasRun,
  hasUsedLocalVolumes,
  keepDeclaredLocations,
  type SlotLocation,
} from './locate.ts';
export {
  type ExpandedMount,
  effectiveSpec,
  implicitMounts,
  isForeign,
  mountsOfReplica,
  mountsOfTask,
  namedAfter,
  volumeOriginOf,
} from './mounts.ts';
export {
  activeDumpRestores,
  activeOperations,
  activeRestores,
  changedOperation,
  findAwaitedRestore,
  findLockHolder,
  findOperation,
  isLoadingDump,
  listOperations,
  requireUnlocked,
} from './operations.ts';
export {
  claimVolumes,
  copiesOf,
  dataQueryOf,
  describeSplit,
  findFormerWriter,
  locateData,
  locateReplica,
  mayHaveData,
  satisfiesConstraints,
} from './placement.ts';
export {
  adviseOnNewerData,
  describeRecordProblem,
  findNewerData,
  mayBeRemovedWithStack,
  nodesWithNewerData,
  remedyOfVolume,
  volumeRecordProblems,
} from './problems.ts';
export { canRebuild, emptyOtherCopies, hasOtherMember, replicatingService } from './rebuild.ts';
export { volumeRecordLoop } from './record-loop.ts';
export {
  adviseOnOwner,
  describeVolumeRecord,
  findClaim,
  findVolumeRecord,
  hostnameOfData,
  isInRecovery,
  isLeftBehind,
  isOfGlobalService,
  isOnClaimingNode,
  jobTasksOfRecords,
  locationOfRecords,
  placeOf,
  RecordWrites,
  recordsOfSlot,
  slotOfClaim,
} from './records.ts';
export {
  describeRejoinedData,
  findRejoinedNode,
  hasRejoinedWithoutTasks,
  isUnusedButRequired,
  mayBeSameHost,
} from './rejoined.ts';
export { dataRelocation, oldCopyOf, type RelocatedVolume } from './relocation.ts';
export {
  dataMountsOn,
  localMountsOn,
  nameOfReplica,
  type Replica,
  referenceOfSlot,
  replicasOf,
  replicasWithVolumes,
  volumeMountsOn,
} from './replicas.ts';
export { canShareData, sharesDataWhenScaled, withSharedData } from './sharing.ts';
export { canSnapshot, isBeingReplaced, type TakeSnapshots, writersOfRecord } from './snapshots.ts';
export { isPooledByStack, placedVolumeOf, takesSnapshotsOf, writesTo } from './storage.ts';
export {
  allTrashedStacks,
  expiryOf,
  itemsOf,
  type TrashedStack,
  trashedRecordsOf,
  trashedStacks,
} from './trashed-stacks.ts';
