/** Returns all data of a stack to an earlier time. See "The whole application" in docs/design/standby.md. */
import { formatList, formatMs, messageOf, RucheError } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { usersOf, type VolumeRecordInfo, v1 } from '../../contract/index.ts';
import { type BackupSnapshot, isInHistory } from '../../model/index.ts';
import { formatUtcTime } from '../output.ts';
import { usageError } from './errors.ts';
import { hasOtherData, recordsLiveAt } from './live-records.ts';
import {
  chooseByTime,
  currentUntil,
  isCloseEnough,
  listLocalSnapshots,
  newestCommonInstant,
  requireAllNodes,
} from './snapshots.ts';

export interface StackState {
  /** Each list of snapshots is restored in one operation. */
  readonly steps: readonly (readonly BackupSnapshot[])[];
  /** Sentences about data that is left out, or that does not show the same instant. */
  readonly warnings: readonly string[];
}

/** Returns the records of the data that the services of a stack write to. It is empty for a name that is no stack. */
export async function recordsOfStack(daemon: DaemonAddress, stack: string): Promise<VolumeRecordInfo[]> {
  const records = await fetchApi(daemon, v1('GET /volume-records'));
  return records.filter(({ Stack, Replicas }) => Stack === stack && Replicas.length > 0);
}

/**
 * Chooses the snapshots that show a stack at a time. It prefers one instant of all volumes with local snapshots. Without
 * a recent one, each service gets its own best snapshot or backup.
 *
 * @throws {RucheError} If no service has a snapshot from that time, or if a node with data does not respond.
 */
export async function chooseStackState(
  daemon: DaemonAddress,
  stack: string,
  records: readonly VolumeRecordInfo[],
  at: string,
): Promise<StackState> {
  const { Snapshots, Missing } = await listLocalSnapshots(daemon);
  requireAllNodes(records, Missing, 'ruche volume snapshot ls');
  const instant = findGroupInstant(Snapshots, records, at);
  if (instant !== undefined && isCloseEnough(instant, at)) return describeState([instant], records, new Map());

  const chosen: BackupSnapshot[][] = [];
  const obstacles = new Map<string, string>();
  for (const service of new Set(records.flatMap(usersOf))) {
    try {
      chosen.push(await chooseByTime(daemon, service, at));
    } catch (error) {
      if (!(error instanceof RucheError) || error.code !== 'volume-usage') throw error;
      obstacles.set(service, messageOf(error));
    }
  }
  if (chosen.length > 0) return describeState(mergeSteps(chosen), records, obstacles);
  throw usageError(`nothing of the stack ${stack} can be restored: ${[...obstacles.values()].join('; ')}`);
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

/** Restores each volume once, although several services may share it, and local snapshots of one instant together. */
export function mergeSteps(chosen: readonly (readonly BackupSnapshot[])[]): BackupSnapshot[][] {
  const oldestFirst = chosen.flat().sort((a, b) => Date.parse(a.Time) - Date.parse(b.Time));
  const newest = new Map(oldestFirst.map((snapshot) => [snapshot.Volume ?? snapshot.ID, snapshot]));
  const stepOf = ({ Local, NodeID, Time, Service, Kind }: BackupSnapshot) =>
    Local === undefined ? `${Service} ${Kind} ${Time}` : `${NodeID} ${Time}`;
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
    const cause = obstacles.get(service) ?? `to restore it too, run: ruche restore ${service} --at TIME`;
    return `${service} keeps its current data in ${names}; ${cause}`;
  });
  if (steps.length <= 1) return { steps, warnings };

  // A snapshot shows its volume for as long as nothing wrote to it, so two snapshots can show the same instant.
  const newest = Math.max(...snapshots.map(({ Time }) => Date.parse(Time)));
  const oldest = Math.min(...snapshots.map((snapshot) => Date.parse(currentUntil(snapshot))));
  const period = `from ${formatUtcTime(new Date(oldest).toISOString())} to ${formatUtcTime(new Date(newest).toISOString())}`;
  const spread = `the snapshots are ${formatMs(newest - oldest)} apart, ${period}, so the services may disagree afterward`;
  const order = `the restore has ${steps.length} steps, and the other services keep running during each`;
  return { steps, warnings: [...(newest > oldest ? [spread] : []), order, ...warnings] };
}
