import { compareText, formatBytes, formatShellArgument, messageOf } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { describeSnapshot, type ResponseOf, usersOf, type VolumeRecordInfo, v1 } from '../../contract/index.ts';
import {
  type BackupSnapshot,
  copiesWithId,
  isDatedInFuture,
  isHostPath,
  isInHistory,
  isLocalSnapshotId,
  restoreCommand,
  type Service,
} from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import type { ListFlags } from '../options.ts';
import { formatUtcTime, printJson, printNote, printPlain, printTable } from '../output.ts';
import { usageError } from './errors.ts';
import { hasOtherData, recordsLiveAt } from './live-records.ts';
import { START_OPTIONS } from './operation.ts';
import { shortId, UNVERIFIED_NOTE } from './output.ts';

/** A local snapshot that is this close to the requested time is used without a search of the repository, which can be slow or down. */
const CLOSE_ENOUGH_MS = 10 * 60_000;

export interface SnapshotChoice {
  readonly snapshot?: readonly string[] | undefined;
  /** An RFC 3339 time. */
  readonly at?: string | undefined;
  /** With these options, `latest` means the dump of a backup that also has the files. */
  readonly volume?: readonly string[] | undefined;
  readonly output?: string | undefined;
}

export async function listSnapshots(name: string | undefined, flags: ConnectionOptions & ListFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const local = await localSnapshotsOf(daemon, name);
  const listed = [...local.matching, ...local.unverified];
  const saved = await (listed.length === 0 ? savedSnapshotsOf : trySavedSnapshotsOf)(daemon, name);
  const snapshots = [...saved.matching, ...listed].sort((a, b) => compareText(a.Time, b.Time));
  if (flags.json) return printJson(snapshots);
  if (flags.quiet) return printPlain(...new Set(snapshots.map(({ ID }) => shortId(ID))));
  printSnapshots(snapshots);
  for (const { Problem } of snapshots) if (Problem !== undefined) printNote(`Warning: ${Problem}`);
  if (local.unverified.length > 0) printNote(UNVERIFIED_NOTE);
  if (name !== undefined && snapshots.length === 0)
    printNote(`No volume or service with the full name ${name} has a snapshot. To list all, omit the name.`);
  if (name === undefined && snapshots.length === 0)
    printNote('There are no snapshots. To take them, add "x-ruche: {snapshots: 24h}" to the Compose file.');
}

/** Returns the snapshots of all nodes, oldest first, and the nodes that have not responded. */
export function listLocalSnapshots(daemon: DaemonAddress): Promise<ResponseOf<'GET /local-snapshots'>> {
  return fetchApi(daemon, v1('GET /local-snapshots'), START_OPTIONS);
}

/** The nodes that this command has warned about. The restore of a stack lists the snapshots once for each service. */
const reportedHostnames = new Set<string>();

function warnAboutMissingNodes(missing: ReadonlyArray<{ Hostname: string; Reason: string }>): void {
  for (const { Hostname, Reason } of missing) {
    if (!reportedHostnames.has(Hostname)) printNote(`Warning: the snapshots on ${Hostname} are not listed: ${Reason}`);
    reportedHostnames.add(Hostname);
  }
}

/** Returns all local snapshots, or those of a volume or a service together with its records. It warns about nodes that have not responded. */
async function localSnapshotsOf(daemon: DaemonAddress, name: string | undefined) {
  const { Snapshots, Unverified = [], Missing } = await listLocalSnapshots(daemon);
  warnAboutMissingNodes(Missing);
  if (name === undefined) return { matching: Snapshots, unverified: Unverified, records: [], Missing };
  const records = (await fetchApi(daemon, v1('GET /volume-records'))).filter(
    (record) => !isHostPath(record.Name) && (record.Name === name || usersOf(record).includes(name)),
  );
  // A copy in the trash can have outlived its record.
  const ids = new Set(records.flatMap(({ ID, Replaces }) => (Replaces === undefined ? [ID] : [ID, Replaces])));
  const matches = ({ Volume, VolumeIDs = [] }: BackupSnapshot) =>
    Volume === name || VolumeIDs.some((id) => ids.has(id));
  return { matching: Snapshots.filter(matches), unverified: Unverified.filter(matches), records, Missing };
}

