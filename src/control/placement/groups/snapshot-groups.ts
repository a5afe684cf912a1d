/** Decides which volumes get snapshots at one instant. See docs/design/snapshots.md. */
import { compareText } from '../../../base/index.ts';
import {
  hasSnapshots,
  labelValue,
  type SnapshotGroup,
  UNTRACKED_FILES_LABEL,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { canSnapshot, isBeingReplaced, writersOfRecord } from '../../volumes/records/index.ts';
import { findGroup } from './live-groups.ts';

/** Applies with only a standby, and to a volume that is still in the pool although no service with a label writes to it. */
const DEFAULT_RETENTION_MS = 24 * 3_600_000;

/**
 * Returns some records of one node together with all pooled volumes of their groups, sorted by name. A group needs all its snapshots at
 * the same instants. Otherwise, the histories of its volumes would be thinned differently, until no instant had all of them.
 */
export function pooledRecordsOfGroup(view: View, records: readonly VolumeRecord[]): VolumeRecord[] {
  const others = records.flatMap((record) => findGroup(view, record).records).filter(canSnapshot);
  const byId = new Map([...others, ...records].map((record) => [record.ID, record]));
  return [...byId.values()].sort((a, b) => compareText(a.Name, b.Name));
}

/**
 * Returns the snapshots to take when someone asks for those of some records. Another volume of the group is left out while an
 * operation replaces it, because its history must not get a state such as half of a dump.
 */
export function snapshotGroupOf(view: View, records: readonly VolumeRecord[]): SnapshotGroup {
  const members = pooledRecordsOfGroup(view, records);
  return describeSnapshots(
    view,
    members.filter((member) => records.includes(member) || !isBeingReplaced(view, member)),
  );
}

/** Returns what a node needs to take snapshots of exactly these records. They get the longest retention of their writers. */
export function describeSnapshots(view: View, records: readonly VolumeRecord[]): SnapshotGroup {
  const writers = records.flatMap((record) => writersOfRecord(view, record)).map(({ Spec }) => Spec);
  const retentions = writers
    .filter(hasSnapshots)
    .map((spec) => labelValue(spec, 'ruche.volume.snapshots') ?? DEFAULT_RETENTION_MS);
  const untracked = writers.flatMap((spec) => labelValue(spec, UNTRACKED_FILES_LABEL)?.split(',') ?? []);
  return {
    volumes: records.map(({ ID, Name }) => ({
      volume: { Name, Labels: {} },
      recordId: ID,
      hasUntracked: untracked.includes(Name),
    })),
    retentionMs: retentions.length === 0 ? DEFAULT_RETENTION_MS : Math.max(...retentions),
  };
}
