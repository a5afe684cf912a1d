import type { Instant } from '../../../base/index.ts';
import {
  BACKUP_REPOSITORY_ID,
  type BackupRecord,
  type BackupRepository,
  backupRecordId,
  CLUSTER_BACKUP,
  type CronSchedule,
  clockOffsetMs,
  cronType,
  isRehearsal,
  labelValue,
  type Meta,
  nextOccurrence,
  parseInstant,
  type RepositoryCredentials,
  type Service,
  STACK_LABEL,
} from '../../../model/index.ts';
import { servicesFor, stackCountsFor, stacksFor, type View } from '../../../store/index.ts';
import { backupError } from './errors.ts';
import { firstBackupDueAt } from './first-backup.ts';
import { replacedDataDueAt } from './replaced-data.ts';

/** The delay before the first retry of a failed backup. It grows quickly, because each attempt may pause tasks. */
const FIRST_RETRY_MS = 60_000;
const RETRY_FACTOR = 4;
/** A backup is overdue if it has not finished this long after it was due, plus twice the duration of the last one. */
export const OVERDUE_GRACE_MS = 30 * 60_000;

/** The minimum interval between the backups of the cluster state that changes trigger. */
const MIN_STATE_INTERVAL_MS = 60_000;
/** A recovery uses the newest states of a continuous backup only with a saved state that has their revision. */
const MIN_CONTINUOUS_STATE_INTERVAL_MS = 5_000;

export function findRepository(view: View): BackupRepository | undefined {
  return view.get('backupRepository', BACKUP_REPOSITORY_ID);
}

/**
 * Returns the cluster's backup repository.
 *
 * @throws {RucheError} `backup-repository-missing`
 */
export function requireRepository(view: View): BackupRepository {
  const repository = findRepository(view);
  if (repository === undefined) throw backupError('backup-repository-missing');
  return repository;
}

/**
 * Refuses a write to the repository in a cluster that only rehearses a recovery, because the repository still belongs
 * to the original cluster.
 *
 * @throws {RucheError} `backup-in-rehearsal`
 */
export function requireNoRehearsal(view: View): void {
  if (isRehearsal(view)) throw backupError('backup-in-rehearsal');
}

/** Returns the cron expression for backups of the cluster state, unless they are off. */
export function clusterScheduleOf(view: View): string | undefined {
  const repository = findRepository(view);
  if (repository === undefined || isRehearsal(view)) return undefined;
  const { ClusterSchedule = '@daily' } = repository.Spec;
  return ClusterSchedule || undefined;
}

/**
 * Returns the subjects that have a backup schedule or a backup record. A subject is the ID of a service, which may have
 * been removed, or `CLUSTER_BACKUP` for the cluster state.
 */
export function backupSubjects(view: View): Set<string> {
  const subjects = new Set<string>(Array.from(view.find('service', 'has', 'backup'), ({ ID }) => ID));
  for (const { Spec } of view.list('backupRecord')) subjects.add(Spec.Subject);
  if (clusterScheduleOf(view) !== undefined) subjects.add(CLUSTER_BACKUP);
  return subjects;
}

/** What the store says about the backups of a service or of the cluster state. Times are store times. */
export interface BackupState {
  readonly subject: string;
  /** Undefined for the cluster state. */
  readonly service: Service | undefined;
  readonly schedule: CronSchedule | undefined;
  /** Undefined unless the record describes the current repository. */
  readonly record: BackupRecord['Spec'] | undefined;
  readonly pendingRequest: BackupRecord['Spec']['Request'];
  /** When the next scheduled attempt or retry starts. It is in the past while that attempt runs. */
  readonly dueAt: Instant | undefined;
  readonly overdueAt: Instant | undefined;
}