/** Like `savedSnapshotsOf`, but it only warns about an error, because local snapshots must be usable without the repository. */
async function trySavedSnapshotsOf(daemon: DaemonAddress, name: string | undefined) {
  try {
    return await savedSnapshotsOf(daemon, name);
  } catch (error) {
    printNote(`Warning: only local snapshots are available: ${messageOf(error)}`);
    return { matching: [], isReplicated: false };
  }
}

/** Returns the snapshots that `--snapshot` or `--at` stands for. */
export async function chooseSnapshots(
  daemon: DaemonAddress,
  name: string | undefined,
  { snapshot: ids = [], at, volume, output }: SnapshotChoice,
): Promise<BackupSnapshot[]> {
  if (at !== undefined) {
    if (name === undefined) throw usageError('--at needs the name of a volume or a service');
    return await chooseByTime(daemon, name, at);
  }
  const listed = ids.some(isLocalSnapshotId) ? await localSnapshotsOf(daemon, name) : undefined;
  const local = listed === undefined ? [] : [...listed.matching, ...listed.unverified];
  const saved = ids.every(isLocalSnapshotId) ? undefined : await savedSnapshotsOf(daemon, name);
  if (saved?.isEmpty)
    throw usageError(
      'there is no snapshot in the backup repository, or the cluster has no backup repository; an administrator can set one with: ruche backup repository set',
    );
  const chosen = ids.flatMap((id) =>
    selectSnapshots(isLocalSnapshotId(id) ? local : (saved?.matching ?? []), id, name, saved?.isReplicated),
  );
  if (name === undefined || !ids.includes('latest')) return chosen;

  const former = await ofFormerVolumes(daemon, name, chosen);
  // A dump also fits a new volume, as after an upgrade of the database.
  const isService = chosen.every(({ Volume }) => Volume !== name);
  const prefersDump =
    volume !== undefined || (isService && output !== undefined) || former.backups.length === chosen.length;
  const dump = prefersDump && ids.length === 1 ? findDumpBeside(chosen, saved?.matching ?? []) : undefined;
  if (dump !== undefined) return [dump];
  rejectFormerVolumes(name, former);
  const lastDump = saved?.matching.findLast(({ Kind }) => Kind === 'dump');
  if (prefersDump && lastDump !== undefined && chosen.every(({ Kind }) => Kind === 'files'))
    throw usageError(
      `the newest backup of ${name} has no dump, and the last one is ${describeSnapshot(lastDump)}; choose a snapshot by its ID: ruche volume snapshot ls ${formatShellArgument(name)}`,
    );
  return chosen;
}

/** Returns the dump that the same backup has saved together with some files. */
function findDumpBeside(
  [files]: readonly BackupSnapshot[],
  all: readonly BackupSnapshot[],
): BackupSnapshot | undefined {
  return all.find(
    ({ Kind, Time, ServiceID, Slot }) =>
      Kind === 'dump' && Time === files?.Time && ServiceID === files.ServiceID && Slot === files.Slot,
  );
}

interface FormerBackups {
  /** The backups of volumes that the service no longer mounts. Restoring those would not change what it runs with. */
  readonly backups: readonly BackupSnapshot[];
  /** The volumes that it mounts now. */
  readonly volumes: readonly string[];
}

/** Finds none if no service has this name, as after a removal. */
async function ofFormerVolumes(
  daemon: DaemonAddress,
  name: string,
  backups: readonly BackupSnapshot[],
): Promise<FormerBackups> {
  const ofService = backups.filter(({ Volume = name }) => Volume !== name);
  const services = ofService.length === 0 ? [] : await fetchApi<Service[]>(daemon, '/services');
  const service = services.find(({ Spec }) => Spec.Name === name);
  if (service === undefined) return { backups: [], volumes: [] };

  const mounts = service.Spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const volumes = mounts.flatMap(({ Type, Source }) => (Type === 'volume' && Source) || []);
  // A template such as "data-{{.Task.Slot}}" stands for several names.
  const matches = (source: string, volume: string) =>
    source.includes('{{') ? volume.startsWith(source.slice(0, source.indexOf('{{'))) : source === volume;
  const isMounted = ({ Volume = '' }: BackupSnapshot) => mounts.some(({ Source = '' }) => matches(Source, Volume));
  return { backups: ofService.filter((backup) => !isMounted(backup)), volumes };
}

