/** Decides when and what to back up. The I/O is in `src/volumes`, and the design is in docs/design/backups.md#backups. */
export { backupGroupOf, servicesToBackUp } from './backup-group.ts';
export { type BackupIo, type BackupResult, backupJob } from './backup-job.ts';
export {
  type BackupTarget,
  findArchivedMounts,
  NO_BUILT_IN_DUMP,
  planBackup,
  stopStateOf,
  withDump,
} from './backup-plan.ts';
export { storedError } from './errors.ts';
export { findMissingBackups, lastBackupFrom, missingSnapshotsUpdate } from './lost-snapshots.ts';
export { isLockAbandoned, maintainerRelease, maintainerUpdate } from './maintainer.ts';
export { type MaintenanceIo, type MaintenanceResult, maintenanceJob, verificationUpdate } from './maintenance-job.ts';
export {
  type BackupState,
  backupStateOf,
  backupSubjects,
  clusterScheduleOf,
  findRepository,
  type RepositoryAccess,
  requireNoRehearsal,
  requireRepository,
} from './state.ts';
export {
  backupCancellation,
  backupProgress,
  backupRequest,
  repositoryUpdate,
  stateBackupRequest,
} from './writes.ts';
