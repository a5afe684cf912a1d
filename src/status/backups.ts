import { formatBytes, formatList, type Instant } from '../base/index.ts';
import { type BackupStatus, type ClusterStatus, commandOf } from '../contract/index.ts';
import {
  type BackupState,
  backupGroupOf,
  backupStateOf,
  backupSubjects,
  findArchivedMounts,
  findRepository,
  findVolumeRecord,
  listOperations,
  planBackup,
  stackOf,
  untrackedDataWarnings,
  volumeRecordProblems,
} from '../control/index.ts';
import {
  backupIntervalOf,
  type ClusterProblem,
  changesNode,
  clockOffsetMs,
  describeDumpChoice,
  describeVolumes,
  hasInheritedDump,
  hasOperationEnded,
  isHostPath,
  isImplausiblySmall,
  loadCommandOf,
  type NodeId,
  nameOf,
  nameOfOperation,
  type Permissions,
  rebuildsVolumes,
  type SavedSnapshot,
  type Service,
  snapshotMounts,
  subjectOfOperation,
  targetsWithoutBackup,
  timestamp,
  type VolumeOperation,
} from '../model/index.ts';
import { stackCountsFor, type View } from '../store/index.ts';
import { drillProblems } from './clones.ts';
import { chainExpiryProblems, confirmedAtOf, findChainProblem, throttlingNotes } from './continuous-backups.ts';
import { recoveryProblems } from './recovery.ts';

const DAMAGE = `the backup repository is damaged, so old and new snapshots may be unreadable; run: ${commandOf({ Kind: 'repair-backups' })}`;

type LastBackup = Pick<BackupStatus['Snapshots'][number], 'Time' | 'Kind'>;

/** Describes the backups of the services that have a schedule or an earlier backup, and those of the cluster state. */
export function backupStatuses(view: View, now: Instant, permissions?: Permissions): BackupStatus[] {
  return [...backupSubjects(view)]
    .flatMap((subject) => backupStateOf(view, subject) ?? [])
    .map((state) => describeBackups(view, state, now))
    .filter(({ Stack }) => permissions?.views(Stack) ?? true)
    .sort((a, b) => a.Name.localeCompare(b.Name));
}

export function describeBackups(view: View, state: BackupState, now: Instant): BackupStatus {
  const { service, schedule, record, pendingRequest, dueAt } = state;
  const timeOf = (instant: Instant) => timestamp(Math.round(instant + clockOffsetMs(view)));
  const Stack = service && stackOf(service);
  const Name = service === undefined ? 'the cluster state' : nameOf('service', service);
  const doubts = Object.values(doubtsAbout(view, Name, state));
  const Warnings = [...doubts, findRepository(view)?.Internal.Damage && DAMAGE].filter((text) => text !== undefined);
  const peers = service === undefined ? [] : backupGroupOf(view, service).filter(({ ID }) => ID !== service.ID);
  const zone = schedule === undefined || schedule.timeZone === 'UTC' ? '' : `CRON_TZ=${schedule.timeZone} `;
  const interval = service && backupIntervalOf(service.Spec) && service.Spec.Labels?.['ruche.backup.schedule'];
  const savedUntil = savedUntilOf(view, state);
  return {
    ...(service && { ServiceID: service.ID }),
    Name,
    ...(Warnings.length > 0 && { Warnings }),
    ...(Stack !== undefined && { Stack }),
    ...(schedule && { Schedule: interval || zone + schedule.expression }),
    ...(peers.length > 0 && { SavedWith: peers.map((peer) => nameOf('service', peer)).sort() }),
    ...healthOf(view, state, now, timeOf),
    ...(record?.SucceededAt !== undefined && { SucceededAt: timeOf(record.SucceededAt) }),
    ...(savedUntil !== undefined && { SavedUntil: timeOf(savedUntil) }),
    ...(dueAt !== undefined && { NextAt: timeOf(dueAt) }),
    ...(pendingRequest && { PendingRequest: pendingRequest.ID, ProgressBytes: record?.ProgressBytes ?? 0 }),
    ...(record?.Attempt?.RequestID !== undefined && { ServedRequest: record.Attempt.RequestID }),
    Snapshots: (record?.Snapshots ?? []).map(({ ID, Kind, NodeID, SizeBytes, At, Volumes }) => ({
      ID,
      Kind,
      NodeID,
      SizeBytes,
      Hostname: view.get('node', NodeID)?.Description?.Hostname ?? '',
      Volumes: [...Volumes],
      Time: timeOf(At),
    })),
  };
}

