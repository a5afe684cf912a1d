/**
 * Lets a primary prove that its volume descends from the copy on its standby. See docs/design/copies.md.
 *
 * The generation cannot show that. If a provider restores last night's image of a disk, the volume, its mark and its
 * snapshots all go back together, and the next sync would replace today's writes on the standby with yesterday's data.
 *
 * The primary therefore numbers the snapshots of each generation, and the standby stores the number of its copy. A
 * number alone would be reached again on the restored disk, so each start of the daemon begins a new timeline, as each
 * recovery of PostgreSQL does. Every snapshot lists how far it has followed each timeline.
 *
 * A mark is a small file in which a node notes the record and the generation of one of its volumes. A generation is a
 * number that rises whenever the data of a volume is moved or replaced.
 */
import type { AncestryPosition, StandbyEntry } from '../../model/index.ts';
import type { LocalSnapshot } from '../pool/retention.ts';

/**
 * The most timelines that an ancestry lists. A standby must miss this many restarts of its primary before its copy is
 * too old to be recognized.
 */
const MAX_TIMELINES = 16;

/** The last position on each timeline, oldest first. The last one is that of the snapshot itself. */
type Ancestry = readonly AncestryPosition[];

/**
 * Whether a volume descends from its standby's copy. That is `unknown` for a copy from version 0.5 or from a forgotten
 * timeline, unless the primary still has that snapshot.
 */
export type Descent = 'proven' | 'diverged' | 'unknown';

interface LiveVolume {
  readonly recordId: string;
  readonly generation: number;
}

/** Returns the ancestry of a volume's next snapshot. `snapshots` are all that the node has. */
export function nextAncestry(snapshots: readonly LocalSnapshot[], volume: LiveVolume, timeline: string): Ancestry {
  const ancestry = ancestryOf(snapshots, volume);
  const earlier = ancestry.filter((position) => position.timeline !== timeline);
  return [...earlier, { timeline, count: countOf(ancestry) + 1 }].slice(-MAX_TIMELINES);
}

/** Compares a volume on this node with its standby's copy. `snapshots` are all that the node has. */
export function checkDescent(snapshots: readonly LocalSnapshot[], volume: LiveVolume, copy: StandbyEntry): Descent {
  // A later generation needs no proof, because a restore or a move has replaced the earlier one on purpose.
  if (copy.generation !== volume.generation) return copy.generation < volume.generation ? 'proven' : 'diverged';
  if (snapshots.some(({ id, isReceived }) => id === copy.snapshotId && !isReceived)) return 'proven';
  if (copy.position === undefined) return 'unknown';

  const { timeline, count } = copy.position;
  const ancestry = ancestryOf(snapshots, volume);
  const followed = ancestry.find((position) => position.timeline === timeline);
  if (followed !== undefined) return followed.count >= count ? 'proven' : 'diverged';
  const isForgotten = ancestry.length === MAX_TIMELINES && ancestry.every((position) => position.count > count);
  return isForgotten ? 'unknown' : 'diverged';
}

/**
 * Returns the ancestry of a volume, which is that of its newest snapshot. The newest one is found by its number,
 * because a wall clock can jump.
 */
function ancestryOf(snapshots: readonly LocalSnapshot[], { recordId, generation }: LiveVolume): Ancestry {
  const ancestries = snapshots
    .filter((snapshot) => snapshot.recordId === recordId && snapshot.generation === generation)
    .filter(({ isReceived, trashedAt }) => !isReceived && trashedAt === undefined)
    .map(({ ancestry = [] }) => ancestry);
  return ancestries.reduce((newest, other) => (countOf(other) > countOf(newest) ? other : newest), []);
}

const countOf = (ancestry: Ancestry) => ancestry.at(-1)?.count ?? 0;
