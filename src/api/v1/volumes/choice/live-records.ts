/**
 * Finds out which data a volume's name stood for at a past time. `ruche volume reset`, and a new deployment after a
 * removal, give the name to a new volume record. The snapshots of the previous record keep that name, but `--at` must
 * choose them only for a time before the change. See docs/design/copies.md.
 */

import { formatTimestamp } from '../../../../base/index.ts';
import type { VolumeRecordInfo } from '../../../../contract/index.ts';
import type { BackupSnapshot, Timestamp } from '../../../../model/index.ts';
import { advise } from '../../../../model/index.ts';
import { invalid } from '../../../http/errors.ts';

type KnownRecord = Pick<
  VolumeRecordInfo,
  'ID' | 'Name' | 'Branches' | 'CreatedAt' | 'Replaces' | 'ReplacedBranches' | 'Replicas' | 'IsReplicated'
>;

/** A volume record as it was at a past time. */
export interface LiveRecord extends Pick<VolumeRecordInfo, 'ID' | 'Name' | 'Branches' | 'Replaces'> {
  /** Whether the data of this name is known to have been that of this record, and of no other. */
  readonly isExclusive: boolean;
}

/**
 * Returns the records whose data was live at a time.
 *
 * @param records The current records of one volume name or service.
 * @throws {RucheError} If the history of that time is no longer known.
 */
export function recordsLiveAt(records: readonly KnownRecord[], time: Timestamp): LiveRecord[] {
  const existed = ({ CreatedAt }: KnownRecord) => Date.parse(CreatedAt) <= Date.parse(time);
  return records.flatMap((record): LiveRecord | [] => {
    // A rebuilt member of a replicated database has a new record, but the same data.
    if (record.IsReplicated) return { ...record, isExclusive: false };

    const namesakes = records.filter((other) => other !== record && other.Name === record.Name && existed(other));
    if (existed(record)) {
      const hasSuccessor = namesakes.some(({ CreatedAt }) => Date.parse(CreatedAt) > Date.parse(record.CreatedAt));
      const wasLeftBehind = hasSuccessor && record.Replicas.length === 0;
      return wasLeftBehind ? [] : { ...record, isExclusive: true };
    }
    if (namesakes.length > 0) return [];
    if (record.Replaces !== undefined) return replacedRecord(record, record.Replaces);
    // Nothing is known about the time before this record, so any earlier snapshot with its name may be right.
    return { ...record, isExclusive: false };
  });
}

/** Without its branches, a time could select writes that a restore had discarded by then. */
function replacedRecord({ Name, CreatedAt, ReplacedBranches: Branches }: KnownRecord, ID: string): LiveRecord {
  if (Branches !== undefined) return { ID, Name, Branches, isExclusive: true };
  throw invalid(
    advise`volume ${Name} was reset at ${formatTimestamp(CreatedAt)}, and its history before that is no longer known, so choose a snapshot by its ID: ${{ Kind: 'search-snapshots', Name }}`,
  );
}

/** Reports whether a snapshot has other data than that which its volumes had at the time of `live`. */
export function hasOtherData(snapshot: BackupSnapshot, live: readonly LiveRecord[]): boolean {
  const { Volume, VolumeIDs } = snapshot;
  // A dump has no volume name, and covers all volumes of its service.
  const expected = live.filter(({ Name, isExclusive }) => isExclusive && (Volume ?? Name) === Name);
  // The snapshot is from before its data had a record. The first record continues that data, but a reset does not.
  if (VolumeIDs === undefined) return expected.some(({ Replaces }) => Replaces !== undefined);
  const hasFormerRecord = VolumeIDs.some((id) => !live.some(({ ID }) => ID === id));
  return hasFormerRecord && expected.some(({ ID }) => !VolumeIDs.includes(ID));
}
