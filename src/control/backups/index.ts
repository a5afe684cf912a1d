/**
 * Decides when and what to back up, and drives restores. The I/O is in `src/volumes`, and the design is in
 * docs/decisions/66-volume-backups.md.
 */
export { type BackupIo, type BackupResult, backupJob, maintenanceJob } from './backup-job.ts';
export { type BackupTarget, planBackup } from './backup-plan.ts';
export { storedError } from './errors.ts';
export { planImport } from './import-plan.ts';
export { type RestoreIo, restoreJob, type SwapResult } from './restore-job.ts';
export { planRestore, type RestorePlan } from './restore-plan.ts';
export { type BackupState, backupStateOf, backupSubjects, findRepository, requireRepository } from './state.ts';
export {
  backupCancellation,
  backupProgress,
  backupRequest,
  repositoryUpdate,
  restoreCancellation,
  restoreCreation,
  restoreProgress,
  stagingCompletion,
  stagingFailure,
  UPLOAD_LEASE_MS,
  uploadRenewal,
} from './writes.ts';
