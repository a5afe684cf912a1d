/**
 * Decides when and what to back up, and drives restores. The I/O is in `src/volumes`, and the design is in
 * docs/decisions/66-volume-backups.md.
 *
 * To restore files or a dump, pass the spec of `planRestore` to `restoreCreation`, commit that, and wait for `isRestoreFinished`. To keep a
 * stack stopped across several restores, add a hold with its `Stack` (see `../holds`). The replica that loads a dump is exempt from it.
 */
export { type BackupIo, type BackupResult, backupJob } from './backup-job.ts';
export { type BackupTarget, planBackup } from './backup-plan.ts';
export { loadStart } from './dump-restore.ts';
export { impossible, storedError } from './errors.ts';
export { planImport } from './import-plan.ts';
export { type MaintenanceIo, type MaintenanceResult, maintenanceJob, verificationUpdate } from './maintenance-job.ts';
export { type RestoreIo, restoreJob, type SwapResult } from './restore-job.ts';
export { planRestore, type RestorePlan } from './restore-plan.ts';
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
  checkRestoreCanStart,
  repositoryUpdate,
  restoreCancellation,
  restoreCreation,
  restoreProgress,
  stagingCompletion,
  stagingFailure,
  stateBackupRequest,
  UPLOAD_LEASE_MS,
  uploadRenewal,
} from './writes.ts';
