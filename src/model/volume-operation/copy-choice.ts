/**
 * Chooses among the copies of a volume. See "Choosing a copy" in docs/design/copies.md.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume. Its
 * generation is a number that rises whenever that data is moved or replaced. A branch of its history starts whenever a
 * restore, an import or a failover discards writes.
 *
 * The time of a copy that was set aside says nothing about its data. A former primary sets its volume aside when it is
 * back online, which can be days after the failover, and after newer data has gone to the trash on another node. The
 * record and the generation therefore decide, and times are compared only within one generation or on one node.
 */
import { formatTimestamp } from '../../base/index.ts';
import type { Remedy } from '../../commands/index.ts';
import { commandOf } from '../../commands/index.ts';
import type { BackupSnapshot } from '../backup/kinds.ts';
import type { Timestamp } from '../timestamp.ts';
import type { Branch } from '../volume/branches.ts';
import type { VolumeRecord } from '../volume/volume-record.ts';
import { describeCopyOrigin, isSetAside } from '../wording/index.ts';

type History = Pick<VolumeRecord, 'ID' | 'Generation' | 'Branches'>;

const generationOf = ({ Local }: BackupSnapshot) => Local?.Generation ?? 0;
/** A copy of data that had no record is a history of its own. */
const recordIdOf = ({ ID, VolumeIDs: [recordId = ID] = [] }: BackupSnapshot) => recordId;
const compareTimes = (a: BackupSnapshot, b: BackupSnapshot) => Date.parse(a.Time) - Date.parse(b.Time);

/** Orders the local copies of one record, oldest data first. A volume descends from all snapshots of its generation. */
export function compareCopies(a: BackupSnapshot, b: BackupSnapshot): number {
  return generationOf(a) - generationOf(b) || Number(isSetAside(a)) - Number(isSetAside(b)) || compareTimes(a, b);
}

/** Returns the copy with the newest data, among some local copies of one record. */
export function newestCopy(copies: readonly BackupSnapshot[]): BackupSnapshot | undefined {
  return copies.toSorted(compareCopies).at(-1);
}

/** Returns a time after which a copy has no writes. For one that was set aside, the last write can be much earlier. */
export function writtenBefore(copy: BackupSnapshot, record: History | undefined): Timestamp {
  const successor = record?.Branches?.find(({ Generation }) => Generation > (copy.Local?.Generation ?? Generation));
  const wasSetAsideLater = isSetAside(copy) && successor && Date.parse(successor.At) < Date.parse(copy.Time);
  return wasSetAsideLater ? successor.At : copy.Time;
}

/**
 * Returns the volume in the trash that was removed or replaced last, or the first one after a time. It returns
 * `undefined` if that volume is not in the trash, or if several could be meant. Another copy is never a substitute.
 *
 * @param copies What the trash of all nodes has under one volume name, including the snapshots.
 * @param records The volume records that exist.
 */
export function chooseFromTrash(
  copies: readonly BackupSnapshot[],
  records: readonly History[],
  at?: Timestamp,
): BackupSnapshot | undefined {
  const finalists: BackupSnapshot[] = [];
  for (const [recordId, ofRecord] of Map.groupBy(copies, recordIdOf)) {
    const record = records.find(({ ID }) => ID === recordId);
    const later = ofRecord.filter(
      (copy) => at === undefined || Date.parse(writtenBefore(copy, record)) >= Date.parse(at),
    );
    if (later.length === 0) continue;

    const generation = discardedGeneration(ofRecord, record, at);
    const copy = newestCopy(later.filter((each) => generationOf(each) === generation));
    if (copy === undefined || !isSetAside(copy)) return undefined;
    finalists.push(copy);
  }
  // A node has one volume of a name at a time, so its own times order different records. Records on several nodes can
  // be those of several replicas.
  if (new Set(finalists.map(({ NodeID }) => NodeID)).size > 1) return undefined;
  return finalists.sort(compareTimes).at(at === undefined ? -1 : 0);
}

/** Returns the generation of one record that was removed or replaced last, or first after a time, if that is known. */
function discardedGeneration(
  copies: readonly BackupSnapshot[],
  record: History | undefined,
  at: Timestamp | undefined,
): number | undefined {
  const highest = copies.reduce((max, copy) => Math.max(max, generationOf(copy)), 0);
  const branch = record && replacingBranch(record, at);
  const isCurrentRemoved = copies.some((copy) => isSetAside(copy) && generationOf(copy) === record?.Generation);
  // A move also leaves a volume in the trash, but it starts no branch, because the next generation continues its data.
  if (branch !== undefined && (at !== undefined || !isCurrentRemoved)) return branch.Generation - 1;
  if (at === undefined || isCurrentRemoved) return highest;

  // The branches are gone with the record, so nothing says which of several generations was in use at that time.
  const later = copies.filter((copy) => isSetAside(copy) && Date.parse(copy.Time) >= Date.parse(at));
  return later.every((copy) => generationOf(copy) === highest) ? highest : undefined;
}

/**
 * Returns the last branch of a record, or the one that has replaced the data of a time. The volumes that one operation
 * has replaced get branches with the same time.
 */
export function replacingBranch({ Branches = [] }: History, at: Timestamp | undefined): Branch | undefined {
  return at === undefined ? Branches.at(-1) : Branches.find(({ At }) => Date.parse(At) >= Date.parse(at));
}

/** Returns the copies with an ID prefix. Nodes choose the IDs, so an unverified copy counts only if no other one matches. */
export function copiesWithId(copies: readonly BackupSnapshot[], prefix: string): BackupSnapshot[] {
  const matching = prefix === '' ? [] : copies.filter(({ ID }) => ID.startsWith(prefix));
  const verified = matching.filter(({ Local }) => !Local?.IsUnverified);
  return verified.length > 0 ? verified : matching;
}

/** Says why an unverified copy must not be used without a thought. */
export function describeUnverified({ Hostname }: BackupSnapshot): string {
  return `the cluster has no record that ${Hostname} ever got this data, so use it only if you trust that node`;
}

/** Returns the remedy that restores some copies in one operation. */
export function restoreOf(ids: readonly string[]): Remedy & { Kind: 'restore-snapshots' } {
  return { Kind: 'restore-snapshots', SnapshotIDs: ids.map((id) => id.slice(0, 8)) };
}

export const restoreCommand = (ids: readonly string[]): string => commandOf(restoreOf(ids));

/** Lists the last copy of each generation, with the command that restores it. Each line starts with a line break. */
export function listCandidates(copies: readonly BackupSnapshot[]): string {
  const histories = [...Map.groupBy(copies, recordIdOf).values()];
  const candidates = histories.flatMap((ofRecord) => {
    const byGeneration = new Map(ofRecord.toSorted(compareCopies).map((copy) => [generationOf(copy), copy]));
    return [...byGeneration.values()].reverse();
  });
  const lines = candidates.map((copy) => {
    const generation = copy.Local?.Generation === undefined ? '' : `, generation ${copy.Local.Generation}`;
    const time = `${isSetAside(copy) ? 'in the trash since' : 'from'} ${formatTimestamp(copy.Time)}`;
    const doubt = copy.Local?.IsUnverified ? '; unverified' : '';
    return `\n  ${restoreCommand([copy.ID])}   # ${describeCopyOrigin(copy)} on ${copy.Hostname}${generation}, ${time}${doubt}`;
  });
  return lines.join('');
}
