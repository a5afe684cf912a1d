import type { Instant } from '../../../base/index.ts';
import {
  BACKUP_REPOSITORY_ID,
  isRehearsal,
  type RepositoryDamage,
  type VerificationRequest,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { JobOutcome, LeaderJob } from '../../runtime/leader-job.ts';
import { allOf, putIfUnchanged } from '../../runtime/writes.ts';
import { backupError, storedError } from './errors.ts';
import { damagedSnapshotsUpdate } from './lost-snapshots.ts';
import { findRepository, requireNoRehearsal, requireRepository } from './state.ts';

const HOUR_MS = 3_600_000;
const INTERVAL_MS = 24 * HOUR_MS;
/** Limits the names of missing backups that the repository's record lists. */
const MAX_LISTED_BACKUPS = 20;

export interface MaintenanceResult {
  readonly damage?: RepositoryDamage | undefined;
  /** The number of expired snapshots that an append-only repository has refused to delete. That is not a failure. */
  readonly unprunedSnapshots?: number;
  /** See `findMissingBackups`. Their records are already corrected. */
  readonly missingBackups?: readonly string[];
}

/**
 * The I/O that checks and prunes the repository. Both methods wait until no backup or restore uses it. They report
 * damage in their result, and reject only if they could not finish. Both also compare the records with the snapshots.
 */
export interface MaintenanceIo {
  /** Reads a share of the data, or all of it if damage is known. If it is intact, expires this cluster's snapshots. */
  maintain(signal: AbortSignal): Promise<MaintenanceResult>;
  /** Reads all data, after a repair if the request has one. */
  verify(request: VerificationRequest, signal: AbortSignal): Promise<MaintenanceResult>;
}

interface MaintenanceInput {
  readonly version: number;
  readonly request?: VerificationRequest;
}

/** Checks the repository and applies the retention: when it is set, and then once a day. It also serves requests to verify it. */
export function maintenanceJob(io: MaintenanceIo): LeaderJob<MaintenanceInput, MaintenanceResult> {
  return {
    name: 'backup-maintenance',
    timeoutMs: 12 * HOUR_MS,
    backoff: { initialMs: 60_000, maxMs: HOUR_MS },
    concurrency: 1,
    keys: () => [BACKUP_REPOSITORY_ID],
    changedKeys: ({ changes }) =>
      changes.some(({ table }) => table === 'backupRepository' || table === 'recovery') ? [BACKUP_REPOSITORY_ID] : [],
    input(view) {
      const repository = findRepository(view);
      const request = repository?.Internal.Verification;
      // A rehearsal must not write to the original cluster's repository, and even a check writes a lock. During a
      // recovery, the retention could delete a snapshot that is about to be restored.
      if (isRehearsal(view) || (request === undefined && view.count('recovery') > 0)) return undefined;
      return repository && { version: repository.Version.Index, ...(request && { request }) };
    },
    dueAt(view) {
      const { Maintenance: last, Verification, Damage } = findRepository(view)?.Internal ?? {};
      if (last === undefined || Verification !== undefined) return 0;
      // A verification does not apply the retention, so the regular maintenance follows an hour later. The delay lets
      // the client read the verification's result before it is overwritten.
      if (last.RequestID !== undefined && Damage === undefined) return last.At + HOUR_MS;
      return last.Error === undefined || last.RequestID !== undefined ? last.At + INTERVAL_MS : 0;
    },
    perform: ({ request }, signal) => (request === undefined ? io.maintain(signal) : io.verify(request, signal)),
    record: (view, _key, outcome, { now }) => recordMaintenance(view, outcome, now),
  };
}

function recordMaintenance(view: View, outcome: JobOutcome<MaintenanceResult>, now: Instant): Transaction {
  const repository = requireRepository(view);
  const { Verification, Damage: known, Checks = 0, ...kept } = repository.Internal;
  const hasFailed = outcome.kind === 'failed';
  const Damage = hasFailed ? known : outcome.result.damage;
  const UnprunedSnapshots = hasFailed ? 0 : (outcome.result.unprunedSnapshots ?? 0);
  const MissingBackups = hasFailed ? [] : (outcome.result.missingBackups ?? []).slice(0, MAX_LISTED_BACKUPS);
  const Internal = {
    ...kept,
    Maintenance: {
      At: now,
      ...(hasFailed && { Error: storedError(outcome.error) }),
      ...(Verification && { RequestID: Verification.ID }),
      ...(UnprunedSnapshots > 0 && { UnprunedSnapshots }),
      ...(MissingBackups.length > 0 && { MissingBackups }),
    },
    Checks: hasFailed || Verification !== undefined ? Checks : Checks + 1,
    ...(Damage && { Damage }),
  };
  const corrections = damagedSnapshotsUpdate(view, Verification?.Repair?.Snapshots ?? []);
  return allOf([putIfUnchanged('backupRepository', { ...repository, Internal }), corrections]);
}

/**
 * Returns the transaction that asks the leader to verify the repository, or that cancels the pending request if `request` is undefined.
 *
 * @throws {RucheError} `backup-repository-missing`, `backup-verification-busy` or `backup-repair-refused`
 */
export function verificationUpdate(view: View, request: VerificationRequest | undefined): Transaction {
  requireNoRehearsal(view);
  const repository = requireRepository(view);
  const { Verification: pending, ...kept } = repository.Internal;
  if (pending !== undefined && request !== undefined && pending.ID !== request.ID)
    throw backupError('backup-verification-busy');
  const isDamageProven = kept.Damage !== undefined && kept.Maintenance?.Error === undefined;
  if (request?.Repair !== undefined && pending === undefined && !isDamageProven)
    throw backupError('backup-repair-refused');
  return putIfUnchanged('backupRepository', {
    ...repository,
    Internal: { ...kept, ...(request && { Verification: request }) },
  });
}
