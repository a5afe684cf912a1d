/** Decides which holds the snapshots of a node have. See docs/design/snapshots.md. */
import { isStandbyHolder, type SnapshotHolder, type SnapshotReason } from '../../model/index.ts';
import type { LocalSnapshot } from './retention.ts';

/**
 * A hold is released when the leader's lists have omitted its holder for this long. That exceeds the deadline for
 * taking a pre-release snapshot, and the deadline for sending a list. A list that is late, or that comes from a former
 * leader, therefore releases nothing.
 */
const RELEASE_DELAY_MS = 45_000;

/**
 * Returns the holds of a new snapshot. A pre-release snapshot must be kept before the leader has stored its ID, so it
 * gets a temporary hold. No list of holders names that hold, so it is released once the managers have had time to add
 * their own.
 */
export const initialHolds = (reason: SnapshotReason): string[] => (reason === 'release' ? ['new'] : []);

/**
 * Compares the holds on a node's snapshots with the leader's list of holders. Only such a list releases a hold, so a
 * node without managers keeps all its holds.
 */
export class HoldReconciler {
  /** The monotonic time of the first list that omitted a hold, by snapshot and holder. */
  #omittedSince = new Map<string, number>();

  /** Returns the snapshots whose holds must change, with their new holds. `now` is a monotonic time in milliseconds. */
  reconcile<Snapshot extends Pick<LocalSnapshot, 'id' | 'holds' | 'isReceived'>>(
    snapshots: Iterable<Snapshot>,
    holders: readonly SnapshotHolder[],
    now: number,
  ): Snapshot[] {
    const names = new Set(holders.map(({ name }) => name));
    const omittedSince = new Map<string, number>();
    const isKept = (id: string, holder: string) => {
      if (names.has(holder)) return true;
      const key = `${id} ${holder}`;
      const since = this.#omittedSince.get(key) ?? now;
      omittedSince.set(key, since);
      return now - since < RELEASE_DELAY_MS;
    };
    const changed = [...snapshots].flatMap((snapshot) => {
      const kept = snapshot.holds.filter((holder) => isKept(snapshot.id, holder));
      const added = holders.filter(({ name, ids }) => ids.includes(snapshot.id) && !kept.includes(name));
      if (kept.length === snapshot.holds.length && added.length === 0) return [];
      const wasStandby = snapshot.isReceived && snapshot.holds.some(isStandbyHolder) && !kept.some(isStandbyHolder);
      const holds = [...kept, ...added.map(({ name }) => name)];
      return { ...snapshot, holds, ...(wasStandby && { isFormerStandby: true }) };
    });
    this.#omittedSince = omittedSince;
    return changed;
  }
}
