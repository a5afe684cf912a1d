import type { Instant } from '../../../base/index.ts';
import {
  BACKUP_REPOSITORY_ID,
  type BackupRecord,
  type BackupRepository,
  backupRecordId,
  CLUSTER_BACKUP,
  isDumpPhase,
  isImport,
  isReadingSnapshots,
  isRestoreFinished,
  nameOf,
  type RepositoryCredentials,
  type Service,
  type VolumeRestore,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { initialMeta, type WriteContext } from '../../runtime/write-context.ts';
import { allOf, putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { findConflictingOperation, restoreClaims } from '../../volumes/records/index.ts';
import { dumpAbandonment, reversal } from './dump-restore.ts';
import { backupError } from './errors.ts';
import { workingClients } from './restore-monitor.ts';
import { holdAll, restoreFailure, restoreUpdate } from './restore-status.ts';
import { backupStateOf, findRepository, requireNoRehearsal, requireRepository } from './state.ts';

/** The limit for one stack, so that its operators cannot keep others from restoring. */
const MAX_ACTIVE_RESTORES = 4;
/** An import fails this long after the last sign of the manager that receives its archive. It covers an election. */
export const UPLOAD_LEASE_MS = 60_000;

/**
 * Returns the transaction that sets the repository, or that removes it if `settings` is undefined.
 *
 * @throws {RucheError} `backup-repository-busy` if a restore still needs the current one.
 */
export function repositoryUpdate(
  view: View,
  settings: { readonly Spec: BackupRepository['Spec']; readonly Credentials: RepositoryCredentials } | undefined,
  now: Instant,
): Transaction {
  const ID = BACKUP_REPOSITORY_ID;
  const stored = settings === undefined ? requireRepository(view) : findRepository(view);
  const reader = [...view.list('volumeRestore')].find(isReadingSnapshots);
  if (reader !== undefined && stored?.Spec.Location !== settings?.Spec.Location)
    throw backupError('backup-repository-busy', { id: reader.ID });
  const preconditions = stored === undefined ? [] : [unchanged('backupRepository', stored)];
  if (settings === undefined)
    return { preconditions, changes: [{ kind: 'remove', table: 'backupRepository', id: ID }] };
  // New settings do not repair anything.
  const { Damage, Checks } = stored?.Spec.Location === settings.Spec.Location ? stored.Internal : {};
  const findings = { ...(Damage && { Damage }), ...(Checks !== undefined && { Checks }) };
  const Internal = { Revision: 0, Credentials: settings.Credentials, SetAt: now, ...findings };
  const object = { ...(stored ?? { ID, ...initialMeta(view, now) }), Spec: settings.Spec, Internal };
  return { preconditions, changes: [{ kind: 'put', table: 'backupRepository', object, newVersion: true }] };
}

/** Returns the transaction that creates or replaces the record of a subject. */
export function recordUpdate(view: View, Spec: BackupRecord['Spec'], now: Instant): Transaction {
  const ID = backupRecordId(Spec.Subject);
  const stored = view.get('backupRecord', ID);
  if (stored !== undefined) return putIfUnchanged('backupRecord', { ...stored, Spec });
  const object = { ID, ...initialMeta(view, now), Spec, Internal: { Revision: 0 } };
  return {
    preconditions: [{ kind: 'absent', table: 'backupRecord', id: ID }],
    changes: [{ kind: 'put', table: 'backupRecord', object }],
  };
}

/**
 * Returns the transaction that asks the leader to back up a service now. It takes the place of a scheduled backup that is running.
 *
 * @throws {RucheError} `backup-repository-missing` or `backup-already-requested`
 */
export function backupRequest(
  view: View,
  service: Service,
  Request: NonNullable<BackupRecord['Spec']['Request']>,
  now: Instant,
): Transaction {
  requireNoRehearsal(view);
  const { Location } = requireRepository(view).Spec;
  const state = backupStateOf(view, service.ID);
  if (state?.pendingRequest !== undefined)
    throw backupError('backup-already-requested', { service: nameOf('service', service) });
  return recordUpdate(view, { Subject: service.ID, Location, Snapshots: [], ...state?.record, Request }, now);
}

/** Like `backupRequest`, for the cluster state. It replaces a pending request, whose snapshot could lack the latest changes. */
export function stateBackupRequest(view: View, ID: string, now: Instant): Transaction {
  requireNoRehearsal(view);
  const { Location } = requireRepository(view).Spec;
  const { record } = backupStateOf(view, CLUSTER_BACKUP) ?? {};
  const Request = { ID, CopiesFiles: false };
  return recordUpdate(view, { Subject: CLUSTER_BACKUP, Location, Snapshots: [], ...record, Request }, now);
}

/** @throws {RucheError} `backup-not-requested` */
export function backupCancellation(view: View, service: Service, now: Instant): Transaction {
  const { record, pendingRequest } = backupStateOf(view, service.ID) ?? {};
  if (record === undefined || pendingRequest === undefined)
    throw backupError('backup-not-requested', { service: nameOf('service', service) });
  const { Request: _request, ProgressBytes: _progress, ...rest } = record;
  return recordUpdate(view, rest, now);
}

/** Returns the transaction that stores the progress of a backup, if a user is waiting for it. */
export function backupProgress(view: View, subject: string, bytes: number, now: Instant): Transaction | undefined {
  const { record, pendingRequest } = backupStateOf(view, subject) ?? {};
  return record && pendingRequest && recordUpdate(view, { ...record, ProgressBytes: bytes }, now);
}

/** @throws {RucheError} `backup-repository-missing`, `volume-operation-conflict` or `restore-too-many` */
export function checkRestoreCanStart(view: View, Spec: VolumeRestore['Spec']): void {
  if (!isImport(Spec)) requireRepository(view);
  const active = [...view.list('volumeRestore')].filter((restore) => !isRestoreFinished(restore));
  const conflicting = findConflictingOperation(view, restoreClaims(Spec));
  if (conflicting !== undefined) throw controlError('volume-operation-conflict', conflicting);
  if (active.filter((other) => other.Spec.Stack === Spec.Stack).length >= MAX_ACTIVE_RESTORES)
    throw backupError('restore-too-many', { limit: MAX_ACTIVE_RESTORES });
}

/** @throws {RucheError} The errors of `checkRestoreCanStart`. */
export function restoreCreation(view: View, ID: string, Spec: VolumeRestore['Spec'], now: Instant): Transaction {
  checkRestoreCanStart(view, Spec);
  const Status = { Phase: 'staging', ...(isImport(Spec) && { UploadDeadline: now + UPLOAD_LEASE_MS }) } as const;
  const object = { ID, ...initialMeta(view, now), Spec, Status, Internal: { Revision: 0 } };
  // Rewriting these objects makes the creation conflict with that of a move or of another restore, so that each sees the other.
  const cluster = isImport(Spec) ? view.cluster() : undefined;
  const repository = findRepository(view);
  return allOf([
    ...(cluster === undefined ? [] : [putIfUnchanged('cluster', cluster)]),
    ...(repository === undefined ? [] : [putIfUnchanged('backupRepository', repository)]),
    { preconditions: [], changes: [{ kind: 'put', table: 'volumeRestore', object }] },
  ]);
}

/** Returns the transaction that stops the tasks of a restore whose data is ready for the swap. */
export function stagingCompletion(
  view: View,
  restore: VolumeRestore,
  Receipts: readonly string[],
  now: Instant,
): Transaction {
  const Clients = workingClients(view, restore, now);
  return restoreUpdate(
    restore,
    { Phase: 'stopping', Receipts, ...(Clients.length > 0 && { Clients }) },
    holdAll(view, restore, now),
  );
}

/** Returns the transaction that ends a restore which has replaced nothing. The leader then deletes the staged data. */
export function stagingFailure(view: View, restore: VolumeRestore, reason: string, now: Instant): Transaction {
  return restoreFailure(view, restore, { Error: `${reason}; no data was changed`, NeedsCleanup: true }, now);
}

/** Returns the transaction that extends the deadline of an import. */
export function uploadRenewal(restore: VolumeRestore, now: Instant): Transaction {
  return restoreUpdate(restore, { ...restore.Status, UploadDeadline: now + UPLOAD_LEASE_MS });
}

/**
 * Returns the transaction that cancels a restore. A swap or its reversal can be abandoned only after it has failed, and only by force, because
 * its node may have replaced some of the data.
 *
 * @throws {RucheError} `restore-not-cancelable`
 */
export function restoreCancellation(
  view: View,
  restore: VolumeRestore,
  isForced: boolean,
  context: WriteContext,
): Transaction {
  const { now } = context;
  const { ID: id, Status, Spec } = restore;
  const refuse = (reason: string) => backupError('restore-not-cancelable', { id, reason });
  if (Status.Phase === 'monitoring') throw refuse('the data is already in place, and the tasks are starting');
  if (isRestoreFinished(restore)) throw refuse('it has ended');
  if (isDumpPhase(Status.Phase) && Status.Phase !== 'reverting') return reversal(view, restore, 'it was canceled', now);
  if (Status.Phase !== 'swapping' && Status.Phase !== 'reverting')
    return restoreFailure(
      view,
      restore,
      { Error: 'it was canceled, and no data was changed', NeedsCleanup: true },
      now,
    );
  if (Status.Error === undefined) throw refuse('it is already replacing the data');
  if (!isForced) throw refuse(`${Spec.Hostname} may have replaced some of the data; add --yes to abandon it anyway`);
  const reason = `it was abandoned while it replaced the data, so check the volumes on ${Spec.Hostname}`;
  if (Status.Phase === 'reverting') return dumpAbandonment(view, restore, reason, context);
  return restoreFailure(view, restore, { Error: reason, NeedsCleanup: false }, now);
}

/** Returns the transaction that stores the progress of a restore, if it is still staging or loading. */
export function restoreProgress(view: View, id: string, bytes: number): Transaction | undefined {
  const restore = view.get('volumeRestore', id);
  if (restore?.Status.Phase !== 'staging' && restore?.Status.Phase !== 'loading') return undefined;
  return restoreUpdate(restore, { ...restore.Status, ProgressBytes: bytes });
}
