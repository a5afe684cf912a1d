/** Warns before older data replaces the newest copy that is left of a volume. See docs/design/copies.md. */
import { formatTimestamp } from '../../../base/index.ts';
import { findOriginal, isDataUnreachable, isLeftBehind, type Warning, warning } from '../../../control/index.ts';
import {
  advise,
  type BackupSnapshot,
  compareCopies,
  copyHolderOf,
  describeCopyOrigin,
  describeUnverified,
  type Explanation,
  isSetAside,
  nameOf,
  newestCopy,
  restoreOf,
  type VolumeOperation,
  type VolumeRecord,
  writtenBefore,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiPorts } from '../../ports.ts';
import { listLocalSnapshots } from './local-snapshots.ts';

/** The data of a volume record that a plan gives up. */
export interface Replacement {
  readonly recordId: string;
  /** The snapshot that takes its place. It is undefined for an empty volume or an import. */
  readonly successor: BackupSnapshot | undefined;
}

/**
 * Returns a warning for each record of which a node has a newer copy than its replacement, with the command that uses
 * that copy. An unverified copy is only mentioned.
 *
 * A record whose data is in use gets none, because the plan itself says that this data is replaced.
 */
export async function newerCopyWarnings(
  ports: ApiPorts,
  exchange: Exchange,
  view: View,
  replacements: readonly Replacement[],
): Promise<Warning[]> {
  const lost = replacements.filter(({ recordId }) => {
    const record = view.get('volumeRecord', recordId);
    return record === undefined || isLeftBehind(record) || isDataUnreachable(view, record);
  });
  if (lost.length === 0) return [];

  const { Snapshots, Unverified, Missing } = await listLocalSnapshots(ports, exchange);
  return lost.flatMap(({ recordId, successor }) => {
    const record = view.get('volumeRecord', recordId);
    const holder = record && view.get('node', copyHolderOf(record) ?? '');
    if (record !== undefined && holder !== undefined && Missing.some(({ NodeID }) => NodeID === holder.ID)) {
      const message = `the standby ${nameOf('node', holder)} may have a newer copy of volume ${record.Name}, but it does not respond; if it can come back, wait for that`;
      return warning('data-at-risk', record.Name, message);
    }

    const isCandidate = (copy: BackupSnapshot) =>
      copy.VolumeIDs?.includes(recordId) && isNewer(copy, successor, record);
    const newer = Snapshots.filter(isCandidate);
    const isOnStandby = ({ NodeID, Local }: BackupSnapshot) => NodeID === holder?.ID && Local?.IsStandbyCopy === true;
    const standbyCopy = newer.findLast(isOnStandby);
    const copy = standbyCopy ?? newestCopy(newer);
    const claimed = newestCopy(Unverified.filter(isCandidate));
    return [
      copy && warning('data-at-risk', copy.Volume ?? '', describeCopy(copy, standbyCopy && record)),
      claimed && warning('data-at-risk', claimed.Volume ?? '', describeClaim(claimed)),
    ].filter((each) => each !== undefined);
  });
}

function isNewer(copy: BackupSnapshot, successor: BackupSnapshot | undefined, record: VolumeRecord | undefined) {
  if (successor === undefined) return true;
  const haveGenerations = [copy, successor].every(({ Local }) => Local?.Generation !== undefined);
  if (haveGenerations && copy.VolumeIDs?.[0] === successor.VolumeIDs?.[0]) return compareCopies(copy, successor) > 0;
  return Date.parse(writtenBefore(copy, record)) > Date.parse(successor.Time);
}

function describeClaim(copy: BackupSnapshot): Explanation {
  const { Volume = '', Hostname } = copy;
  return advise`${Hostname} reports a newer copy of volume ${Volume}, but ${describeUnverified(copy)}; to list it, run: ${{ Kind: 'search-snapshots', Name: Volume }}`;
}

/** @param promotable The record of the copy, if a failover can use that copy. */
function describeCopy(snapshot: BackupSnapshot, promotable: VolumeRecord | undefined): Explanation {
  const { ID, Volume, Hostname, Time } = snapshot;
  const copy = isSetAside(snapshot)
    ? `a copy of volume ${Volume} in its trash that may be newer (${describeCopyOrigin(snapshot)})`
    : `a newer copy of volume ${Volume}, from ${formatTimestamp(Time)}`;
  if (promotable === undefined)
    return advise`${Hostname} has ${copy}; to use it instead, run: ${{ ...restoreOf([ID]), Node: Hostname }}`;
  return advise`the standby ${Hostname} has ${copy}, which otherwise goes to the trash; to use it instead, run: ${{ Kind: 'switch-to-standby', Replica: Volume ?? '', Node: Hostname }}`;
}

/** Returns the records that a restore or an import gives up. A snapshot can be of an earlier record than the current one. */
export function replacementsOf(
  view: View,
  { Stack, Volumes }: VolumeOperation['Spec'],
  snapshots: readonly BackupSnapshot[],
): Replacement[] {
  return Volumes.flatMap(({ Volume, RecordID }, at) => {
    const ids = new Set([findOriginal(view, Volume.Name, RecordID, Stack)?.ID, RecordID]);
    // One dump can fill several volumes.
    const successor = snapshots[at] ?? snapshots[0];
    return [...ids].flatMap((recordId) => (recordId === undefined ? [] : { recordId, successor }));
  });
}
