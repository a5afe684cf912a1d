/**
 * Decides which local snapshots a history no longer needs. Whether they may be deleted is up to `decideDeletion`. All
 * times are wall times in milliseconds.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume. Store time
 * is the clock that the managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
import { type AncestryPosition, type ReportedSnapshot, type StandbyDifference, TRASH_MS } from '../../model/index.ts';
import type { TrashStart } from '../host/marks.ts';

export interface LocalSnapshot extends ReportedSnapshot {
  /** The path of the subvolume of which it was taken. */
  readonly subvolume: string;
  /**
   * The snapshot's position in the history of its volume, with which a primary proves that it descends from its
   * standby's copy. It is set if version 0.6 has taken the snapshot on this node.
   */
  readonly ancestry?: readonly AncestryPosition[];
  /** The snapshot was received in a sync, and the node has since stopped being the standby of its volume. */
  readonly isFormerStandby?: true;
  /**
   * A comparison has found that this node's data of the volume differs from the primary's. The snapshot may share the
   * damaged blocks, so it is not used as the parent of a stream.
   */
  readonly isSuspect?: true;
  /** The snapshot is in the trash because it has this node's version of data that has differed. */
  readonly difference?: Pick<StandbyDifference, 'file' | 'comparedAt'>;
  readonly trashStart?: TrashStart;
  /** Who needs the snapshot, such as a standby or an operation. With a hold, neither its age nor a lack of space deletes it. */
  readonly holds: readonly string[];
}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/**
 * The most snapshots on request that one volume keeps. Beyond this number, the older ones are thinned like automatic
 * snapshots.
 */
const MAX_REQUESTED_SNAPSHOTS = 100;
/** If more time passes between two applications of the retention, the clock has jumped, or the node was off. */
const MAX_TIME_STEP_MS = HOUR_MS;

/**
 * Returns the interval at which snapshots of an age are kept. Each interval is a multiple of the previous one, so a
 * snapshot that is needed at a higher age has survived the earlier thinning.
 */
function spacingAt(ageMs: number): number {
  if (ageMs < HOUR_MS) return MINUTE_MS;
  return ageMs < DAY_MS ? HOUR_MS : DAY_MS;
}

/** Returns a snapshot as it is in the trash. `expiresAt` is only an estimate there, because store time decides. */
export function intoTrash<Snapshot extends LocalSnapshot>(snapshot: Snapshot, now: number): Snapshot {
  return snapshot.trashedAt === undefined ? { ...snapshot, trashedAt: now, expiresAt: now + TRASH_MS } : snapshot;
}

/** Returns a received snapshot as it is when a sync has made it the standby's copy again. */
export function outOfTrash(snapshot: LocalSnapshot): LocalSnapshot {
  const { trashedAt: _at, trashStart: _start, isFormerStandby: _former, ...rest } = snapshot;
  return { ...rest, expiresAt: 0 };
}

/** Returns the snapshots of each volume record that have no holds and are not in the trash, oldest first. */
function unheldHistories(snapshots: readonly LocalSnapshot[]): LocalSnapshot[][] {
  const unheld = snapshots.filter(({ holds, trashedAt }) => holds.length === 0 && trashedAt === undefined).sort(byTime);
  return [...Map.groupBy(unheld, ({ recordId }) => recordId).values()];
}

const byTime = (a: LocalSnapshot, b: LocalSnapshot) => a.takenAt - b.takenAt;

/** Returns the snapshots that have expired, and the automatic ones that are not the last one of their minute, hour or day. */
export function findObsolete(snapshots: readonly LocalSnapshot[], now: number): LocalSnapshot[] {
  return unheldHistories(snapshots).flatMap((history) => {
    const requested = history.filter(({ reason }) => reason !== 'automatic').slice(-MAX_REQUESTED_SNAPSHOTS);
    return history.filter((snapshot, at) => {
      const { takenAt, expiresAt } = snapshot;
      if (expiresAt <= now) return true;
      if (requested.includes(snapshot)) return false;
      const next = history[at + 1];
      if (next === undefined || next.expiresAt < expiresAt) return false;
      const spacingMs = spacingAt(now - next.takenAt);
      return Math.floor(takenAt / spacingMs) === Math.floor(next.takenAt / spacingMs);
    });
  });
}

/**
 * Returns the snapshots that are obsolete only because the time has leapt from `previous` to `now`. A node cannot
 * distinguish downtime from a clock that is wrong, so their age is in doubt.
 */
export function findObsoleteByLeap(
  snapshots: readonly LocalSnapshot[],
  previous: number,
  now: number,
): LocalSnapshot[] {
  if (now - previous <= MAX_TIME_STEP_MS) return [];
  const obsoleteBefore = new Set(findObsolete(snapshots, previous));
  return findObsolete(snapshots, now).filter((snapshot) => !obsoleteBefore.has(snapshot));
}

/** Returns the last time before `limit` at which the node took or renewed one of the snapshots, or else `limit`. */
export function lastActivityBefore(snapshots: readonly LocalSnapshot[], limit: number): number {
  const times = snapshots.map(({ unchangedUntil }) => unchangedUntil).filter((time) => time < limit);
  return times.length === 0 ? limit : times.reduce((latest, time) => Math.max(latest, time));
}
