/**
 * Tracks which node has the local volumes of each slot. The scheduler uses this to keep a replacement task with its
 * data. Global services are not tracked, because their tasks never move.
 */
export {
  findDeclaredSite,
  findStartingSite,
  findVolumeSite,
  hasRun,
  hasSlotHistory,
  hasUsedLocalVolumes,
  keepDeclaredSites,
} from './locate.ts';
export { volumeLocationLoop } from './loop.ts';
export { findConflictingOperation, moveClaims, restoreClaims } from './operations.ts';
export {
  dataMountsOn,
  nameOfReplica,
  type Replica,
  replicasOf,
  replicasWithVolumes,
  slotRelocation,
  volumeMountsOn,
} from './replicas.ts';