/** Returns the store time up to which the repository has every write of a subject. */
function savedUntilOf(view: View, { service, record }: BackupState): Instant | undefined {
  const lastBackupAt = record?.SucceededAt;
  if (service === undefined || backupIntervalOf(service.Spec) === undefined) return lastBackupAt;
  // A volume that the service ignores for snapshots is only in the archives.
  const volumes = [...view.find('volumeRecord', 'service', service.ID)].filter(({ Name }) => !isHostPath(Name));
  const times = volumes.flatMap((volume) => confirmedAtOf(view, volume) ?? lastBackupAt ?? []);
  if (times.length === 0 || times.length < volumes.length) return lastBackupAt;
  return Math.max(Math.min(...times), lastBackupAt ?? 0);
}

/** Returns how many milliseconds of a service's writes its backups lack, or `undefined` if it has none. */
export function backupAgeOf(view: View, { ID }: Service, now: Instant): number | undefined {
  const state = backupStateOf(view, ID);
  const savedUntil = state && savedUntilOf(view, state);
  return savedUntil === undefined ? undefined : Math.max(0, Math.round(now - savedUntil));
}

/** Lists what the loss of all servers would cost each service with a schedule. */
export function backupAges(
  view: View,
  now: Instant,
  permissions: Permissions | undefined,
): NonNullable<ClusterStatus['Backups']> {
  return backupStatuses(view, now, permissions).flatMap(({ ServiceID = '', Name, Schedule }) => {
    const service = view.get('service', ServiceID);
    if (service === undefined || Schedule === undefined) return [];
    const AgeMs = backupAgeOf(view, service, now);
    return { Service: Name, Schedule, ...(AgeMs !== undefined && { AgeMs }) };
  });
}

/** Returns the newest snapshot of a volume in the current repository. It follows the data through renames and moves, but not a reset. */
export function lastBackupOf(view: View, nodeId: NodeId, name: string): LastBackup | undefined {
  const location = findRepository(view)?.Spec.Location;
  const volume = findVolumeRecord(view, nodeId, name);
  // A dump names all volumes of its task, although it may cover only one of them.
  const isOfVolume = ({ NodeID, Volumes, VolumeIDs }: SavedSnapshot) =>
    Volumes.length === 1 &&
    (VolumeIDs?.includes(volume?.ID ?? '') ??
      (NodeID === nodeId && Volumes.includes(name) && volume?.Replaces === undefined));
  const searchServices = () =>
    [...view.list('backupRecord')]
      .flatMap(({ Spec }) => (Spec.Location === location ? Spec.Snapshots.filter(isOfVolume) : []))
      .sort((a, b) => b.At - a.At)[0];
  const saved = volume?.LastBackup?.Location === location ? volume?.LastBackup : searchServices();
  const confirmedAt = volume && confirmedAtOf(view, volume);
  const isChainNewer = confirmedAt !== undefined && confirmedAt > (saved?.At ?? 0);
  const newest = isChainNewer ? ({ At: confirmedAt, Kind: 'files' } as const) : saved;
  return newest && { Time: timestamp(Math.round(newest.At + clockOffsetMs(view))), Kind: newest.Kind };
}

/** Returns the volumes that the next backup of a service would save for the first time, although one has succeeded. */
function findUnsavedVolumes(view: View, { service, record }: BackupState): string[] {
  // The dump of one member counts for all, including those that are rebuilt later.
  if (service === undefined || record?.SucceededAt === undefined || rebuildsVolumes(service.Spec)) return [];
  const targets = planBackup(view, service, false).targets;
  const unsaved = targets
    .filter(({ dump, volumes }) => dump === undefined || volumes.length === 1)
    .flatMap(({ node, volumes }) => volumes.filter(({ Name }) => lastBackupOf(view, node.ID, Name) === undefined));
  return [...new Set(unsaved.map(({ Name }) => Name))];
}

