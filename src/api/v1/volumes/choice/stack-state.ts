/** Finds the snapshots that show all data of a stack at a time. See "The whole application" in docs/design/standby.md. */
import { formatList, messageOf, RucheError } from '../../../../base/index.ts';
import { type StackData, usersOf, type VolumeRecordInfo, withoutSharedData } from '../../../../contract/index.ts';
import {
  type BackupSnapshot,
  commandOf,
  describeSpread,
  isInHistory,
  matchOlderBackup,
} from '../../../../model/index.ts';
import { invalid } from '../../../http/errors.ts';
import { chooseByTime, isCloseEnough, MAX_STATE_AGE_MS, newestCommonInstant, requireAllNodes } from './by-time.ts';
import type { SnapshotCatalog } from './catalog.ts';
import { hasOtherData, recordsLiveAt } from './live-records.ts';

export interface StackState {
  /** Each list of snapshots is restored in one operation. */
  readonly steps: readonly (readonly BackupSnapshot[])[];
  /** Sentences about data that is left out, or that does not show the same instant. */
  readonly warnings: readonly string[];
}

/**
 * Chooses the snapshots that show a stack at a time. It prefers one instant of all volumes with local snapshots. Without
 * a recent one, each service gets its own best snapshot or backup, which is the same backup for the services of a group.
 *
 * @throws {RucheError} If no service has a snapshot from that time, or if a node with data does not respond.
 */
export async function chooseStackState(
  catalog: SnapshotCatalog,
  { stack, records, shared }: StackData,
  at: string,
): Promise<StackState> {
  const { Snapshots, Missing } = await catalog.local();
  requireAllNodes(records, Missing, { Kind: 'search-snapshots' });
  const obstacles = new Map<string, string>(
    shared.flatMap((record) =>
      usersOf(record).map((service) => [service, `another stack writes to ${record.Name} too`] as const),
    ),
  );
  const own = withoutSharedData(records, shared);
  const instant = findGroupInstant(Snapshots, own, at);
  const isRecent = (snapshot: BackupSnapshot) => isCloseEnough(catalog, snapshot, at, MAX_STATE_AGE_MS);
  if (instant?.every(isRecent)) return describeState([instant], records, obstacles);

  const chosen: BackupSnapshot[][] = [];
  for (const service of new Set(own.flatMap(usersOf))) {
    try {
      chosen.push(await chooseByTime(catalog, service, at));
    } catch (error) {
      if (!(error instanceof RucheError) || error.code !== 'access-request-invalid') throw error;
      obstacles.set(service, messageOf(error));
    }
  }
  if (chosen.length === 0)
    throw invalid(`nothing of the stack ${stack} can be restored: ${[...obstacles.values()].join('; ')}`);
  return describeState(mergeSteps(await withCompleteBackups(catalog, chosen.flat()), records), records, obstacles);
}

/** Replaces the archives of a group's incomplete backup with those of its last complete one. */
async function withCompleteBackups(catalog: SnapshotCatalog, chosen: BackupSnapshot[]): Promise<BackupSnapshot[]> {
  const hasBackup = chosen.some(({ Local }) => Local === undefined);
  if (!hasBackup || describeSpread(chosen) === undefined) return chosen;
  const available = await catalog.backups();
  return chosen.map((snapshot) => matchOlderBackup(snapshot, chosen, available));
}

/** Returns the newest snapshots up to a time that show all volumes with a local history at one instant. */
export function findGroupInstant(
  snapshots: readonly BackupSnapshot[],
  records: readonly VolumeRecordInfo[],
  at: string,
): BackupSnapshot[] | undefined {
  // The files of one member of a replicated database cannot be restored.
  const live = recordsLiveAt(
    records.filter(({ IsReplicated }) => !IsReplicated),
    at,
  );
  const isOfStack = ({ VolumeIDs = [] }: BackupSnapshot) => live.some(({ ID }) => VolumeIDs.includes(ID));
  const earlier = snapshots.filter(
    (each) => isOfStack(each) && !hasOtherData(each, live) && isInHistory(each, live, at),
  );
  const withHistory = live.filter(({ ID }) => earlier.some(({ VolumeIDs }) => VolumeIDs?.includes(ID)));
  return newestCommonInstant(earlier, withHistory);
}

/** Restores each volume once, although several services may share it, and the volumes of one instant together. */
export function mergeSteps(
  chosen: readonly BackupSnapshot[],
  records: readonly VolumeRecordInfo[],
): BackupSnapshot[][] {
  const oldestFirst = chosen.toSorted((a, b) => Date.parse(a.Time) - Date.parse(b.Time));
  const newest = new Map(oldestFirst.map((snapshot) => [snapshot.Volume ?? snapshot.ID, snapshot]));
  const stepOf = ({ ID, Kind, Local, NodeID, Time, Volume }: BackupSnapshot) => {
    if (Kind === 'dump') return ID;
    // An operation restores to one node, so services that are on different nodes now need separate steps to stay there.
    const current = records.find(({ Name }) => Name === Volume)?.NodeID;
    return `${Local === undefined ? 'backup' : 'local'} ${NodeID} ${Time} ${current}`;
  };
  return [...Map.groupBy(newest.values(), stepOf).values()];
}

/**
 * Adds the warnings to a choice of snapshots.
 *
 * @param obstacles Why a service has no snapshot, if that is known.
 */
export function describeState(
  steps: StackState['steps'],
  records: readonly VolumeRecordInfo[],
  obstacles: ReadonlyMap<string, string>,
): StackState {
  const snapshots = steps.flat();
  const isRestored = (record: VolumeRecordInfo) =>
    snapshots.some(({ Volume, Service = '', Kind }) =>
      Kind === 'dump' ? usersOf(record).includes(Service) : Volume === record.Name,
    );
  const leftOut = Map.groupBy(
    records.filter((record) => !isRestored(record)),
    (record) => usersOf(record)[0] ?? '',
  );
  const warnings = Array.from(leftOut, ([service, kept]) => {
    const names = formatList([...new Set(kept.map(({ Name }) => Name))]);
    const cause =
      obstacles.get(service) ??
      `to restore it too, run: ${commandOf({ Kind: 'restore-earlier-data', Service: service })}`;
    return `${service} keeps its current data in ${names}; ${cause}`;
  });
  if (steps.length <= 1) return { steps, warnings };

  const spread = describeSpread(snapshots);
  const order = `the restore has ${steps.length} steps, and the other services keep running during each`;
  return { steps, warnings: [...(spread === undefined ? [] : [`the snapshots are ${spread}`]), order, ...warnings] };
}
