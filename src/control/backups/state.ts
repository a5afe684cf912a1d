import type { Instant } from '../../base/index.ts';
import {
  BACKUP_REPOSITORY_ID,
  type BackupRecord,
  type BackupRepository,
  backupRecordId,
  CLUSTER_BACKUP,
  type CronSchedule,
  clockOffsetMs,
  cronType,
  labelValue,
  nextOccurrence,
  parseInstant,
  type RepositoryCredentials,
  type Service,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { backupError } from './errors.ts';

/** A failed backup is repeated after this time. The delay grows quickly, because each attempt may pause tasks. */
const FIRST_RETRY_MS = 60_000;
const RETRY_FACTOR = 4;
/** A backup is overdue if it has not ended this long after its time, plus twice the duration of the last one. */
export const OVERDUE_GRACE_MS = 30 * 60_000;

export function findRepository(view: View): BackupRepository | undefined {
  return view.get('backupRepository', BACKUP_REPOSITORY_ID);
}

/** @throws {RucheError} `backup-repository-missing` */
export function requireRepository(view: View): BackupRepository {
  const repository = findRepository(view);
  if (repository === undefined) throw backupError('backup-repository-missing');
  return repository;
}

/** Returns the subjects that have a schedule or a record. The service of a record may have been removed. */
export function backupSubjects(view: View): Set<string> {
  const subjects = new Set<string>(Array.from(view.find('service', 'has', 'backup'), ({ ID }) => ID));
  for (const { Spec } of view.list('backupRecord')) subjects.add(Spec.Subject);
  if (findRepository(view)?.Spec.ClusterSchedule !== undefined) subjects.add(CLUSTER_BACKUP);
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

/** Returns `undefined` if the subject is a service that does not exist. */
export function backupStateOf(view: View, subject: string): BackupState | undefined {
  const service = view.get('service', subject);
  if (service === undefined && subject !== CLUSTER_BACKUP) return undefined;
  const repository = findRepository(view);
  const stored = view.get('backupRecord', backupRecordId(subject))?.Spec;
  const record = stored?.Location === repository?.Spec.Location ? stored : undefined;
  const { Request, Attempt } = record ?? {};
  const pendingRequest = Request?.ID === Attempt?.RequestID ? undefined : Request;
  const schedule =
    service === undefined
      ? cronType.parse(repository?.Spec.ClusterSchedule ?? '')
      : labelValue(service.Spec, 'ruche.backup.schedule');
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
  return { ...state, dueAt, overdueAt: dueAt + OVERDUE_GRACE_MS + 2 * lastDurationMs };
}

export interface RepositoryAccess {
  readonly Location: string;
  readonly Credentials: RepositoryCredentials;
}

/** @throws {RucheError} `backup-repository-missing` */
export function repositoryAccess(view: View): RepositoryAccess {
  const { Spec, Internal } = requireRepository(view);
  return { Location: Spec.Location, Credentials: Internal.Credentials };
}
