/** Finds the snapshots that show a volume or a service at a time. */

import { formatMs, formatTimestamp } from '../../../../base/index.ts';
import {
  backupsOf,
  describeSnapshot,
  localSnapshotsOf,
  recordsOf,
  usersOf,
  type VolumeRecordInfo,
} from '../../../../contract/index.ts';
import { advise, type BackupSnapshot, backupIntervalOf, isInHistory, type Remedy } from '../../../../model/index.ts';
import { invalid } from '../../../http/errors.ts';
import { selectSnapshots } from './by-id.ts';
import { availableBackups, ofFormerVolumes, rejectFormerVolumes, type SnapshotCatalog } from './catalog.ts';
import { hasOtherData, recordsLiveAt } from './live-records.ts';

/** A local snapshot that is this close to the requested time is used without a search of the repository, which can be slow or down. */
const CLOSE_ENOUGH_MS = 10 * 60_000;

/** `--at` does not choose a state that is older than the requested time by more than this. */
export const MAX_STATE_AGE_MS = 3_600_000;

/** Throws if a node with one of the volumes has not listed its snapshots. `listing` lists the others. */
export function requireAllNodes(
  records: readonly VolumeRecordInfo[],
  missing: ReadonlyArray<{ readonly NodeID: string }>,
  listing: Remedy,
): void {
  const silent = records.find((record) => missing.some(({ NodeID }) => NodeID === record.NodeID));
  if (silent !== undefined)
    throw invalid(
      advise`${silent.Hostname} may have the best snapshot, so wait for it, or choose another by its ID: ${listing}`,
    );
}

/** Returns the last time at which a snapshot is known to have shown the live data. */
export function currentUntil({ Time, Local }: BackupSnapshot): string {
  return Local?.UnchangedUntil ?? Time;
}

/**
 * Reports whether a local snapshot is so close to a time that the repository need not be searched. A continuous backup
 * keeps its states for longer than the node does, so it is searched unless the snapshot is within one interval.
 */
export function isCloseEnough(
  catalog: SnapshotCatalog,
  snapshot: BackupSnapshot,
  at: string,
  limitMs: number,
): boolean {
  const users = catalog.records.filter(({ ID }) => snapshot.VolumeIDs?.includes(ID)).flatMap(usersOf);
  const services = catalog.services.filter(({ Spec }) => users.includes(Spec.Name ?? ''));
  const intervals = services.flatMap(({ Spec }) => backupIntervalOf(Spec) ?? []);
  return Date.parse(at) - Date.parse(currentUntil(snapshot)) <= Math.min(limitMs, ...intervals);
}

/** Returns the best snapshots or backups of a volume or a service for a time. Throws if there are none. */
export async function chooseByTime(catalog: SnapshotCatalog, name: string, at: string): Promise<BackupSnapshot[]> {
  const { Snapshots, Missing } = await catalog.local();
  const records = recordsOf(name, catalog.records);
  const matching = localSnapshotsOf(name, Snapshots, records);
  const advice: Remedy = { Kind: 'search-snapshots', Name: name };
  requireAllNodes(records, Missing, advice);
  const live = recordsLiveAt(records, at);
  const isOfLiveData = (snapshot: BackupSnapshot) => !hasOtherData(snapshot, live);
  const local = selectLocalAt(matching.filter(isOfLiveData), live, at, name);
  const unchangedUntil = local[0]?.Local?.UnchangedUntil;
  if (local.length > 0 && local.every((each) => isCloseEnough(catalog, each, at, CLOSE_ENOUGH_MS))) return local;

  const saved = backupsOf(name, await availableBackups(catalog), catalog.records);
  const inHistory = saved.filter((snapshot) => isOfLiveData(snapshot) && isInHistory(snapshot, live, at));
  const former = ofFormerVolumes(catalog, name, inHistory);
  const earlier = inHistory.filter((snapshot) => !former.backups.includes(snapshot));
  if (earlier.some(({ Time }) => unchangedUntil === undefined || Time > unchangedUntil))
    return selectSnapshots(earlier, 'latest', name, catalog);
  if (local.length > 0) return local;
  rejectFormerVolumes(name, former);
  const oldestMs = Math.min(...[...matching, ...saved].map(({ Time }) => Date.parse(Time)));
  const isTooEarly = Number.isFinite(oldestMs) && oldestMs > Date.parse(at);
  const oldest = isTooEarly ? `, and the oldest is from ${formatTimestamp(new Date(oldestMs).toISOString())}` : '';
  throw invalid(
    advise`there is no snapshot of the data that ${name} had at ${formatTimestamp(at)}${oldest}; to list them, run: ${advice}`,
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
    throw invalid(
      advise`volume ${newer.Name} has no local snapshot from that time, so name one volume, such as ${older.Name}, or choose the snapshots by their IDs: ${{ Kind: 'search-snapshots', Name: name }}`,
    );
  throw invalid(
    advise`${name} has several replicas, or volumes without a common snapshot from that time, so choose the snapshots by their IDs: ${{ Kind: 'search-snapshots', Name: name }}`,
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

/** Throws if a snapshot would discard much more than the user has asked for. */
export function requireRecent(snapshots: readonly BackupSnapshot[], at: string): void {
  const ageOf = (snapshot: BackupSnapshot) => Date.parse(at) - Date.parse(currentUntil(snapshot));
  const stale = snapshots.find((snapshot) => ageOf(snapshot) > MAX_STATE_AGE_MS);
  if (stale === undefined) return;
  // Printed times have whole seconds, and an earlier time would select the snapshot before.
  const newestMs = Math.max(...snapshots.map(({ Time }) => Date.parse(Time)));
  const exact = new Date(Math.ceil(newestMs / 1_000) * 1_000).toISOString();
  const isReachable = snapshots.every((each) => Date.parse(exact) - Date.parse(currentUntil(each)) <= MAX_STATE_AGE_MS);
  const advice = isReachable
    ? `use --at ${formatTimestamp(exact)}`
    : 'name it with --snapshot, and restore each service on its own';
  throw invalid(
    advise`the best state of ${stale.Volume ?? stale.Service} is ${describeSnapshot(stale)}, which is ${formatMs(ageOf(stale))} older than requested; to accept that, ${advice}`,
  );
}
