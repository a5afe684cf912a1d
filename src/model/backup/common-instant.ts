/** Compares the times of backups. The archives of a group are saved one after another, but they show the same instant. */
import { formatMs, formatTimestamp } from '../../base/index.ts';
import type { BackupSnapshot } from './kinds.ts';

/** Returns the time that the snapshots of one backup have in common. */
export const backupTimeOf = ({ Time, FilesTime = Time }: BackupSnapshot): string => FilesTime;

/** Reports whether two snapshots are archives that one backup has saved from one node. */
export function areOfOneBackup(a: BackupSnapshot, b: BackupSnapshot): boolean {
  const areArchives = [a, b].every(({ Kind, Local }) => Kind === 'files' && Local === undefined);
  return areArchives && a.Time === b.Time && a.NodeID === b.NodeID && a.Stack === b.Stack;
}

/**
 * Returns the archive of the same volume that matches an older snapshot of a restore, or else the snapshot itself.
 *
 * A backup that was interrupted, as by the loss of all servers, has saved only some volumes of its group. The newest
 * archive of each volume would then mix two instants, although the previous backup is complete.
 *
 * @param chosen The best snapshot of each volume on its own. `snapshot` is one of them.
 * @param available The backups that may replace `snapshot`, oldest first.
 */
export function matchOlderBackup(
  snapshot: BackupSnapshot,
  chosen: readonly BackupSnapshot[],
  available: readonly BackupSnapshot[],
): BackupSnapshot {
  const hasSameData = ({ Volume, VolumeIDs }: BackupSnapshot) =>
    Volume === snapshot.Volume && VolumeIDs?.[0] === snapshot.VolumeIDs?.[0];
  const older = chosen.filter(({ Time }) => Date.parse(Time) < Date.parse(snapshot.Time));
  const isMatch = (archive: BackupSnapshot) => older.some((other) => areOfOneBackup(archive, other));
  return available.find((archive) => hasSameData(archive) && isMatch(archive)) ?? snapshot;
}

/** Says how far apart the states in some snapshots are, or returns `undefined` if they show one instant. */
export function describeSpread(snapshots: readonly BackupSnapshot[]): string | undefined {
  // A local snapshot shows its volume for as long as nothing wrote to it, so two of them can show the same instant.
  const newest = Math.max(...snapshots.map(({ Time }) => Date.parse(Time)));
  const oldest = Math.min(...snapshots.map(({ Time, Local }) => Date.parse(Local?.UnchangedUntil ?? Time)));
  if (newest <= oldest) return undefined;
  const [from, to] = [oldest, newest].map((ms) => formatTimestamp(new Date(ms).toISOString()));
  return `${formatMs(newest - oldest)} apart, from ${from} to ${to}, so the services may disagree afterward`;
}