/** Explains why a backup that has succeeded may still be incomplete. */
function doubtsAbout(view: View, name: string, state: BackupState | undefined) {
  const snapshots = state?.record?.Snapshots ?? [];
  const shrunk = snapshots.find(({ FormerSizeBytes }) => FormerSizeBytes !== undefined);
  const partial = snapshots.find(({ OmittedPath }) => OmittedPath !== undefined);
  const dump = snapshots.find(({ Kind, Volumes }) => Kind === 'dump' && Volumes.length > 0);
  const hasRestoreCommand = loadCommandOf(state?.service?.Spec ?? {}) !== undefined;
  const service = state?.service;
  const isGlobal = service?.Spec.Mode?.Global !== undefined;
  const hasFiles = snapshots.some(({ Kind }) => Kind === 'files');
  // Without the files, a recovery depends on the dump.
  const soleDump = hasFiles ? undefined : dump;
  const needsManualRestore = isGlobal && soleDump !== undefined;
  const hasDump = snapshots.some(({ Kind }) => Kind === 'dump');
  const omittedTargets = hasFiles && !hasDump ? targetsWithoutBackup(service?.Spec.TaskTemplate) : [];
  const acceptance = commandOf({ Kind: 'accept-backup-size', Service: name });
  const small = snapshots.find(isImplausiblySmall);
  const unsaved = state === undefined ? [] : findUnsavedVolumes(view, state);
  return {
    unsaved:
      unsaved.length > 0
        ? `the last backup of ${name} does not include the ${describeVolumes(unsaved)}; run: ${commandOf({ Kind: 'back-up', Service: name })}`
        : undefined,
    smallDump:
      small &&
      `the dump of ${name} has only ${formatBytes(small.SizeBytes)}, although its volume has ${formatBytes(small.VolumeBytes ?? 0)}; check that ruche.backup.command saves the right database, and if it does, run: ${acceptance}`,
    mounts:
      omittedTargets.length > 0
        ? `the backup of ${name} does not include ${formatList(omittedTargets)}, because it copies only named local volumes; use ruche.backup.command for other data`
        : undefined,
    recovery: needsManualRestore
      ? `a recovery does not load the dumps of the global service ${name}; make it a replicated service, or plan to restore them yourself`
      : undefined,
    coverage:
      soleDump !== undefined && soleDump.Volumes.length > 1
        ? `the backup of ${name} has only the output of its command, which may not cover all of the ${describeVolumes(soleDump.Volumes)}`
        : undefined,
    loading:
      soleDump !== undefined && !hasRestoreCommand
        ? `a recovery cannot load the dump of ${name} until it has the label ruche.backup.restore-command`
        : undefined,
    shrinkage:
      shrunk &&
      `the backup of ${name} has shrunk from ${formatBytes(shrunk.FormerSizeBytes ?? 0)} to ${formatBytes(shrunk.SizeBytes)}; check its data, and if that is expected, run: ${acceptance}`,
    omission:
      partial &&
      `the backup of ${name} lacks the paths that are too long to be restored, such as the one in ${describeVolumes(partial.Volumes)} that starts with ${partial.OmittedPath}; rename or remove them`,
  };
}

function healthOf(
  view: View,
  state: BackupState,
  now: Instant,
  timeOf: (instant: Instant) => string,
): Pick<BackupStatus, 'State' | 'Problem'> {
  const { service, schedule, record, dueAt, overdueAt } = state;
  if (schedule !== undefined && findRepository(view) === undefined)
    return {
      State: 'no-repository',
      Problem: `the cluster has no backup repository; run: ${commandOf({ Kind: 'set-repository' })}`,
    };
  const chainProblem = service && schedule && findChainProblem(view, service, now);
  if (chainProblem !== undefined) return chainProblem;
  if (record?.Attempt?.Error !== undefined) return { State: 'failed', Problem: record.Attempt.Error };
  if (dueAt !== undefined && overdueAt !== undefined && now > overdueAt)
    return { State: 'overdue', Problem: `it was due at ${timeOf(dueAt)} and has not ended` };
  const isComplete = savedUntilOf(view, state) !== undefined && findUnsavedVolumes(view, state).length === 0;
  return { State: isComplete ? 'complete' : 'none' };
}

const problemVerbs: Partial<Record<BackupStatus['State'], string>> = { failed: 'has failed', overdue: 'is overdue' };

type Warnings = ClusterStatus['Warnings'];