function rejectFormerVolumes(service: string, { backups, volumes }: FormerBackups): void {
  const newest = backups.at(-1);
  if (newest === undefined) return;
  const target = volumes.length === 1 ? volumes[0] : 'VOLUME';
  throw usageError(
    `${describeSnapshot(newest)} has the data of volume ${newest.Volume}, which ${service} no longer uses; to put it into a volume that ${service} uses now, run: ${restoreCommand([newest.ID])} --as ${target}`,
  );
}

/** Throws if a node with one of the volumes has not listed its snapshots. `advice` is the command that lists the others. */
export function requireAllNodes(
  records: readonly VolumeRecordInfo[],
  missing: ReadonlyArray<{ readonly NodeID: string }>,
  advice: string,
): void {
  const silent = records.find((record) => missing.some(({ NodeID }) => NodeID === record.NodeID));
  if (silent !== undefined)
    throw usageError(
      `${silent.Hostname} may have the best snapshot, so wait for it, or choose another by its ID: ${advice}`,
    );
}

/** Returns the last time at which a snapshot is known to have shown the live data. */
export function currentUntil({ Time, Local }: BackupSnapshot): string {
  return Local?.UnchangedUntil ?? Time;
}

/** Reports whether the local snapshots of one instant are so close to a time that the repository need not be searched. */
function isCloseEnough([first]: readonly BackupSnapshot[], at: string): boolean {
  return first !== undefined && Date.parse(at) - Date.parse(currentUntil(first)) <= CLOSE_ENOUGH_MS;
}

/** Returns the best snapshots or backups of a volume or a service for a time. Throws `volume-usage` if there are none. */
export async function chooseByTime(daemon: DaemonAddress, name: string, at: string): Promise<BackupSnapshot[]> {
  const { matching, records, Missing } = await localSnapshotsOf(daemon, name);
  const advice = `ruche volume snapshot ls ${formatShellArgument(name)}`;
  requireAllNodes(records, Missing, advice);
  const live = recordsLiveAt(records, at);
  const isOfLiveData = (snapshot: BackupSnapshot) => !hasOtherData(snapshot, live);
  const local = selectLocalAt(matching.filter(isOfLiveData), live, at, name);
  const unchangedUntil = local[0]?.Local?.UnchangedUntil;
  if (isCloseEnough(local, at)) return local;

  const saved = await trySavedSnapshotsOf(daemon, name);
  const inHistory = saved.matching.filter((snapshot) => isOfLiveData(snapshot) && isInHistory(snapshot, live, at));
  const former = await ofFormerVolumes(daemon, name, inHistory);
  const earlier = inHistory.filter((snapshot) => !former.backups.includes(snapshot));
  if (earlier.some(({ Time }) => unchangedUntil === undefined || Time > unchangedUntil))
    return selectSnapshots(earlier, 'latest', name, saved.isReplicated);
  if (local.length > 0) return local;
  rejectFormerVolumes(name, former);
  throw usageError(
    `there is no snapshot of the data that ${name} had at ${formatUtcTime(at)}; to list them, run: ${advice}`,
  );
}

/**
 * Returns the newest local snapshots at or before a time that show all of some volumes at one instant. It skips those whose writes
 * had been discarded by then, and it returns none if the history starts later.
 *
 * @param snapshots The snapshots of the volumes, oldest first.
 */
