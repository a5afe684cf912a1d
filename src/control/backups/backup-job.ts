import type { Instant } from '../../base/index.ts';
import { BACKUP_REPOSITORY_ID, backupRecordId, type SavedSnapshot } from '../../model/index.ts';
import type { Commit, Transaction, View } from '../../store/index.ts';
import type { JobOutcome, LeaderJob } from '../runtime/leader-job.ts';
import { allOf, putIfUnchanged } from '../runtime/writes.ts';
import { storedError } from './errors.ts';
import { backupStateOf, backupSubjects, findRepository } from './state.ts';
import { recordUpdate } from './writes.ts';

const HOUR_MS = 3_600_000;
const MAINTENANCE_INTERVAL_MS = 24 * HOUR_MS;
/** It includes the wait for other backups. */
const BACKUP_TIMEOUT_MS = 12 * HOUR_MS;
/** These limits keep a record small. They do not limit what is saved. */
const MAX_RECORDED_SNAPSHOTS = 200;
const MAX_RECORDED_VOLUMES = 16;
/** Each is one change in a transaction. */
const MAX_UPDATED_VOLUMES = 100;

/** What one attempt has saved, and what it could not save. */
export interface BackupResult {
  /** A store time. */
  readonly startedAt: Instant;
  readonly snapshots: readonly SavedSnapshot[];
  readonly errors: readonly string[];
}

/** The I/O of backups. It reads the repository's settings and the plan when it starts, and it limits its own concurrency. */
export interface BackupIo {
  backUp(subject: string, copiesFiles: boolean, signal: AbortSignal): Promise<BackupResult>;
  /** Expires this cluster's snapshots, deletes unused data and checks the repository. */
  maintain(signal: AbortSignal): Promise<void>;
}

type BackupInput =
  | { readonly kind: 'forget' }
  | {
      readonly kind: 'back-up';
      readonly subject: string;
      /** A request, or its cancellation, ends the attempt that is running. So do new settings. */
      readonly requestId: string;
      readonly repositoryVersion: number;
      readonly copiesFiles: boolean;
    };

/** Runs the scheduled and the requested backups, and deletes the records of removed services. Its keys are subjects. */
export function backupJob(io: Pick<BackupIo, 'backUp'>): LeaderJob<BackupInput, BackupResult | undefined> {
  return {
    name: 'backups',
    timeoutMs: BACKUP_TIMEOUT_MS,
    // The record has the time of a retry, so that it survives a change of leader.
    backoff: { initialMs: 1_000, maxMs: 60_000 },
    concurrency: Number.POSITIVE_INFINITY,
    keys: backupSubjects,
    changedKeys: changedSubjects,
    input(view, subject) {
      const state = backupStateOf(view, subject);
      if (state === undefined) return view.get('backupRecord', backupRecordId(subject)) && { kind: 'forget' };
      const repository = findRepository(view);
      const request = state.record?.Request;
      if (repository === undefined || (state.schedule === undefined && request === undefined)) return undefined;
      // `copiesFiles` is the exception to the rule that `record` does not change the input. It does so after the attempt.
      const copiesFiles = state.pendingRequest?.CopiesFiles ?? false;
      const repositoryVersion = repository.Version.Index;
      return { kind: 'back-up', subject, requestId: request?.ID ?? '', repositoryVersion, copiesFiles };
    },
    dueAt(view, subject) {
      const state = backupStateOf(view, subject);
      return state === undefined || state.pendingRequest !== undefined ? 0 : state.dueAt;
    },
    perform: async (input, signal) =>
      input.kind === 'forget' ? undefined : await io.backUp(input.subject, input.copiesFiles, signal),
    record: (view, subject, outcome, { now }) => recordAttempt(view, subject, outcome, now),
  };
}

function* changedSubjects({ changes }: Commit, view: View): Generator<string> {
  for (const changed of changes) {
    if (changed.table === 'backupRepository') yield* backupSubjects(view);
    else if (changed.table === 'backupRecord' && changed.after !== undefined) yield changed.after.Spec.Subject;
    else if (changed.table === 'service' && changed.before?.Spec !== changed.after?.Spec) yield changed.id;
  }
}

