import type { Instant } from '../../../base/index.ts';
import {
  BACKUP_REPOSITORY_ID,
  type BackupRecord,
  type BackupRepository,
  backupRecordId,
  CLUSTER_BACKUP,
  isReadingSnapshots,
  nameOf,
  type RepositoryCredentials,
  type Service,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { allOf, putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { activeOperations } from '../../volumes/records/index.ts';
import { backupError } from './errors.ts';
import { missingSnapshotsUpdate } from './lost-snapshots.ts';
import { backupStateOf, findRepository, requireNoRehearsal, requireRepository } from './state.ts';

interface RepositorySettings {
  readonly Spec: BackupRepository['Spec'];
  readonly Credentials: RepositoryCredentials;
  /** The repository was just created, so it has none of the backups that were once at its location. */
  readonly isEmpty?: boolean;
}

/**
 * Returns the transaction that sets the repository, or that removes it if `settings` is undefined.
 *
 * @throws {RucheError} `backup-repository-busy` if a restore still needs the current one.
 */
export function repositoryUpdate(view: View, settings: RepositorySettings | undefined, now: Instant): Transaction {
  const ID = BACKUP_REPOSITORY_ID;
  const stored = settings === undefined ? requireRepository(view) : findRepository(view);
  const reader = activeOperations(view).find(isReadingSnapshots);
  if (reader !== undefined && stored?.Spec.Location !== settings?.Spec.Location)
    throw backupError('backup-repository-busy', { id: reader.ID });
  const preconditions = stored === undefined ? [] : [unchanged('backupRepository', stored)];
  if (settings === undefined)
    return { preconditions, changes: [{ kind: 'remove', table: 'backupRepository', id: ID }] };
  const { Location } = settings.Spec;
  // The same repository still has the same damage and the same locks.
  const previous = stored?.Spec.Location === Location && !settings.isEmpty ? stored : undefined;
  const { Damage, Checks, Maintainer, ChainExpiry } = previous?.Internal ?? {};
  const findings = {
    ...(Damage && { Damage }),
    ...(Checks !== undefined && { Checks }),
    ...(Maintainer && { Maintainer }),
    // New credentials may allow deletions, so the expiry is repeated.
    ...(ChainExpiry && { ChainExpiry: { HasLinks: ChainExpiry.HasLinks } }),
  };
  const Internal = { Revision: 0, Credentials: settings.Credentials, SetAt: now, ...findings };
  const object = { ...(stored ?? { ID, ...initialMeta(view, now) }), Spec: settings.Spec, Internal };
  const change = { kind: 'put', table: 'backupRepository', object, newVersion: true } as const;
  const update = { preconditions, changes: [change] };
  // The maintenance that follows compares the records with a repository that is not empty.
  if (settings.isEmpty) return allOf([update, missingSnapshotsUpdate(view, { Location, snapshots: [] })]);
  const hasSamePassword = previous?.Internal.Credentials.Password === settings.Credentials.Password;
  return hasSamePassword ? update : allOf([update, ...stateBackupReset(view, Location)]);
}

/**
 * Forgets the last backup of the cluster state, so that it is repeated at once. The state is encrypted a second time
 * with the password of its day, and `restic key passwd` does not change that.
 */
function stateBackupReset(view: View, Location: string): Transaction[] {
  const record = view.get('backupRecord', backupRecordId(CLUSTER_BACKUP));
  if (record?.Spec.Location !== Location) return [];
  // The last request becomes pending again, so the state is saved even if it has no schedule.
  const { Subject, Request } = record.Spec;
  const Spec = { Subject, Location, Snapshots: [], ...(Request && { Request }) };
  return [putIfUnchanged('backupRecord', { ...record, Spec })];
}

/** Returns the transaction that creates or replaces the backup record of a service or of the cluster state. */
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

/**
 * Returns the transaction that asks the leader to back up the cluster state now. It replaces a pending request, whose
 * snapshot could lack the latest changes.
 */
export function stateBackupRequest(view: View, ID: string, now: Instant): Transaction {
  requireNoRehearsal(view);
  const { Location } = requireRepository(view).Spec;
  const { record } = backupStateOf(view, CLUSTER_BACKUP) ?? {};
  const Request = { ID, CopiesFiles: false };
  return recordUpdate(view, { Subject: CLUSTER_BACKUP, Location, Snapshots: [], ...record, Request }, now);
}

/**
 * Returns the transaction that cancels the requested backup of a service.
 *
 * @throws {RucheError} `backup-not-requested`
 */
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