/** Returns the schedule and the last result of a subject's backups, or `undefined` for a service that does not exist. */
export function backupStateOf(view: View, subject: string): BackupState | undefined {
  const service = view.get('service', subject);
  if (service === undefined && subject !== CLUSTER_BACKUP) return undefined;
  const repository = findRepository(view);
  const stored = view.get('backupRecord', backupRecordId(subject))?.Spec;
  const record = stored?.Location === repository?.Spec.Location ? stored : undefined;
  const { Request, Attempt } = record ?? {};
  const pendingRequest = Request?.ID === Attempt?.RequestID ? undefined : Request;
  const configured =
    service === undefined
      ? cronType.parse(clusterScheduleOf(view) ?? '')
      : labelValue(service.Spec, 'ruche.backup.schedule');
  const schedule = isRehearsal(view) ? undefined : configured;
  const state = { subject, service, schedule, record, pendingRequest };
  if (schedule === undefined || repository === undefined) return { ...state, dueAt: undefined, overdueAt: undefined };

  // After an outage, the first occurrence since the last attempt is in the past, which results in one late backup.
  const offsetMs = clockOffsetMs(view);
  const serviceUpdatedAt = (parseInstant(service?.UpdatedAt ?? '') ?? 0) - offsetMs;
  const since = Attempt?.FinishedAt ?? Math.max(repository.Internal.SetAt, serviceUpdatedAt);
  const scheduledAt = (nextOccurrence(schedule, since + offsetMs) ?? Number.POSITIVE_INFINITY) - offsetMs;
  const retryAt =
    Attempt?.Error === undefined
      ? Number.POSITIVE_INFINITY
      : Attempt.FinishedAt + FIRST_RETRY_MS * RETRY_FACTOR ** (Attempt.Failures - 1);
  const dueAt = Math.min(scheduledAt, retryAt);
  if (!Number.isFinite(dueAt)) return { ...state, dueAt: undefined, overdueAt: undefined };
  const lastDurationMs = Attempt === undefined ? 0 : Attempt.FinishedAt - Attempt.StartedAt;
  const overdueAt = dueAt + OVERDUE_GRACE_MS + 2 * lastDurationMs;
  if (service !== undefined) {
    const firstAt = Attempt === undefined ? firstBackupDueAt(view, service, repository) : undefined;
    const extraAt = firstAt ?? replacedDataDueAt(view, service, Attempt?.StartedAt) ?? dueAt;
    return { ...state, dueAt: Math.min(dueAt, extraAt), overdueAt };
  }
  if (Attempt?.Error !== undefined) return { ...state, dueAt, overdueAt };
  if (Attempt === undefined) return { ...state, dueAt: repository.Internal.SetAt, overdueAt };
  const changedAt = lastChangeAt(view);
  if (changedAt <= Attempt.StartedAt) return { ...state, dueAt, overdueAt };
  const intervalMs = view.count('backupChain') > 0 ? MIN_CONTINUOUS_STATE_INTERVAL_MS : MIN_STATE_INTERVAL_MS;
  const afterChange = Math.max(changedAt, Attempt.FinishedAt + intervalMs);
  return { ...state, dueAt: Math.min(dueAt, afterChange), overdueAt };
}

/**
 * Returns the store time of the last change that a recovery must not miss: a deployment, or a new service spec, volume, certificate,
 * variable or cluster setting. The changes of a deployment count when it finishes. The function scans all those objects.
 */
function lastChangeAt(view: View): Instant {
  const stacks = stacksFor(view, 'backups');
  const deploying = new Set(
    stacks.filter(({ Deployment }) => Deployment.Phase !== 'ended').map(({ Spec }) => Spec.Name),
  );
  let newest: Meta | undefined;
  const consider = (object: Meta, stack = '') => {
    if (object.Version.Index > (newest?.Version.Index ?? 0) && !deploying.has(stack)) newest = object;
  };
  for (const service of servicesFor(view, 'backups')) consider(service, service.Spec.Labels?.[STACK_LABEL]);
  for (const volume of view.list('volumeRecord'))
    if (stackCountsFor(view, volume.Stack, 'backups')) consider(volume, volume.Stack);
  for (const certificate of view.list('certificate')) consider(certificate);
  for (const variables of view.list('stackVariables')) consider(variables);
  for (const cluster of view.list('cluster')) consider(cluster);
  const times = [newest?.UpdatedAt, ...stacks.map(({ History }) => History.at(-1)?.EndedAt)];
  return Math.max(...times.map((time = '') => parseInstant(time) ?? 0)) - clockOffsetMs(view);
}

export interface RepositoryAccess {
  readonly Location: string;
  readonly Credentials: RepositoryCredentials;
}

/**
 * Returns the location and the credentials that restic needs.
 *
 * @throws {RucheError} `backup-repository-missing`
 */
export function repositoryAccess(view: View): RepositoryAccess {
  const { Spec, Internal } = requireRepository(view);
  return { Location: Spec.Location, Credentials: Internal.Credentials };
}