function recordAttempt(
  view: View,
  subject: string,
  outcome: JobOutcome<BackupResult | undefined>,
  now: Instant,
): Transaction | undefined {
  const state = backupStateOf(view, subject);
  if (state === undefined)
    return { preconditions: [], changes: [{ kind: 'remove', table: 'backupRecord', id: backupRecordId(subject) }] };
  const Location = findRepository(view)?.Spec.Location;
  const result =
    outcome.kind === 'failed'
      ? { startedAt: now, snapshots: [], errors: [storedError(outcome.error)] }
      : outcome.result;
  if (Location === undefined || result === undefined) return undefined;

  const { Request, Attempt: previous, SucceededAt: lastSuccess, Snapshots: earlier = [] } = state.record ?? {};
  const hasFailed = result.errors.length > 0;
  const Attempt = {
    ...(Request && { RequestID: Request.ID }),
    StartedAt: result.startedAt,
    FinishedAt: now,
    ...(hasFailed && { Error: storedError(result.errors.join('; ')) }),
    Failures: hasFailed ? (previous?.Failures ?? 0) + 1 : 0,
  };
  const SucceededAt = hasFailed ? lastSuccess : result.startedAt;
  const saved = result.snapshots.map((one) => ({ ...one, Volumes: one.Volumes.slice(0, MAX_RECORDED_VOLUMES) }));
  const keyOf = ({ NodeID, Volumes }: SavedSnapshot) => `${NodeID}/${Volumes}`;
  const superseded = new Set(saved.map(keyOf));
  const kept = hasFailed ? earlier.filter((snapshot) => !superseded.has(keyOf(snapshot))) : [];
  const Snapshots = [...saved, ...kept].slice(0, MAX_RECORDED_SNAPSHOTS);
  const optional = { ...(Request && { Request }), ...(SucceededAt !== undefined && { SucceededAt }) };
  const update = recordUpdate(view, { Subject: subject, Location, Attempt, Snapshots, ...optional }, now);
  return allOf([update, ...lastBackupUpdates(view, Location, saved)]);
}

/** The volumes note their backups too, because the record of a service ends when the service is renamed or removed. */
function lastBackupUpdates(view: View, Location: string, saved: readonly SavedSnapshot[]): Transaction[] {
  const byVolume = new Map(
    saved.flatMap((snapshot) => (snapshot.VolumeIDs ?? []).map((id) => [id, snapshot] as const)),
  );
  return [...byVolume].slice(0, MAX_UPDATED_VOLUMES).flatMap(([id, { Kind, At }]) => {
    const volume = view.get('volumeRecord', id);
    return volume === undefined
      ? []
      : putIfUnchanged('volumeRecord', { ...volume, LastBackup: { Location, Kind, At } });
  });
}

/** Applies the retention and checks the repository: when it is set, and then once a day. */
export function maintenanceJob(io: Pick<BackupIo, 'maintain'>): LeaderJob<number, void> {
  return {
    name: 'backup-maintenance',
    timeoutMs: BACKUP_TIMEOUT_MS,
    backoff: { initialMs: 60_000, maxMs: HOUR_MS },
    concurrency: 1,
    keys: () => [BACKUP_REPOSITORY_ID],
    changedKeys: ({ changes }) => changes.filter(({ table }) => table === 'backupRepository').map(({ id }) => id),
    input: (view) => findRepository(view)?.Version.Index,
    dueAt(view) {
      const last = findRepository(view)?.Internal.Maintenance;
      return last === undefined || last.Error !== undefined ? 0 : last.At + MAINTENANCE_INTERVAL_MS;
    },
    perform: (_version, signal) => io.maintain(signal),
    record(view, _key, outcome, { now }) {
      const repository = findRepository(view);
      if (repository === undefined) return undefined;
      const Maintenance = { At: now, ...(outcome.kind === 'failed' && { Error: storedError(outcome.error) }) };
      return putIfUnchanged('backupRepository', { ...repository, Internal: { ...repository.Internal, Maintenance } });
    },
  };
}
