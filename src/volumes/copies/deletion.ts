/**
 * Decides whether data may be deleted. Every deletion of a volume or a snapshot passes through `decideDeletion`, which
 * `test/tidy/deletions.test.ts` enforces. See docs/design/copies.md.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume. Its
 * generation is a number that rises whenever that data is moved or replaced.
 *
 * A group is a set of services that must run on one node, with their volumes there. Store time is the clock that the
 * managers share through Raft, in milliseconds. Unlike a wall clock, it never jumps.
 */
import { unreachable } from '../../base/index.ts';
import { TRASH_MS } from '../../model/index.ts';

/** One state of the data of a volume record, on this node. */
export interface Copy {
  readonly recordId: string;
  /** The generation of the data. It is unknown for a snapshot that version 0.5 has stored. */
  readonly generation: number | undefined;
  /**
   * - `volume`: a volume of the engine. It descends from all snapshots of its generation.
   * - `snapshot`: a snapshot of a volume on this node.
   * - `received`: a snapshot that a sync has brought.
   * - `former-standby`: the last snapshot that the node has received before it stopped being the standby.
   */
  readonly form: 'volume' | 'snapshot' | 'received' | 'former-standby';
  /** When the snapshot was taken, or the volume was removed, as a wall time in milliseconds. */
  readonly time: number;
  /** Whether a release, an operation, a standby or a reader needs the copy. */
  readonly isHeld: boolean;
  readonly isInTrash: boolean;
  /** Whether the copy has the last writes of a former primary, which exist nowhere else. */
  readonly hasLostWrites: boolean;
  /**
   * Whether the current data of the copy's record is lost or unreachable. This copy may then be the best one that is
   * left.
   */
  readonly isCurrentUnreachable: boolean;
}

/** Data that is of no use to anyone, or that exists in another form. */
export type DisposableKind =
  /** Staged data, a part of a stream or of a dump, or a snapshot that has failed. */
  | 'incomplete'
  | 'empty'
  /** A volume of which the node has just taken a snapshot, while nothing could write to it. */
  | 'snapshotted'
  /** The read-only files of a project, which the node can fetch again. */
  | 'project-files'
  | 'preview';

/** The retention no longer keeps a snapshot. */
interface RetentionRequest {
  readonly cause: 'retention';
  readonly copy: Copy;
  /** The copies on this node. */
  readonly others: readonly Copy[];
  /** Whether the snapshot has aged through a leap of the wall clock. */
  readonly isAgeInDoubt?: boolean;
}

export type DeletionRequest =
  | RetentionRequest
  /** `ageMs` is the store time that the copy has spent in the trash. */
  | { readonly cause: 'expiry'; readonly copy: Copy; readonly ageMs: number }
  | { readonly cause: 'purge'; readonly copy: Copy }
  /** The disk or the pool is nearly full. */
  | { readonly cause: 'space'; readonly copy: Copy }
  /** A user removes a volume. One without a record is not the cluster's data, so Docker's rules apply to it. */
  | { readonly cause: 'removal'; readonly hasRecord: boolean }
  | { readonly cause: 'disposal'; readonly kind: DisposableKind };

export type DeletionVerdict = 'delete' | 'trash' | 'keep';

/** Returns what happens to data that something wants to delete. Data that no rule covers is never deleted. */
export function decideDeletion(request: DeletionRequest): DeletionVerdict {
  if (request.cause === 'disposal') return 'delete';
  if (request.cause === 'removal') return request.hasRecord ? 'trash' : 'delete';

  const { copy } = request;
  if (copy.isHeld) return 'keep';
  if (request.cause === 'purge') return copy.isInTrash ? 'delete' : 'keep';
  if (copy.isCurrentUnreachable) return 'keep';

  switch (request.cause) {
    case 'retention':
      return decideRetention(request);
    case 'expiry':
      return copy.isInTrash && request.ageMs >= TRASH_MS ? 'delete' : 'keep';
    case 'space': {
      const isLive = copy.form === 'volume' && !copy.isInTrash;
      return isLive || copy.hasLostWrites ? 'keep' : 'delete';
    }
    default:
      return unreachable(request);
  }
}

function decideRetention({ copy, others, isAgeInDoubt }: RetentionRequest): DeletionVerdict {
  if (copy.isInTrash || copy.form === 'volume') return 'keep';
  if (isAgeInDoubt) return 'trash';
  // The last complete copy of a former standby always goes to the trash. A newer snapshot on the node does not
  // replace it, because that can be from an interrupted sync, and would not match the group's other volumes.
  if (copy.form === 'former-standby') return 'trash';
  return others.some((other) => isNewerState(other, copy)) ? 'delete' : 'trash';
}

/**
 * Reports whether `other` continues the data of `copy`.
 *
 * A later generation does not. Suppose that a primary is lost, and a user restores last night's backup on its standby.
 * That volume has the next generation, but only the standby's copy has today's writes.
 */
export function isNewerState(other: Copy, copy: Copy): boolean {
  if (other.recordId !== copy.recordId || copy.form === 'volume') return false;
  const isLater = other.form === 'volume' || other.time > copy.time;
  if (copy.generation !== undefined) return isLater && other.generation === copy.generation;
  // Only another received snapshot can replace a received one. When a sync brings another generation, that sync itself
  // moves the previous copy to the trash.
  return isLater && (copy.form === 'snapshot' || other.form === 'received');
}

/** Runs `remove` for data that the caller knows to be disposable. */
export async function disposeOf(kind: DisposableKind, remove: () => Promise<unknown>): Promise<void> {
  if (decideDeletion({ cause: 'disposal', kind }) === 'delete') await remove();
}
