/** Chooses what a nearly full pool deletes. Whether a copy may be deleted at all is up to `decideDeletion`. */
import { isChainHolder } from '../../model/index.ts';
import type { LocalSnapshot } from '../pool/retention.ts';
import type { PoolUsage, UserId } from '../pool/usage.ts';

/** A volume counts as growing by the data that it has written in this time. */
const GROWTH_PERIOD_MS = 3_600_000;
/** A history that would free fewer samples than this is kept. One sample can be a single block that was hit by chance. */
const MIN_FREED_SAMPLES = 4;

/** A copy that may be deleted. */
export interface Candidate {
  readonly userId: UserId;
  readonly recordId: string;
  readonly isInTrash: boolean;
}

/**
 * Returns the snapshots that have no holds and are not in the trash, in the order in which they are deleted for space.
 * The history of the volume that has grown most comes first. The parents of continuous backups come last, because a full
 * link must replace them. They are not exempt, because an outage of the storage would then fill the pool.
 *
 * @param now The wall time in milliseconds.
 */
export function orderHistories(snapshots: readonly LocalSnapshot[], usage: PoolUsage, now: number): LocalSnapshot[] {
  const oldestFirst = snapshots
    .filter(({ trashedAt }) => trashedAt === undefined)
    .sort((a, b) => a.takenAt - b.takenAt);
  const histories = [...Map.groupBy(oldestFirst, ({ recordId }) => recordId).values()];
  const parents = oldestFirst.filter(({ holds }) => holds.length > 0 && holds.every(isChainHolder));
  const unheld = histories
    .map((history) => ({ history, growth: countNewSamples(history, usage, now - GROWTH_PERIOD_MS) }))
    .sort((a, b) => b.growth - a.growth)
    .flatMap(({ history }) => thinningOrder(history.filter(({ holds }) => holds.length === 0)));
  return [...unheld, ...parents];
}

/** Counts the samples that a volume has added since a time, or since its first snapshot if that is later. */
function countNewSamples(history: readonly LocalSnapshot[], { samples }: PoolUsage, since: number): number {
  const earlier = history.filter(({ takenAt }, at) => at === 0 || takenAt <= since);
  const earlierIds = new Set(earlier.map(({ id }) => id));
  const ownIds = new Set(history.flatMap(({ id, subvolume }) => [id, subvolume]));
  const ownSamples = samples.filter((users) => users.some((id) => ownIds.has(id)));
  return ownSamples.filter((users) => !users.some((id) => earlierIds.has(id))).length;
}

/** Repeatedly takes every second snapshot, so that the history reaches as far back for as long as possible. */
function thinningOrder(history: readonly LocalSnapshot[]): LocalSnapshot[] {
  if (history.length <= 2) return [...history];
  const isBetween = (at: number) => at % 2 === 1 && at < history.length - 1;
  const [between, rest] = [history.filter((_, at) => isBetween(at)), history.filter((_, at) => !isBetween(at))];
  return [...between, ...thinningOrder(rest)];
}

/**
 * Chooses the copies whose deletion frees `missingBytes`, or as much of that as is possible. It prefers the earlier
 * candidates, and leaves out each one that would not help. The result keeps their order.
 *
 * Often no single snapshot frees anything, because a deleted file is in several. So this chooses samples instead of
 * copies, and returns all of their users.
 */
export function chooseForSpace<Each extends Candidate>(
  candidates: readonly Each[],
  { samples, sampleBytes }: PoolUsage,
  missingBytes: number,
): Each[] {
  const ranks = new Map(candidates.map(({ userId }, rank) => [userId, rank]));
  const freeable = samples.flatMap((users) => {
    const rank = users.reduce((last, id) => Math.max(last, ranks.get(id) ?? Number.POSITIVE_INFINITY), 0);
    const lastUser = candidates[rank];
    return lastUser === undefined ? [] : { users, rank, history: `${lastUser.recordId} ${lastUser.isInTrash}` };
  });
  const histories = [...Map.groupBy(freeable, ({ history }) => history).values()];
  const worthwhile = histories.filter(({ length }) => length >= MIN_FREED_SAMPLES).flat();
  const chosen = worthwhile.sort((a, b) => a.rank - b.rank).slice(0, Math.ceil(missingBytes / sampleBytes));
  const chosenIds = new Set(chosen.flatMap(({ users }) => users));
  return candidates.filter(({ userId }) => chosenIds.has(userId));
}