/** Returns the lines about lost data, backups, restores and moves for `ruche status`. The problems make the cluster degraded. */
export function backupWarnings(
  view: View,
  now: Instant,
  permissions: Permissions | undefined,
): { readonly problems: ClusterProblem[]; readonly notes: Warnings } {
  const problems: ClusterProblem[] = [
    ...volumeRecordProblems(view, permissions),
    ...recoveryProblems(view, permissions),
    ...drillProblems(view, now, permissions),
  ];
  const notes: Warnings = [...untrackedDataWarnings(view, permissions)];
  for (const status of backupStatuses(view, now, permissions)) {
    const findings = findingsOf(view, status, now);
    const stack = status.Stack && { Stack: status.Stack };
    problems.push(...findings.problems.map((problem) => ({ ...problem, ...stack })));
    notes.push(...findings.notes.map((Message) => ({ Message, ...stack })));
  }
  if (permissions?.viewsAllStacks ?? true)
    problems.push(...repositoryProblems(view), ...chainExpiryProblems(view, now));
  notes.push(...throttlingNotes(view));
  for (const operation of listOperations(view).filter((each) => !isReportedAsFailover(each))) {
    const { ID, Spec, Status } = operation;
    if (hasOperationEnded(operation) || permissions?.views(Spec.Stack) === false) continue;
    if (!stackCountsFor(view, Spec.Stack, 'status')) continue;
    const what = `${nameOfOperation(operation)} of ${subjectOfOperation(operation)}`;
    const Key = `${changesNode(Spec.Source) ? 'move' : 'restore'}/${ID}`;
    const stack = Spec.Stack && { Stack: Spec.Stack };
    if (Status.Error === undefined) notes.push({ Message: `${what} is ${Status.Phase}`, ...stack });
    else
      problems.push({
        Key,
        Message: `${what} is repeating a step: ${Status.Error}${describeWayOut(view, operation)}`,
        ...stack,
      });
  }
  return { problems, notes };
}

/** Returns the problems and the notes about the backups of one service, or of the cluster state. */
function findingsOf(view: View, status: BackupStatus, now: Instant) {
  const { ServiceID = 'cluster', Name, Schedule, State, Problem, Snapshots } = status;
  const state = backupStateOf(view, ServiceID);
  const doubts = doubtsAbout(view, Name, state);
  const hasFiles = Snapshots.some(({ Kind }) => Kind === 'files');
  // Without a schedule, the user has asked for the backup and has seen its result.
  const isScheduled = Schedule !== undefined;
  const messages = {
    'backup-size': doubts.shrinkage,
    'backup-omission': doubts.omission,
    'backup-dump': !hasFiles && doubts.smallDump,
    backup: isScheduled && Problem && `the backup of ${Name} ${problemVerbs[State] ?? 'cannot run'}: ${Problem}`,
  };
  const problems = Object.entries(messages).flatMap(([kind, Message]) =>
    Message ? { Key: `${kind}/${ServiceID}`, Message } : [],
  );
  const { reason, line } = describeDumpChoice();
  const inherited = state?.service && hasInheritedDump(view, state.service) && `${Name}: ${reason}; give it ${line}`;
  const ofSchedule = isScheduled ? [doubts.unsaved, doubts.coverage, inherited] : [];
  const pause =
    state &&
    mayBePaused(view, state, now) &&
    `a backup of ${Name} is due or in progress, and pauses its tasks while it copies their files`;
  const notes = [pause, hasFiles && doubts.smallDump, ...ofSchedule].flatMap((note) => note || []);
  return { problems, notes };
}

/** Reports whether a backup is running or about to start that reads a volume without a snapshot. A paused task still counts as running. */
function mayBePaused(view: View, { service, pendingRequest, dueAt }: BackupState, now: Instant): boolean {
  const isInProgress = pendingRequest !== undefined || (dueAt !== undefined && dueAt <= now);
  if (service === undefined || !isInProgress) return false;
  const pooled = snapshotMounts(service.Spec);
  return findArchivedMounts(view, service).some((mount) => !pooled.includes(mount));
}

/** A restore that has begun to replace the data waits for its node without a limit, and a failover waits for the restore. */
function describeWayOut(view: View, { ID, Spec: { Source, Target } }: VolumeOperation): string {
  if (changesNode(Source) || view.get('node', Target.NodeID)?.Status.State !== 'down') return '';
  return `; to continue without ${Target.Hostname}, run: ${commandOf({ Kind: 'cancel-restore', OperationID: ID, IsConfirmed: true })}`;
}

/** `failoverFindings` reports an automatic failover until its promotion, unless a step has failed. */
function isReportedAsFailover({ Spec: { Source }, Status }: VolumeOperation): boolean {
  const isAutomatic = Source.Kind === 'standby' && Source.DownSince !== undefined;
  return isAutomatic && Status.Error === undefined && Status.Phase !== 'starting';
}

function repositoryProblems(view: View): ClusterProblem[] {
  const problems: ClusterProblem[] = [];
  const state = findRepository(view)?.Internal;
  if (state?.Damage !== undefined) problems.push({ Key: 'backup-damage', Message: DAMAGE });
  const maintenanceError = state?.Maintenance?.Error;
  if (maintenanceError !== undefined)
    problems.push({
      Key: 'backup-repository',
      Message: `the backup repository could not be pruned and checked: ${maintenanceError}`,
    });
  return problems;
}
