import { formatBytes, formatTimestamp } from '../../../base/index.ts';
import {
  type BackupSnapshot,
  backupTimeOf,
  commandOf,
  describeSpread,
  describeVolumes,
  isHostPath,
  isImplausiblySmall,
  isInHistory,
  type LostVolume,
  matchOlderBackup,
  type Recovery,
  type Service,
  STACK_LABEL,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { backupGroupOf } from '../../data/backups/index.ts';
import { jobWarnings } from '../../replicas/state/index.ts';
import { type Warning, warning, warningsAbout } from '../../runtime/write-context.ts';
import {
  findVolumeLocations,
  isLeftBehind,
  recordsOfSlot,
  replicatingService,
  servicesOfRecord,
  slotOfClaim,
  writersOfRecord,
} from '../../volumes/records/index.ts';

export type PlannedRecovery = Pick<Recovery, 'Stack' | 'Volumes'>;

export interface DataPlan {
  readonly recoveries: readonly PlannedRecovery[];
  readonly warnings: readonly Warning[];
}

/**
 * Chooses the newest complete backup for each of some records whose nodes are lost, and groups them by the stack that needs them.
 *
 * @param snapshots The snapshots of this cluster, oldest first.
 * @param isIrreplaceable Selects records that are restored although no replicated service needs them.
 */
export function planRecoveries(
  view: View,
  records: readonly VolumeRecord[],
  snapshots: readonly BackupSnapshot[],
  isIrreplaceable: (record: VolumeRecord) => boolean = () => false,
): DataPlan {
  const groups = new Map<string, { readonly Stack?: string; readonly Volumes: LostVolume[] }>();
  const warnings: Warning[] = [];
  for (const record of records) {
    const { ID: RecordID, Name, NodeID: FormerNodeID, Hostname, Claims } = record;
    const replicating = replicatingService(view, record);
    const history = replicating ? dumpsOfMembers(view, replicating, snapshots) : snapshotsOfRecord(record, snapshots);
    const newest = history.at(-1);
    const inherited = newest === undefined ? findDumpOfFormerVolume(view, record, snapshots) : undefined;
    const Snapshot = inherited ?? (newest && matchPeers(view, record, newest, records, snapshots));
    const reason = replicating
      ? reasonToRebuild(view, replicating, record, records, Snapshot)
      : reasonToSkip(record, Snapshot);
    if (reason !== undefined && !isIrreplaceable(record)) {
      warnings.push(
        warning(
          'data-not-restored',
          Name,
          `${describeVolumes([Name])} of ${Hostname} is not restored, because ${reason}`,
        ),
      );
      continue;
    }
    const [user] = servicesOfRecord(view, record);
    const Stack = user === undefined ? record.Stack : user.Spec.Labels?.[STACK_LABEL];
    const key = Stack ?? Claims[0]?.ServiceID ?? RecordID;
    const group = groups.get(key) ?? { ...(Stack !== undefined && { Stack }), Volumes: [] as LostVolume[] };
    group.Volumes.push({ RecordID, Name, FormerNodeID, ...(Snapshot && { Snapshot }) });
    groups.set(key, group);
    warnings.push(
      ...warningsAbout(Name, {
        'backup-doubtful': [
          ...sizeWarnings(Name, history),
          ...branchWarnings(record, Snapshot),
          ...newerDumpWarnings(record, newest, snapshots),
        ],
      }),
    );
    if (inherited !== undefined) {
      const message = `${Name} has no backup of its own, so it gets the dump of ${inherited.Service} from ${formatTimestamp(inherited.Time)}, when that service had another volume`;
      warnings.push(warning('backup-doubtful', Name, message));
    }
    if (newest !== undefined && Snapshot !== newest) {
      const message = `the backup of ${Name} from ${formatTimestamp(newest.Time)} is not used, because it lacks other volumes of its group`;
      warnings.push(warning('backup-doubtful', Name, message));
    }
  }
  const recoveries = [...groups.values()];
  const ofStacks = recoveries.flatMap((recovery) => [
    ...spreadWarnings(view, recovery),
    ...laterJobWarnings(view, recovery),
  ]);
  return { recoveries, warnings: [...warnings, ...ofStacks] };
}

/**
 * Returns the newest dump of the replica whose only volume this is. A major upgrade of a database loads such a dump
 * into a new volume, which has no backup until the next scheduled time. After a reset, the user has given that data up.
 */
function findDumpOfFormerVolume(
  view: View,
  record: VolumeRecord,
  snapshots: readonly BackupSnapshot[],
): BackupSnapshot | undefined {
  const [claim, other] = record.Claims;
  if (claim?.Slot === undefined || other !== undefined || record.Replaces !== undefined) return undefined;
  if (isHostPath(record.Name) || recordsOfSlot(view, slotOfClaim(record, claim)).length > 1) return undefined;
  return snapshots.findLast(
    ({ Kind, ServiceID, Slot, VolumeIDs = [] }) =>
      Kind === 'dump' && ServiceID === claim.ServiceID && Slot === claim.Slot && VolumeIDs.length === 1,
  );
}

/**
 * Returns the previous backup of a volume if the newest one lacks other lost volumes of its group, and else the newest one.
 * It goes back no further, so that one volume whose backups keep failing does not cost the others all their newer data.
 */
function matchPeers(
  view: View,
  record: VolumeRecord,
  newest: BackupSnapshot,
  lost: readonly VolumeRecord[],
  snapshots: readonly BackupSnapshot[],
): BackupSnapshot {
  const members = writersOfRecord(view, record).flatMap((writer) => backupGroupOf(view, writer));
  const memberIds = new Set(members.map(({ ID }) => ID));
  const peers = lost.filter(
    (other) => other !== record && other.Claims.some(({ ServiceID }) => memberIds.has(ServiceID)),
  );
  const chosen = peers.flatMap((peer) => snapshotsOfRecord(peer, snapshots).at(-1) ?? []);
  const previous = snapshotsOfRecord(record, snapshots).findLast((each) => backupTimeOf(each) !== backupTimeOf(newest));
  return matchOlderBackup(newest, chosen, previous === undefined ? [] : [previous]);
}

function spreadWarnings(view: View, { Stack, Volumes }: PlannedRecovery): Warning[] {
  // A volume that no service writes to gets no new backups, and cannot make the services disagree.
  const written = Volumes.filter(({ RecordID }) => view.get('volumeRecord', RecordID)?.Claims.length);
  const spread = describeSpread(written.flatMap(({ Snapshot }) => Snapshot ?? []));
  if (Stack === undefined || spread === undefined) return [];
  return [warning('backup-doubtful', Stack, `the backups of the stack ${Stack} are ${spread}`)];
}

/** Returns the backups that have the data of a record, in the given order. */
export function snapshotsOfRecord(record: VolumeRecord, snapshots: readonly BackupSnapshot[]): BackupSnapshot[] {
  const { ID, Name, NodeID, Claims, Replaces } = record;
  // A snapshot of data that had no record at the time has no volume IDs.
  const matchesByName = (snapshot: BackupSnapshot) => {
    if (snapshot.NodeID !== NodeID || Replaces !== undefined) return false;
    if (snapshot.Kind === 'files') return snapshot.Volume === Name;
    return Claims.some(({ ServiceID, Slot }) => ServiceID === snapshot.ServiceID && Slot === snapshot.Slot);
  };
  const all = snapshots.filter((snapshot) => snapshot.VolumeIDs?.includes(ID) ?? matchesByName(snapshot));
  // A dump is tagged with all volumes of its task, although it may cover only one. It is the last resort for a volume
  // without files, and only if its service has never saved any. Otherwise, the dump may belong in one of those.
  const archivers = new Set(snapshots.filter(({ Kind }) => Kind === 'files').map(({ ServiceID }) => ServiceID));
  const hasFiles = all.some(({ Kind }) => Kind === 'files');
  const isAmbiguous = ({ Kind, VolumeIDs = [], ServiceID }: BackupSnapshot) =>
    Kind === 'dump' && VolumeIDs.length > 1 && (hasFiles || archivers.has(ServiceID));
  return all.filter((snapshot) => !isAmbiguous(snapshot));
}

/** Names a dump that is newer than the files that are restored, because the user may know that it covers the volume. */
function newerDumpWarnings(record: VolumeRecord, chosen: BackupSnapshot | undefined, all: readonly BackupSnapshot[]) {
  const dump = all.findLast(({ Kind, VolumeIDs }) => Kind === 'dump' && VolumeIDs?.includes(record.ID));
  if (chosen === undefined || dump === undefined) return [];
  if (dump.ServiceID !== chosen.ServiceID || Date.parse(backupTimeOf(dump)) <= Date.parse(backupTimeOf(chosen)))
    return [];
  return [
    `the dump of ${dump.Service} from ${formatTimestamp(dump.Time)} is newer than the backup of ${record.Name}, but it may not cover that volume; see: ${commandOf({ Kind: 'search-snapshots', Name: record.Name })}`,
  ];
}

/** A rebuilt member has a new record, so the service identifies the earlier dumps. The records identify those from before a rename. */
function dumpsOfMembers(view: View, service: Service, snapshots: readonly BackupSnapshot[]): BackupSnapshot[] {
  const ids = Array.from(view.find('volumeRecord', 'service', service.ID), ({ ID }) => ID);
  return snapshots.filter(
    ({ Kind, ServiceID, VolumeIDs = [] }) =>
      Kind === 'dump' && (ServiceID === service.ID || VolumeIDs.some((id) => ids.includes(id))),
  );
}

/** A member that survives has newer data than any backup, even if it is down. Without one, only the lowest slot gets the dump. */
function reasonToRebuild(
  view: View,
  service: Service,
  record: VolumeRecord,
  lost: readonly VolumeRecord[],
  dump: BackupSnapshot | undefined,
): string | undefined {
  const isLost = (nodeId: string) => lost.some(({ NodeID }) => NodeID === nodeId);
  const locations = findVolumeLocations(view, service.ID);
  const remainingCopy = locations.find(({ NodeID }) => !isLost(NodeID) && view.get('node', NodeID) !== undefined);
  if (remainingCopy !== undefined)
    return `it is rebuilt from the newer data on ${remainingCopy.Hostname}, once that replica is ready`;
  const loader = locations.find(({ NodeID }) => isLost(NodeID));
  const isLoader = loader === undefined || loader.NodeID === record.NodeID;
  return dump === undefined || isLoader ? undefined : 'it is rebuilt from the replica that loads the dump';
}

function reasonToSkip(record: VolumeRecord, snapshot: BackupSnapshot | undefined): string | undefined {
  const { Claims, IsRequired } = record;
  if (Claims.some(({ Slot }) => Slot !== undefined)) return undefined;
  if (Claims.length > 0) return 'a global service has its own copy on each node';
  if (snapshot === undefined) return 'it has no backup; no service writes to it';
  return IsRequired && !isLeftBehind(record) && snapshot.Kind === 'files' ? undefined : 'no service writes to it';
}

/**
 * Warns about a backup with writes that a later restore, import or failover has discarded. It is used nevertheless,
 * because the backup before it can be a day older, and a failover discards only seconds.
 */
function branchWarnings(record: VolumeRecord, backup: BackupSnapshot | undefined): string[] {
  const replacedAt = record.Branches?.at(-1)?.At;
  if (backup === undefined || replacedAt === undefined || Date.parse(backup.Time) >= Date.parse(replacedAt)) return [];
  if (isInHistory(backup, [record], replacedAt)) return [];
  return [
    `the backup of ${record.Name} has data that a restore, an import or a failover replaced at ${formatTimestamp(replacedAt)}; for earlier backups, see: ${commandOf({ Kind: 'search-snapshots', Name: record.Name })}`,
  ];
}

function sizeWarnings(name: string, backups: readonly BackupSnapshot[]): string[] {
  // The size of a state in a chain is only an upper bound.
  const history = backups.filter(({ Chain }) => Chain === undefined);
  const [newest, previous] = history.filter(({ Kind }) => Kind === history.at(-1)?.Kind).reverse();
  const VolumeBytes = history.findLast(({ Kind }) => Kind === 'files')?.SizeBytes ?? 0;
  if (newest?.Kind === 'dump' && isImplausiblySmall({ ...newest, VolumeBytes }))
    return [
      `the dump for ${name} has only ${formatBytes(newest.SizeBytes)}, and an earlier backup of its files had ${formatBytes(VolumeBytes)}`,
    ];
  if (newest === undefined || previous === undefined || newest.SizeBytes >= previous.SizeBytes / 2) return [];
  return [
    `the backup of ${name} has only ${formatBytes(newest.SizeBytes)}, and the one before it had ${formatBytes(previous.SizeBytes)}`,
  ];
}

/** Data from before a release lacks the effects of its migrations. */
function laterJobWarnings(view: View, { Volumes }: PlannedRecovery): Warning[] {
  const times = Volumes.flatMap(({ Snapshot }) => Snapshot?.Time ?? []);
  const records = Volumes.flatMap(({ RecordID }) => view.get('volumeRecord', RecordID) ?? []);
  // The reset of a volume without a backup names the jobs itself.
  return times.length === 0 ? [] : jobWarnings(view, dependentServices(view, records), times);
}

/** Returns the services that may fail without some records: their users, and the rest of those users' stacks. */
export function dependentServices(view: View, records: readonly VolumeRecord[]): Service[] {
  const users = records.flatMap((record) => servicesOfRecord(view, record));
  const stacks = [...records.map(({ Stack }) => Stack), ...users.map(({ Spec }) => Spec.Labels?.[STACK_LABEL])];
  return [...new Set([...users, ...stacks.flatMap((stack = '') => [...view.find('service', 'stack', stack)])])];
}
