import { existsSync } from 'node:fs';
import { formatBytes, formatList } from '../../base/index.ts';
import { type DaemonAddress, downloadTo, fetchApi } from '../../client/index.ts';
import { type RestorePlanInfo, type RestoreRequest, type VolumeRecordInfo, v1 } from '../../contract/index.ts';
import { type BackupSnapshot, describeVolumes } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import { cliError } from '../errors.ts';
import type { ListFlags } from '../options.ts';
import { formatUtcTime, printJson, printNote, printPlain, printTable, writeError } from '../output.ts';
import { confirm } from '../prompt.ts';
import { usersOf } from './backup.ts';
import { usageError } from './errors.ts';
import { awaitOperation, cancelOperation, START_OPTIONS } from './operation.ts';
import { shortId } from './output.ts';

interface RestoreFlags extends ConnectionOptions {
  readonly snapshot?: readonly string[];
  readonly node?: string;
  readonly as?: string;
  readonly volume?: string[];
  readonly output?: string;
  readonly dryRun?: true;
  readonly yes?: true;
  readonly cancel?: string;
  readonly json?: true;
}

export async function restore(name: string | undefined, flags: RestoreFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  if (flags.cancel !== undefined) return printPlain(await cancelOperation(daemon, flags.cancel, flags.yes === true));
  const hasRestoreOption =
    (flags.node ?? flags.as ?? flags.volume ?? flags.output ?? flags.dryRun ?? flags.yes) !== undefined;
  if (hasRestoreOption && flags.snapshot === undefined)
    throw usageError('choose what to restore with --snapshot; to list the snapshots, run: ruche volume snapshot ls');
  // This is the old spelling of `ruche volume snapshot ls`.
  if (flags.snapshot === undefined) return await listSnapshots(name, flags);
  if (flags.output !== undefined && existsSync(flags.output))
    throw cliError('output-file-exists', { file: flags.output });

  const { matching, isReplicated } = await snapshotsOf(daemon, name);
  const snapshots = flags.snapshot.flatMap((id) => selectSnapshots(matching, id, name, isReplicated));
  if (flags.output === undefined) return await restoreVolumes(daemon, snapshots, flags);

  const [snapshot, other] = snapshots;
  if (snapshot === undefined || other !== undefined) throw usageError('--output needs exactly one snapshot');
  writeError(`Downloading ${formatBytes(snapshot.SizeBytes)}\n`);
  await downloadTo(flags.output, daemon, v1('POST /snapshots/{id}/export', { id: snapshot.ID }).path, {});
  printPlain(`Saved ${describeSnapshot(snapshot)} to ${flags.output}.`);
}

export async function listSnapshots(name: string | undefined, flags: ConnectionOptions & ListFlags): Promise<void> {
  const { matching: snapshots } = await snapshotsOf(await resolveDaemon(flags), name);
  if (flags.json) return printJson(snapshots);
  if (flags.quiet) return printPlain(...snapshots.map(({ ID }) => shortId(ID)));
  printSnapshots(snapshots);
  if (name !== undefined && snapshots.length === 0)
    printNote(`No volume or service with the full name ${name} has a snapshot. To list all, omit the name.`);
}

/** Returns all snapshots, or those of a volume or a service, including the dumps of that volume and those from before a rename of that service. */
async function snapshotsOf(daemon: DaemonAddress, name: string | undefined) {
  const all = await fetchApi(daemon, v1('GET /snapshots'), { timeoutMs: 0 });
  if (name === undefined) return { matching: all, isReplicated: false };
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
  return { matching, isReplicated: replicating.length > 0 };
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
    const found = snapshots.filter(({ ID }) => ID.startsWith(id));
    if (found.length === 1 && id !== '') return found;
    throw usageError(found.length === 0 ? `there is no snapshot ${id}${scope}` : `several snapshots start with ${id}`);
  }
  if (name === undefined) throw usageError('"latest" needs the name of a volume or a service');
  const newest = snapshots.at(-1);
  if (newest === undefined) throw usageError(`there is no snapshot${scope}`);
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
  const others = snapshots.filter((older) => !hasSameData(older));
  const formerBytes = others.findLast(({ Kind }) => Kind === 'dump')?.SizeBytes ?? 0;
  const isOfSameService = others.every(({ ServiceID }) => ServiceID === newest.ServiceID);
  if (isReplicated && newest.Kind === 'dump' && isOfSameService && newest.SizeBytes >= formerBytes / 2) return [newest];
  if (others.length > 0)
    throw usageError(
      `the snapshots${scope} come from several nodes, replicas or services, or from a volume that was replaced, so choose one by its ID: ruche volume snapshot ls ${name}`,
    );
  // A backup that has failed, or is still running, may have saved only some of the volumes.
  const missing = snapshots.find(
    ({ Kind, Path }) => Kind === newest.Kind && !ofBackup.some((one) => one.Path === Path),
  );
  if (missing?.Volume !== undefined)
    throw usageError(
      `the newest backup${scope} does not include volume ${missing.Volume}, so choose the snapshots by their IDs: ruche volume snapshot ls ${name}`,
    );
  return [...new Map(ofBackup.map((snapshot) => [snapshot.Path, snapshot])).values()];
}

