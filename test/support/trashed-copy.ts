import type { BackupSnapshot, SnapshotReason } from '../../src/model/index.ts';

/** Returns a time of one fixed day. */
export const hour = (hours: number): string => new Date(Date.UTC(2030, 0, 1) + hours * 3_600_000).toISOString();

/** Returns a copy in the trash of a node. `name` is both the name of its volume and the ID of its record. */
export function trashedCopy(
  name: string,
  Generation: number,
  Reason: SnapshotReason,
  node: string,
  hours: number,
): BackupSnapshot {
  const Time = hour(hours);
  return {
    ...{ ID: `s${name}${Generation}${Reason}`, Time, Kind: 'files', ClusterID: '', NodeID: node, Hostname: node },
    ...{ Stack: 'shop', Volume: name, VolumeIDs: [name], Path: `/${name}.tar`, SizeBytes: 0 },
    Local: { Reason, Generation, UnchangedUntil: Time, TrashedAt: Time, ExpiresAt: hour(hours + 7 * 24) },
  };
}
