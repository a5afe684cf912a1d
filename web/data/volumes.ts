import { usersOf } from '../../src/contract/wording/volumes.ts';
import { isHostPath } from '../../src/model/wording/index.ts';
import { chooseUndoCopies, replacedCopiesOf } from '../../src/model/wording/replaced-copy.ts';
import { refresh, useApi, v1 } from './api.ts';
import type { BackupSnapshot, VolumeOperationInfo, VolumeRecordInfo } from './types.ts';

export const RECORDS = v1('GET /volume-records');
export const OPERATIONS = v1('GET /volume-operations');
export const LOCAL_SNAPSHOTS = v1('GET /local-snapshots');
const PROTECTION = v1('GET /data-protection');

/** The feed has no volumes, so their pages poll. */
export const VOLUMES_MS = 5_000;
export const PROGRESS_MS = 1_000;

export const volumeHref = (recordId: string) => `/volumes/${recordId}`;
export const useProtection = () => useApi(PROTECTION, { everyMs: VOLUMES_MS });
export const hasEnded = ({ Phase }: VolumeOperationInfo) => Phase === 'complete' || Phase === 'failed';
export const isCancelable = (operation: VolumeOperationInfo) => !hasEnded(operation) && operation.Phase !== 'starting';

/** Reads everything again that an action on a volume can change. */
export function refreshVolumes(): void {
  for (const source of [RECORDS, OPERATIONS, LOCAL_SNAPSHOTS, PROTECTION, v1('GET /status')]) refresh(source)();
}

/** Reports whether a snapshot has data of a volume. */
export function isSnapshotOf(
  record: VolumeRecordInfo,
  snapshot: BackupSnapshot,
  records: readonly VolumeRecordInfo[],
): boolean {
  const { Kind, Volume, Service = '', VolumeIDs = [] } = snapshot;
  if (VolumeIDs.includes(record.ID)) return true;
  const isDumpOfWriter = Kind === 'dump' && usersOf(record).includes(Service);
  if (isDumpOfWriter && record.IsReplicated) return true;
  // A backup from before a reset has the ID of no current volume, so only the names connect it.
  const isOfOther = records.some(({ ID }) => VolumeIDs.includes(ID));
  return !isOfOther && (Volume === record.Name || isDumpOfWriter);
}

/** Returns the snapshots that were taken together with `snapshot`, of the other volumes of its replicas and of its stack on that node. */
export function siblingsOf(
  record: VolumeRecordInfo,
  snapshot: BackupSnapshot,
  records: readonly VolumeRecordInfo[],
  all: readonly BackupSnapshot[],
): BackupSnapshot[] {
  if (snapshot.Kind !== 'files') return [];
  const simultaneous = all.filter(
    ({ Kind, Time, NodeID, Local }) =>
      Kind === 'files' && Time === snapshot.Time && NodeID === snapshot.NodeID && !Local === !snapshot.Local,
  );
  const belongsWith = ({ Stack, NodeID, Replicas }: VolumeRecordInfo) =>
    Replicas.some((replica) => record.Replicas.includes(replica)) ||
    (Stack !== undefined && Stack === record.Stack && NodeID === record.NodeID);
  return records
    .filter((other) => other.ID !== record.ID && belongsWith(other))
    .flatMap(({ ID }) => simultaneous.find(({ VolumeIDs }) => VolumeIDs?.includes(ID)) ?? []);
}

/** Returns the volumes that a dump could replace, or none if its service has data in only one place. */
export function dumpTargetsOf(
  { NodeID }: VolumeRecordInfo,
  { Kind, Service = '' }: BackupSnapshot,
  records: readonly VolumeRecordInfo[],
): string[] {
  const ofService = records.filter((record) => record.NodeID === NodeID && usersOf(record).includes(Service));
  if (Kind !== 'dump' || ofService.length < 2) return [];
  return ofService.map(({ Name }) => Name).filter((name) => !isHostPath(name));
}

/** The snapshots or the file backups that show some volumes at the same time. */
export interface Instant {
  readonly id: string;
  readonly snapshots: readonly [BackupSnapshot, ...BackupSnapshot[]];
  /** The IDs of the volume records that it covers. */
  readonly volumeIds: ReadonlySet<string>;
  /** The time at which a restore or an import replaced this data, if one did. */
  readonly replacedAt?: string;
}

/** Returns the times to which some volumes can be restored, newest first. The trash and the copies on standbys are left out. */
export function instantsOf(records: readonly VolumeRecordInfo[], all: readonly BackupSnapshot[]): Instant[] {
  // The files of one member of a replicated database cannot be restored.
  const restorable = new Set(records.filter(({ IsReplicated }) => !IsReplicated).map(({ ID }) => ID));
  const recordOf = ({ VolumeIDs = [] }: BackupSnapshot) => VolumeIDs.find((id) => restorable.has(id));
  const isInHistory = ({ Kind, Local }: BackupSnapshot) =>
    Kind === 'files' && Local?.TrashedAt === undefined && !Local?.IsStandbyCopy && Local?.Reason !== 'before-restore';
  const usable = all.filter((snapshot) => isInHistory(snapshot) && recordOf(snapshot) !== undefined);
  const byInstant = Map.groupBy(usable, ({ Time, NodeID, Local }) => `${Time} ${NodeID} ${Local ? 'local' : 'backup'}`);
  const instants = [...byInstant].flatMap(([id, taken]): Instant | [] => {
    // Services that share a volume can each have a backup of it.
    const byRecord = new Map(taken.map((snapshot) => [recordOf(snapshot) ?? '', snapshot]));
    const [first, ...others] = byRecord.values();
    return first === undefined ? [] : { id, snapshots: [first, ...others], volumeIds: new Set(byRecord.keys()) };
  });
  return instants.sort((a, b) => Date.parse(b.snapshots[0].Time) - Date.parse(a.snapshots[0].Time));
}

/** Returns what each restore has replaced in some volumes, newest first. The volumes of one restore get branches with the same time. */
export function replacedStatesOf(records: readonly VolumeRecordInfo[], all: readonly BackupSnapshot[]): Instant[] {
  const entries = records.flatMap(({ ID, Stack, Branches = [] }) =>
    Branches.flatMap((branch) => {
      const { At } = branch;
      const copies = replacedCopiesOf(
        branch,
        all.filter(({ VolumeIDs }) => VolumeIDs?.includes(ID)),
      );
      return copies.map((copy) => ({ key: `${Stack} ${copy.NodeID} ${At}`, At, ID, copy }));
    }),
  );
  const states = [...Map.groupBy(entries, ({ key }) => key)].flatMap(([id, ofRestore]): Instant | [] => {
    const [first, ...others] = chooseUndoCopies(ofRestore);
    if (first === undefined) return [];
    const volumeIds = new Set([first, ...others].map(({ ID }) => ID));
    return { id, snapshots: [first.copy, ...others.map(({ copy }) => copy)], volumeIds, replacedAt: first.At };
  });
  return states.sort((a, b) => Date.parse(b.replacedAt ?? '') - Date.parse(a.replacedAt ?? ''));
}
