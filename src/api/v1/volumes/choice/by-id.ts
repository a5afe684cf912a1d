import { backupsOf, describeSnapshot, localSnapshotsOf, recordsOf } from '../../../../contract/index.ts';
import {
  advise,
  type BackupSnapshot,
  copiesWithId,
  isDatedInFuture,
  isLocalSnapshotId,
} from '../../../../model/index.ts';
import { invalid } from '../../../http/errors.ts';
import { ofFormerVolumes, rejectFormerVolumes, type SnapshotCatalog } from './catalog.ts';

/** @throws {RucheError} Unless each ID, or `latest`, stands for one choice. */
export async function chooseById(
  catalog: SnapshotCatalog,
  name: string | undefined,
  ids: readonly string[],
  use: string,
): Promise<BackupSnapshot[]> {
  const { Snapshots = [], Unverified = [] } = ids.some(isLocalSnapshotId) ? await catalog.local() : {};
  const local = localSnapshotsOf(name, [...Snapshots, ...Unverified], catalog.records);
  const backups = ids.every(isLocalSnapshotId) ? undefined : await catalog.backups();
  if (backups?.length === 0)
    throw invalid(
      advise`there is no snapshot in the backup repository, or the cluster has no backup repository; an administrator can set one with: ${{ Kind: 'set-repository' }}`,
    );
  const saved = backupsOf(name, backups ?? [], catalog.records);
  const chosen = ids.flatMap((id) => selectSnapshots(isLocalSnapshotId(id) ? local : saved, id, name, catalog));
  if (name === undefined || !ids.includes('latest')) return chosen;

  const former = ofFormerVolumes(catalog, name, chosen);
  // A dump also fits a new volume, as after an upgrade of the database.
  const isService = chosen.every(({ Volume }) => Volume !== name);
  const prefersDump = use === 'load' || (isService && use === 'export') || former.backups.length === chosen.length;
  // A dump belongs to the daily archives, and not to the states of a continuous backup between them.
  const archives = saved.filter(({ Chain }) => Chain === undefined);
  const files = chosen.some(({ Chain }) => Chain) ? archives.filter(({ Kind }) => Kind === 'files').slice(-1) : chosen;
  const dump = prefersDump && ids.length === 1 ? findDumpBeside(files, saved) : undefined;
  if (dump !== undefined) return [dump];
  rejectFormerVolumes(name, former);
  const lastDump = saved.findLast(({ Kind }) => Kind === 'dump');
  if (prefersDump && lastDump !== undefined && chosen.every(({ Kind }) => Kind === 'files'))
    throw invalid(
      advise`the newest backup of ${name} has no dump, and the last one is ${describeSnapshot(lastDump)}; choose a snapshot by its ID: ${{ Kind: 'search-snapshots', Name: name }}`,
    );
  return chosen;
}

/** Returns the dump that the same backup has saved together with some files. */
export function findDumpBeside(
  [files]: readonly BackupSnapshot[],
  all: readonly BackupSnapshot[],
): BackupSnapshot | undefined {
  if (files === undefined) return undefined;
  const dumps = all.filter(({ Kind, Time, FilesTime = Time }) => Kind === 'dump' && FilesTime === files.Time);
  return (
    dumps.find(({ ServiceID, Slot }) => ServiceID === files.ServiceID && Slot === files.Slot) ??
    dumps.find(({ Service = '', NodeID }) => files.SharedWith?.includes(Service) && NodeID === files.NodeID)
  );
}

/**
 * Returns the snapshot with an ID prefix, or those of the newest backup for `latest`.
 *
 * @param snapshots The snapshots of `name`, oldest first.
 */
export function selectSnapshots(
  snapshots: readonly BackupSnapshot[],
  id: string,
  name: string | undefined,
  { records, nowMs }: Pick<SnapshotCatalog, 'records' | 'nowMs'>,
): BackupSnapshot[] {
  const scope = name === undefined ? '' : ` of ${name}`;
  if (id !== 'latest') {
    const found = copiesWithId(snapshots, id);
    // A snapshot that a standby has kept is listed for both nodes.
    const foundIds = new Set(found.map(({ ID }) => ID));
    if (foundIds.size === 1) return found.slice(0, 1);
    throw invalid(found.length === 0 ? `there is no snapshot ${id}${scope}` : `several snapshots start with ${id}`);
  }
  if (name === undefined) throw invalid('"latest" needs the name of a volume or a service');
  const newest = snapshots.at(-1);
  if (newest === undefined) throw invalid(`there is no snapshot${scope}`);
  if (isDatedInFuture(newest, nowMs))
    throw invalid(
      advise`${describeSnapshot(newest)} is dated in the future, so it may not be the newest; choose one by its ID: ${{ Kind: 'search-snapshots', Name: name }}`,
    );
  // After the loss of a node or the removal of a service, the newest snapshot is often that of an empty replacement.
  const seriesOf = ({ NodeID, ServiceID, Slot }: BackupSnapshot) => `${NodeID}/${ServiceID}/${Slot}`;
  const ofBackup = snapshots.filter(({ Time, Kind }) => Time === newest.Time && Kind === newest.Kind);
  // The archive of a shared volume has the tags of only one of its services.
  const own = ofBackup.findLast(({ SharedWith }) => SharedWith === undefined) ?? newest;
  const ofReplica = ofBackup.filter((snapshot) =>
    snapshot.SharedWith === undefined ? seriesOf(snapshot) === seriesOf(own) : snapshot.NodeID === own.NodeID,
  );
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
  const isReplicated = recordsOf(name, records).some(({ IsReplicated }) => IsReplicated);
  if (isReplicated && newest.Kind === 'dump' && isOfSameService && newest.SizeBytes >= formerBytes / 2) return [newest];
  if (others.length > 0)
    throw invalid(
      advise`the snapshots${scope} come from several nodes, replicas or services, or from a volume that was replaced, so choose one by its ID: ${{ Kind: 'search-snapshots', Name: name }}`,
    );
  // A backup that has failed, or is still running, may have saved only some of the volumes.
  const missing = snapshots.find(
    ({ Kind, Path }) => Kind === newest.Kind && !ofBackup.some((one) => one.Path === Path),
  );
  if (missing?.Volume !== undefined)
    throw invalid(
      advise`the newest backup${scope} does not include volume ${missing.Volume}, so choose the snapshots by their IDs: ${{ Kind: 'search-snapshots', Name: name }}`,
    );
  return [...new Map(ofBackup.map((snapshot) => [snapshot.Path, snapshot])).values()];
}
