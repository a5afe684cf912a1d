/**
 * Moves, backs up and restores the data of volumes.
 * - `host/` works on the volumes of this node, and `transport/` reaches those of any node.
 * - `pool/` keeps the btrfs file system for volumes with snapshots, and `snapshot-host.ts` takes them.
 * - `copies/` decides which data is deleted, and keeps the trash.
 * - `standby/` keeps copies of those volumes on other nodes.
 * - `project/` puts the files of Compose projects into volumes.
 * - `operation-runner.ts`, `backups/` and `chains/` do the I/O of the leader's jobs. The decisions are in `control`.
 */

export { BackupRunner } from './backups/backup-runner.ts';
export { RecentListing } from './backups/recent-listing.ts';
export { RepositoryLock } from './backups/repository-lock.ts';
export { Restic } from './backups/restic.ts';
export { ChainGraph, listStates } from './chains/chain-graph.ts';
export { type Link, linkTags, parseLink, recordIdOf, volumeStateId } from './chains/link-tags.ts';
export { exportChain } from './chains/reader.ts';
export { ChainRunner, type ChainRunnerOptions } from './chains/runner.ts';
export { NodeCopies, type SnapshotStorage } from './copies/node-copies.ts';
export { type CopyTransport, reviewCopies } from './copies/review.ts';
export { type VolumeStorage, VolumeTrash } from './copies/volume-trash.ts';
export { setPasswords } from './databases/password-host.ts';
export { StandInJobs } from './databases/stand-in-jobs.ts';
export { dumpStopped } from './databases/stopped-dump-host.ts';
export { UpgradeHost } from './databases/upgrade-host.ts';
export { volumeDataError } from './errors.ts';
export { exportVolume } from './export.ts';
export { anonymousVolumeKeeper } from './host/anonymous-volumes.ts';
export { findDatabases } from './host/inspection.ts';
export { dataGenerationOf, isTrashed, type VolumeMark, VolumeMarks } from './host/marks.ts';
export { findStrandedWrites } from './host/standalone-writers.ts';
export { dockerVolumeEngine, embeddedVolumeEngine, type VolumeEngine } from './host/volume-engine.ts';
export { VolumeHost } from './host/volume-host.ts';
export { operationRunner } from './operation-runner.ts';
export { PoolHealthMonitor } from './pool/health.ts';
export { HoldReconciler, initialHolds } from './pool/holds.ts';
export { removePooledData } from './pool/pooled-data.ts';
export { intoTrash, type LocalSnapshot, outOfTrash } from './pool/retention.ts';
export { VolumePool } from './pool/volume-pool.ts';
export { hasArchivedState } from './project/archived-state.ts';
export { FetchedLayers } from './project/fetched-layers.ts';
export { type OpenImage, openFileSet } from './project/file-set.ts';
export { ProjectVolumes } from './project/project-volumes.ts';
export { Subpaths } from './project/subpaths.ts';
export { CONTENT_VOLUME, TaskMounts } from './project/task-mounts.ts';
export { TaskUsers } from './project/task-users.ts';
export { requireRecordedData } from './recorded-data.ts';
export { SnapshotHost } from './snapshot-host.ts';
export { nextAncestry } from './standby/ancestry.ts';
export { StandbyHost } from './standby/host.ts';
export { type LedgerState, StandbyLedger } from './standby/ledger.ts';
export { StandbyMonitor } from './standby/monitor.ts';
export { StandbyRunner, type StandbyTransport } from './standby/runner.ts';
export { standbySteps } from './standby/steps.ts';
export { findUsedVolumesWithStandby } from './standby/used-volumes.ts';
export { resultOf } from './streams.ts';
export { isInPool, takeGroupSnapshots, takeSnapshots } from './take-snapshots.ts';
export { type Downloads, fetchForTask, prepareTask } from './task-preview.ts';
export { isSnapshotRequest, isStandbyRequest, isUpgradeRequest, type RunOperation } from './transport/operations.ts';
export { parseDatabases, VolumeTransport } from './transport/transport.ts';
export { serveOperation } from './transport/wire.ts';
