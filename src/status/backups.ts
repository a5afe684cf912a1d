import { formatBytes, formatList, type Instant } from '../base/index.ts';
import type { BackupStatus, ClusterStatus } from '../contract/index.ts';
import {
  type BackupState,
  backupGroupOf,
  backupStateOf,
  backupSubjects,
  findRepository,
  findVolumeRecord,
  listOperations,
  stackOf,
  untrackedDataWarnings,
  volumeRecordProblems,
} from '../control/index.ts';
import {
  type ClusterProblem,
  changesNode,
  clockOffsetMs,
  describeVolumes,
  hasOperationEnded,
  labelValue,
  type NodeId,
  nameOf,
  nameOfOperation,
  type Permissions,
  type SavedSnapshot,
  subjectOfOperation,
  targetsWithoutBackup,
  timestamp,
  type VolumeOperation,
} from '../model/index.ts';
import type { View } from '../store/index.ts';
import { recoveryProblems } from './recovery.ts';

const DAMAGE =
  'the backup repository is damaged, so old and new snapshots may be unreadable; run: ruche backup verify --repair';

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
  const { shrinkage, omission, pipeline, mounts, coverage, loading, recovery } = doubtsAbout(Name, state);
  const Warnings = [
    shrinkage,
    omission,
    pipeline,
    mounts,
    coverage,
    loading,
    recovery,
    findRepository(view)?.Internal.Damage && DAMAGE,
  ].filter((text) => text !== undefined);
  const peers = service === undefined ? [] : backupGroupOf(view, service).filter(({ ID }) => ID !== service.ID);
  const zone = schedule === undefined || schedule.timeZone === 'UTC' ? '' : `CRON_TZ=${schedule.timeZone} `;
  return {
    ...(service && { ServiceID: service.ID }),
    Name,
    ...(Warnings.length > 0 && { Warnings }),
    ...(Stack !== undefined && { Stack }),
    ...(schedule && { Schedule: zone + schedule.expression }),
    ...(peers.length > 0 && { SavedWith: peers.map((peer) => nameOf('service', peer)).sort() }),
    ...healthOf(view, state, now, timeOf),
    ...(record?.SucceededAt !== undefined && { SucceededAt: timeOf(record.SucceededAt) }),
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

/** Returns the newest snapshot of a volume in the current repository. It follows the data through renames and moves, but not a reset. */
export function lastBackupOf(view: View, nodeId: NodeId, name: string): LastBackup | undefined {
  const location = findRepository(view)?.Spec.Location;
  const volume = findVolumeRecord(view, nodeId, name);
  const isOfVolume = ({ NodeID, Volumes, VolumeIDs }: SavedSnapshot) =>
    VolumeIDs?.includes(volume?.ID ?? '') ??
    (NodeID === nodeId && Volumes.includes(name) && volume?.Replaces === undefined);
  const searchServices = () =>
    [...view.list('backupRecord')]
      .flatMap(({ Spec }) => (Spec.Location === location ? Spec.Snapshots.filter(isOfVolume) : []))
      .sort((a, b) => b.At - a.At)[0];
  const newest = volume?.LastBackup?.Location === location ? volume?.LastBackup : searchServices();
  return newest && { Time: timestamp(Math.round(newest.At + clockOffsetMs(view))), Kind: newest.Kind };
}

/** Explains why a backup that has succeeded may still be incomplete. */
function doubtsAbout(name: string, state: BackupState | undefined) {
  const snapshots = state?.record?.Snapshots ?? [];
  const shrunk = snapshots.find(({ FormerSizeBytes }) => FormerSizeBytes !== undefined);
  const partial = snapshots.find(({ OmittedPath }) => OmittedPath !== undefined);
  const unchecked = snapshots.find(({ HasUncheckedPipeline }) => HasUncheckedPipeline);
  const dump = snapshots.find(({ Kind, Volumes }) => Kind === 'dump' && Volumes.length > 0);
  const hasRestoreCommand = labelValue(state?.service?.Spec ?? {}, 'ruche.backup.restore-command') !== undefined;
  const service = state?.service;
  const isGlobal = service?.Spec.Mode?.Global !== undefined;
  const nodes = new Set(snapshots.filter(({ Volumes }) => Volumes.length > 0).map(({ NodeID }) => NodeID));
  const needsManualRestore =
    isGlobal && nodes.size > 0 && (nodes.size > 1 || dump !== undefined || stackOf(service) === undefined);
  const hasFiles = snapshots.some(({ Kind }) => Kind === 'files');
  const omittedTargets = hasFiles ? targetsWithoutBackup(service?.Spec.TaskTemplate) : [];
  return {
    mounts:
      omittedTargets.length > 0
        ? `the backup of ${name} does not include ${formatList(omittedTargets)}, because it copies only named local volumes; use ruche.backup.command for other data`
        : undefined,
    recovery: needsManualRestore
      ? `a recovery does not restore the backups of the global service ${name}; make it a replicated service, or plan to restore them yourself`
      : undefined,
    coverage:
      dump !== undefined && dump.Volumes.length > 1
        ? `the backup of ${name} has only the output of its command, which may not cover all of the ${describeVolumes(dump.Volumes)}`
        : undefined,
    loading:
      dump !== undefined && !hasRestoreCommand
        ? `a recovery cannot load the dump of ${name} until it has the label ruche.backup.restore-command`
        : undefined,
    shrinkage:
      shrunk &&
      `the backup of ${name} has shrunk from ${formatBytes(shrunk.FormerSizeBytes ?? 0)} to ${formatBytes(shrunk.SizeBytes)}; check its data, and if that is expected, run: ruche backup now ${name}`,
    omission:
      partial &&
      `the backup of ${name} lacks the paths that are too long to be restored, such as the one in ${describeVolumes(partial.Volumes)} that starts with ${partial.OmittedPath}; rename or remove them`,
    pipeline:
      unchecked &&
      `the backup of ${name} may be incomplete, because its image has no shell that detects a failure in a pipeline; remove the pipeline from ruche.backup.command`,
  };
}

function healthOf(
  view: View,
  { schedule, record, dueAt, overdueAt }: BackupState,
  now: Instant,
  timeOf: (instant: Instant) => string,
): Pick<BackupStatus, 'State' | 'Problem'> {
  if (schedule !== undefined && findRepository(view) === undefined)
    return {
      State: 'no-repository',
      Problem: 'the cluster has no backup repository; run: ruche backup repository set',
    };
  if (record?.Attempt?.Error !== undefined) return { State: 'failed', Problem: record.Attempt.Error };
  if (dueAt !== undefined && overdueAt !== undefined && now > overdueAt)
    return { State: 'overdue', Problem: `it was due at ${timeOf(dueAt)} and has not ended` };
  return { State: record?.SucceededAt === undefined ? 'none' : 'complete' };
}

const problemVerbs: Partial<Record<BackupStatus['State'], string>> = { failed: 'has failed', overdue: 'is overdue' };

type Warnings = ClusterStatus['Warnings'];

/** Returns the lines about lost data, backups, restores and moves for `ruche status`. The problems make the cluster degraded. */
export function backupWarnings(
  view: View,
  now: Instant,
  permissions: Permissions | undefined,
): { readonly problems: ClusterProblem[]; readonly notes: Warnings } {
  const problems = [...volumeRecordProblems(view, permissions), ...recoveryProblems(view, permissions)];
  const notes: Warnings = [...untrackedDataWarnings(view, permissions)];
  const statuses = backupStatuses(view, now, permissions);
  for (const { ServiceID = 'cluster', Name, Stack, Schedule, State, Problem } of statuses) {
    const { shrinkage, omission, pipeline } = doubtsAbout(Name, backupStateOf(view, ServiceID));
    const stack = Stack && { Stack };
    if (shrinkage) problems.push({ Key: `backup-size/${ServiceID}`, Message: shrinkage, ...stack });
    if (omission) problems.push({ Key: `backup-omission/${ServiceID}`, Message: omission, ...stack });
    if (pipeline) notes.push({ Message: pipeline, ...stack });
    // Without a schedule, the user has asked for the backup and has seen its error.
    if (Problem === undefined || Schedule === undefined) continue;
    const verb = problemVerbs[State] ?? 'cannot run';
    problems.push({
      Key: `backup/${ServiceID}`,
      Message: `the backup of ${Name} ${verb}: ${Problem}`,
      ...stack,
    });
  }
  if (permissions?.viewsAllStacks ?? true) problems.push(...repositoryProblems(view));
  for (const operation of listOperations(view).filter((each) => !isReportedAsFailover(each))) {
    const { ID, Spec, Status } = operation;
    if (hasOperationEnded(operation) || permissions?.views(Spec.Stack) === false) continue;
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

/** A restore that has begun to replace the data waits for its node without a limit, and a failover waits for the restore. */
function describeWayOut(view: View, { ID, Spec: { Source, Target } }: VolumeOperation): string {
  if (changesNode(Source) || view.get('node', Target.NodeID)?.Status.State !== 'down') return '';
  return `; to continue without ${Target.Hostname}, run: ruche volume restore --cancel ${ID} --yes`;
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
