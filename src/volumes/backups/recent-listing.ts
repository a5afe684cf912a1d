import type { Clock, Instant } from '../../base/index.ts';
import type { BackupSnapshot } from '../../model/index.ts';

/** This covers the time in which a user reads a plan and confirms it. */
const MAX_AGE_MS = 5 * 60_000;

/**
 * The last listing of the repository. A restore chooses its snapshots, plans and starts in three requests, and a listing
 * takes seconds. A snapshot never changes, and a restore stops nothing for one that has been deleted since.
 */
export class RecentListing {
  readonly #clock: Clock;
  #last: { readonly location: string; readonly at: Instant; readonly snapshots: readonly BackupSnapshot[] } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  remember(location: string, snapshots: readonly BackupSnapshot[]): void {
    this.#last = { location, at: this.#clock.now(), snapshots };
  }

  /** Returns the listing if it has all of these IDs. A prefix does not count, because a newer snapshot may have it too. */
  find(location: string, ids: readonly string[]): readonly BackupSnapshot[] | undefined {
    if (this.#last?.location !== location || this.#clock.now() - this.#last.at > MAX_AGE_MS) return undefined;
    const { snapshots } = this.#last;
    return ids.every((id) => snapshots.some(({ ID }) => ID === id)) ? snapshots : undefined;
  }
}