function printSnapshots(snapshots: readonly BackupSnapshot[]): void {
  const hasSeveralClusters = new Set(snapshots.map(({ ClusterID }) => ClusterID)).size > 1;
  const rows = snapshots.map(({ ID, Time, Kind, Service, Slot, Volume, Hostname, SizeBytes, ClusterID }) => [
    shortId(ID),
    formatUtcTime(Time),
    Service === undefined ? '-' : `${Service}${Slot ? `.${Slot}` : ''}`,
    Volume ?? (Kind === 'cluster' ? '(cluster state)' : `(${Kind})`),
    Hostname || '-',
    formatBytes(SizeBytes),
    ...(hasSeveralClusters ? [shortId(ClusterID)] : []),
  ]);
  printTable(
    ['SNAPSHOT', 'TIME', 'REPLICA', 'VOLUME', 'NODE', 'SIZE', ...(hasSeveralClusters ? ['CLUSTER'] : [])],
    rows,
  );
}

function describeSnapshot({ ID, Time, Hostname, SizeBytes }: BackupSnapshot): string {
  const details = [formatUtcTime(Time), ...(Hostname ? [`from ${Hostname}`] : []), formatBytes(SizeBytes)];
  return `snapshot ${shortId(ID)} (${details.join(', ')})`;
}

async function restoreVolumes(daemon: DaemonAddress, snapshots: readonly BackupSnapshot[], flags: RestoreFlags) {
  const submit = (options: Omit<RestoreRequest, 'Snapshots'>) => {
    const body = {
      Snapshots: snapshots.map(({ ID }) => ID),
      ...(flags.as !== undefined && { Name: flags.as }),
      ...(flags.volume !== undefined && { Volumes: flags.volume }),
      ...options,
    };
    return fetchApi(daemon, v1('POST /volume-operations/restore', { body }), START_OPTIONS);
  };
  const plan = await submit({ ...(flags.node !== undefined && { Node: flags.node }), DryRun: true });
  printPlain(...describePlan(plan, snapshots));
  if (flags.dryRun) return;
  if (plan.NeedsConfirmation && !flags.yes) await confirm('Restore?');

  const { ID = '' } = await submit({ Node: plan.NodeID, Confirmed: plan.NeedsConfirmation });
  await awaitOperation(daemon, 'restore', ID, ({ Volumes, Target }) =>
    printPlain(`Restored ${describeVolumes(Volumes)} on ${Target}.`),
  );
}

function describePlan(plan: RestorePlanInfo, snapshots: readonly BackupSnapshot[]): string[] {
  const { Hostname, Volumes, Restarted, Moved, Services, Warnings, Loader } = plan;
  const consequences = [
    ...(Moved.length > 0 ? [`Move ${formatList(Moved)} to ${Hostname}.`] : []),
    ...(Services.length === 0 ? [`No service uses the data on ${Hostname}.`] : []),
    ...Warnings.map((warning) => `Warning: ${warning}.`),
  ];
  if (Loader !== undefined)
    return [
      `Stop ${formatList(Services)} until the restore has ended.`,
      `Start ${Loader} on ${Hostname} with nothing in ${describeVolumes(Volumes.map(({ Name }) => Name))}.`,
      ...snapshots.map((snapshot) => `Load ${describeSnapshot(snapshot)} with its restore command.`),
      ...(Volumes.some(({ Exists }) => Exists)
        ? ['Keep the current files, including any that the dump does not cover, in another volume.']
        : []),
      ...consequences,
    ];
  const volumes = snapshots.map((snapshot, at) => {
    const { Name, Exists } = Volumes[at] ?? {};
    return `${Exists ? 'Replace the data in' : 'Create'} volume ${Name} on ${Hostname} with ${describeSnapshot(snapshot)}.`;
  });
  return [...volumes, ...(Restarted.length > 0 ? [`Restart ${formatList(Restarted)}.`] : []), ...consequences];
}