export function selectLocalAt(
  snapshots: readonly BackupSnapshot[],
  volumes: ReadonlyArray<Pick<VolumeRecordInfo, 'ID' | 'Name' | 'Branches'>>,
  at: string,
  name: string,
): BackupSnapshot[] {
  const earlier = snapshots.filter((snapshot) => isInHistory(snapshot, volumes, at));
  if (earlier.length === 0) return [];
  const complete = newestCommonInstant(earlier, volumes);
  if (complete !== undefined) return complete;
  const hasHistory = ({ ID }: Pick<VolumeRecordInfo, 'ID'>) => earlier.some(({ VolumeIDs }) => VolumeIDs?.includes(ID));
  const [newer, older] = [volumes.find((volume) => !hasHistory(volume)), volumes.find(hasHistory)];
  if (newer !== undefined && older !== undefined && newer.Name !== older.Name)
    throw usageError(
      `volume ${newer.Name} has no local snapshot from that time, so name one volume, such as ${older.Name}, or choose the snapshots by their IDs: ruche volume snapshot ls ${formatShellArgument(name)}`,
    );
  throw usageError(
    `${name} has several replicas, or volumes without a common snapshot from that time, so choose the snapshots by their IDs: ruche volume snapshot ls ${formatShellArgument(name)}`,
  );
}

/** Returns the last snapshots that one node took together of all the volumes. The list must have the oldest first. */
export function newestCommonInstant(
  snapshots: readonly BackupSnapshot[],
  volumes: ReadonlyArray<Pick<VolumeRecordInfo, 'ID'>>,
): BackupSnapshot[] | undefined {
  const instants = [...Map.groupBy(snapshots, ({ NodeID, Time }) => `${NodeID} ${Time}`).values()];
  return instants.findLast((taken) =>
    volumes.every(({ ID }) => taken.some(({ VolumeIDs }) => VolumeIDs?.includes(ID))),
  );
}

/** Returns all snapshots in the repository, or those of a volume or a service, including the dumps of that volume and those from before a rename of that service. */
async function savedSnapshotsOf(daemon: DaemonAddress, name: string | undefined) {
  const all = await fetchApi(daemon, v1('GET /snapshots'), { timeoutMs: 0 });
  if (name === undefined) return { matching: all, isReplicated: false, isEmpty: all.length === 0 };
  const records = all.some(({ VolumeIDs }) => VolumeIDs) ? await fetchApi(daemon, v1('GET /volume-records')) : [];
  const replicating = records
    .filter((record) => record.IsReplicated && (record.Name === name || usersOf(record).includes(name)))
    .flatMap(usersOf);
  const matching = all.filter(({ Kind, Volume, Service = '', VolumeIDs = [] }) => {
    if (Kind === 'dump' && replicating.includes(Service)) return true;
    // A service that still shares the volume has snapshots of its own.
    const isInherited = (record: VolumeRecordInfo) =>
      usersOf(record).includes(name) && !usersOf(record).includes(Service);
    const saved = records.filter(({ ID }) => VolumeIDs.includes(ID));
    return Volume === name || Service === name || saved.some((record) => record.Name === name || isInherited(record));
  });
  return { matching, isReplicated: replicating.length > 0, isEmpty: all.length === 0 };
}

/**
 * Returns the snapshot with an ID prefix, or those of the newest backup for `latest`.
 *
 * @param snapshots The snapshots of `name`, oldest first.
 * @param isReplicated Whether all replicas of the service have the same data.
 */
