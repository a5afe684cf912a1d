/** Decides which local snapshots to delete. All times are wall times in milliseconds. */
import type { ReportedSnapshot } from '../../model/index.ts';

export interface LocalSnapshot extends ReportedSnapshot {
  /** The path of the subvolume of which it was taken. */
  readonly subvolume: string;
  /** It has come from another node, as part of a standby's copy. It does not belong to this node's history. */
  readonly isReceived?: true;
  /** Who needs the snapshot, such as a standby or an operation. With a hold, neither its age nor a lack of space deletes it. */
  readonly holds: readonly string[];
}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** Beyond this number for one volume, the older ones are thinned like automatic snapshots. */
const MAX_REQUESTED_SNAPSHOTS = 100;

/** Each spacing is a multiple of the previous one, so a snapshot that a later one needs has survived the earlier ones. */
function spacingAt(ageMs: number): number {
  if (ageMs < HOUR_MS) return MINUTE_MS;
  return ageMs < DAY_MS ? HOUR_MS : DAY_MS;
}

/** Returns the snapshots without holds for each volume, oldest first. */
function unheldHistories(snapshots: readonly LocalSnapshot[]): LocalSnapshot[][] {
  const unheld = snapshots.filter(({ holds }) => holds.length === 0).sort(byTime);
  return [...Map.groupBy(unheld, ({ volume }) => volume).values()];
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
 * Returns the next snapshots to give up for space. It takes every second one, which keeps the reach of each history. When no history has
 * more than two, it takes the oldest. The last writes of a former primary exist nowhere else, so they go last.
 */
export function chooseForSpace(snapshots: readonly LocalSnapshot[]): LocalSnapshot[] {
  const ordinary = unheldHistories(snapshots.filter(({ reason }) => reason !== 'superseded'));
  const histories = ordinary.length > 0 ? ordinary : unheldHistories(snapshots);
  const between = histories.flatMap((history) => history.slice(0, -1).filter((_, at) => at % 2 === 1));
  return between.length > 0 ? between.sort(byTime) : histories.flat().sort(byTime).slice(0, 1);
}
