/** What the managers tell a node about the copies that it keeps. See docs/design/copies.md. */
import type { Instant } from '../../base/index.ts';

/** How long a copy stays in the trash. */
export const TRASH_MS = 7 * 24 * 3_600_000;

/**
 * How long a volume stays in the trash even under disk pressure, so that a mistake on such a node can still be undone.
 * Moving a volume to the trash uses no space, and the pressure begins well before the disk is full.
 */
export const MIN_TRASH_MS = 24 * 3_600_000;

/** The names of the engine's volumes that are in the trash start with this. */
export const TRASH_VOLUME_PREFIX = 'ruche-trash-';

/** The facts from the cluster's state that a node needs before it moves copies to the trash, or lets them expire. */
export interface CopyReview {
  readonly clusterId: string;
  /** The current store time, which a jump of a wall clock does not affect. */
  readonly now: Instant;
  /** The IDs of the volume records that no longer exist. */
  readonly removedIds: readonly string[];
  /** The IDs of the volume records whose current data is lost, or is on a node that is not ready. */
  readonly unreachableIds: readonly string[];
  /** The IDs of the restores that can still put back the data that they have replaced. */
  readonly revertibleIds: readonly string[];
}