export function selectSnapshots(
  snapshots: readonly BackupSnapshot[],
  id: string,
  name: string | undefined,
  isReplicated = false,
): BackupSnapshot[] {
  const scope = name === undefined ? '' : ` of ${name}`;
  if (id !== 'latest') {
    const found = copiesWithId(snapshots, id);
    // A snapshot that a standby has kept is listed for both nodes.
    const foundIds = new Set(found.map(({ ID }) => ID));
    if (foundIds.size === 1) return found.slice(0, 1);
    throw usageError(found.length === 0 ? `there is no snapshot ${id}${scope}` : `several snapshots start with ${id}`);
  }
  if (name === undefined) throw usageError('"latest" needs the name of a volume or a service');
  const newest = snapshots.at(-1);
  if (newest === undefined) throw usageError(`there is no snapshot${scope}`);
  if (isDatedInFuture(newest, Date.now()))
    throw usageError(
      `${describeSnapshot(newest)} is dated in the future, so it may not be the newest; choose one by its ID: ruche volume snapshot ls ${formatShellArgument(name)}`,
    );
  // After the loss of a node or the removal of a service, the newest snapshot is often that of an empty replacement.
  const seriesOf = ({ NodeID, ServiceID, Slot }: BackupSnapshot) => `${NodeID}/${ServiceID}/${Slot}`;
  const ofBackup = snapshots.filter(({ Time, Kind }) => Time === newest.Time && Kind === newest.Kind);
  const ofReplica = ofBackup.filter((snapshot) => seriesOf(snapshot) === seriesOf(newest));
  const ids = new Set(ofReplica.flatMap(({ VolumeIDs = [] }) => VolumeIDs));
  // A snapshot without IDs is continued by the volumes that the same replica has had since then.
  const hasSameData = (older: BackupSnapshot) =>
    older.VolumeIDs?.every((volumeId) => ids.has(volumeId)) ??
    (seriesOf(older) === seriesOf(newest) && !ofReplica.some(({ IsAfterReset }) => IsAfterReset));
  // A member that is rebuilt after a failover has a new volume. Only the size tells that from members that all started empty.
  // A dump names all volumes of its task, and not only those that are being restored.
  const isDumpOfSameData = ({ Kind, VolumeIDs = [] }: BackupSnapshot) =>
    Kind === 'dump' && newest.Kind === 'files' && VolumeIDs.some((volumeId) => ids.has(volumeId));
  const others = snapshots.filter((older) => !hasSameData(older) && !isDumpOfSameData(older));
  const formerBytes = others.findLast(({ Kind }) => Kind === 'dump')?.SizeBytes ?? 0;
  const isOfSameService = others.every(({ ServiceID }) => ServiceID === newest.ServiceID);
  if (isReplicated && newest.Kind === 'dump' && isOfSameService && newest.SizeBytes >= formerBytes / 2) return [newest];
  if (others.length > 0)
    throw usageError(
      `the snapshots${scope} come from several nodes, replicas or services, or from a volume that was replaced, so choose one by its ID: ruche volume snapshot ls ${formatShellArgument(name)}`,
    );
  // A backup that has failed, or is still running, may have saved only some of the volumes.
  const missing = snapshots.find(
    ({ Kind, Path }) => Kind === newest.Kind && !ofBackup.some((one) => one.Path === Path),
  );
  if (missing?.Volume !== undefined)
    throw usageError(
      `the newest backup${scope} does not include volume ${missing.Volume}, so choose the snapshots by their IDs: ruche volume snapshot ls ${formatShellArgument(name)}`,
    );
  return [...new Map(ofBackup.map((snapshot) => [snapshot.Path, snapshot])).values()];
}

function describeLocation(local: BackupSnapshot['Local']): string {
  if (local === undefined) return 'repository';
  const reason = local.Reason === 'superseded' ? 'left behind' : local.Reason;
  if (local.TrashedAt !== undefined) return `trash (${local.IsStandbyCopy ? 'standby' : reason})`;
  return local.IsStandbyCopy ? 'standby' : `local (${reason})`;
}

function printSnapshots(snapshots: readonly BackupSnapshot[]): void {
  const hasSeveralClusters = new Set(snapshots.map(({ ClusterID }) => ClusterID)).size > 1;
  const rows = snapshots.map(({ ID, Time, Kind, Service, Slot, Volume, Hostname, SizeBytes, ClusterID, Local }) => [
    shortId(ID),
    formatUtcTime(Time),
    Service === undefined ? '-' : `${Service}${Slot ? `.${Slot}` : ''}`,
    Volume ?? (Kind === 'cluster' ? '(cluster state)' : `(${Kind})`),
    Hostname || '-',
    Local === undefined ? formatBytes(SizeBytes) : '-',
    `${describeLocation(Local)}${Local?.IsUnverified ? ', unverified' : ''}`,
    ...(hasSeveralClusters ? [shortId(ClusterID)] : []),
  ]);
  printTable(
    ['SNAPSHOT', 'TIME', 'REPLICA', 'VOLUME', 'NODE', 'SIZE', 'LOCATION', ...(hasSeveralClusters ? ['CLUSTER'] : [])],
    rows,
  );
}
