/** Decides which snapshots in the backup repository have expired. */
import { type BackupSnapshot, type Retention, shortImageId } from '../../model/index.ts';
import { FOLLOWS_FILES_TAG, parseSnapshot, type ResticSnapshot } from './snapshot-tags.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** Weeks start on Monday, and the Unix epoch was a Thursday. */
const EPOCH_WEEKDAY = 3;

/** For each rule of the policy, a function that returns the same value for all times in one period, in UTC. */
const PERIODS: Record<Exclude<keyof Retention, 'Last'>, (time: Date) => number> = {
  Hourly: (time) => Math.floor(time.getTime() / HOUR_MS),
  Daily: (time) => Math.floor(time.getTime() / DAY_MS),
  Weekly: (time) => Math.floor((time.getTime() / DAY_MS + EPOCH_WEEKDAY) / 7),
  Monthly: (time) => time.getUTCFullYear() * 12 + time.getUTCMonth(),
  Yearly: (time) => time.getUTCFullYear(),
};

/** Tags that change between the snapshots of the same data, and therefore do not start a new series. */
const VARYING_TAGS = ['replicas=', 'needed-images=', 'network-volumes=', 'shared-with=', FOLLOWS_FILES_TAG];

export interface RetentionOptions {
  /** The snapshots of other clusters never expire. */
  readonly clusterId: string;
  readonly retention: Retention;
  /** The IDs of the images that the cluster still uses. */
  readonly usedImages: ReadonlySet<string>;
  /** The IDs, or their prefixes, of the backups that have shrunk without a user's consent. */
  readonly shrunkIds?: readonly string[];
  /** The services that exist. The backups of any other are no longer compared, so one may have shrunk unnoticed. */
  readonly serviceIds: ReadonlySet<string>;
  /** When the cluster was restored from the repository, if it was, in the unit of `now`. */
  readonly restoredAt?: number | undefined;
  /** The time of day, in milliseconds since the epoch. */
  readonly now: number;
}

/**
 * Returns the IDs of the snapshots that the retention policy does not keep.
 *
 * The policy has the meaning of the `--keep-*` options of `restic forget`, and applies to each series separately. A
 * series consists of the backups of one volume or dump on one node, or of those of the cluster state. Its newest
 * snapshot never expires, so a volume never loses its only backup. restic cannot select the snapshots itself, because it
 * groups them either by all of their tags or by none.
 *
 * While a backup has shrunk, no snapshot of its service or its volume expires, on any node. Otherwise, the backups of
 * an emptied volume would displace those that still have the data. Nor does a snapshot of a removed service expire.
 *
 * Nothing expires for a day after a restore of the cluster, because a prune can make the reads of that restore fail.
 *
 * An image expires when neither the cluster nor a remaining backup of its state needs it.
 *
 * A snapshot whose tags are damaged or too new never expires. If it is a backup of the cluster's state, no image does.
 */
export function findExpired(snapshots: readonly ResticSnapshot[], options: RetentionOptions): string[] {
  const { clusterId, retention, usedImages, shrunkIds = [], serviceIds, restoredAt, now } = options;
  if (restoredAt !== undefined && now - restoredAt < DAY_MS) return [];

  const all = snapshots.map((snapshot) => ({ ...parseSnapshot(snapshot, 0), series: seriesOf(snapshot) }));
  const own = all.filter(({ ClusterID, Problem }) => ClusterID === clusterId && Problem === undefined);

  const shrunk = own.filter(({ ID }) => shrunkIds.some((id) => ID.startsWith(id)));
  const isOfRemovedService = ({ ServiceID }: BackupSnapshot) => ServiceID !== undefined && !serviceIds.has(ServiceID);
  const isHeld = (snapshot: BackupSnapshot) =>
    isOfRemovedService(snapshot) || shrunk.some((other) => haveSameOwner(snapshot, other));
  // A snapshot that a wrong clock has dated in the future would count as the newest, and displace the real ones.
  const backups = own.filter(({ Kind, Time }) => Kind !== 'image' && Date.parse(Time) <= now);
  const allSeries = [...Map.groupBy(backups, ({ series }) => series).values()];
  const expired = new Set(allSeries.flatMap((series) => (series.some(isHeld) ? [] : applyPolicy(series, retention))));

  const hasUnknownNeeds = all.some(({ Kind, Problem }) => Kind === 'cluster' && Problem !== undefined);
  if (hasUnknownNeeds) return Array.from(expired, ({ ID }) => ID);

  const remaining = own.filter((snapshot) => !expired.has(snapshot));
  const neededImages = new Set(remaining.flatMap(({ NeededImages = [] }) => NeededImages));
  const unusedImages = own.filter(
    ({ Image }) => Image !== undefined && !usedImages.has(Image) && !neededImages.has(shortImageId(Image)),
  );
  return [...expired, ...unusedImages].map(({ ID }) => ID);
}

function haveSameOwner(a: BackupSnapshot, b: BackupSnapshot): boolean {
  const isSameService = a.ServiceID !== undefined && a.ServiceID === b.ServiceID;
  return isSameService || (a.VolumeIDs ?? []).some((id) => b.VolumeIDs?.includes(id));
}

function seriesOf({ hostname, paths, tags = [] }: ResticSnapshot): string {
  const stableTags = tags.filter((tag) => !VARYING_TAGS.some((prefix) => tag.startsWith(prefix)));
  return JSON.stringify([hostname, paths, stableTags.sort()]);
}

/** Returns the snapshots of one series that no rule keeps. Periods without a snapshot do not count. */
function applyPolicy<T extends { readonly Time: string }>(series: readonly T[], retention: Retention): T[] {
  const newestFirst = series.toSorted((a, b) => Date.parse(b.Time) - Date.parse(a.Time));
  const kept = new Set(newestFirst.slice(0, Math.max(1, retention.Last)));
  for (const rule of Object.keys(PERIODS) as Array<keyof typeof PERIODS>) {
    const periods = [...Map.groupBy(newestFirst, ({ Time }) => PERIODS[rule](new Date(Time))).values()];
    for (const [newest] of periods.slice(0, retention[rule])) if (newest !== undefined) kept.add(newest);
  }
  return newestFirst.filter((snapshot) => !kept.has(snapshot));
}
