import type { Instant } from '../../../base/index.ts';
import { Deadlines } from '../../runtime/deadlines.ts';
import type { QuarantineReport, WorkBudget } from '../../runtime/loop.ts';
import { QUARANTINE_MS } from '../../runtime/worklist.ts';

/**
 * The IDs of changed objects of one table that have not been synced yet. An object that fails to sync is quarantined,
 * so that it does not block the others.
 */
export class DirtySet<K extends string> {
  readonly #ids = new Set<K>();
  readonly #quarantine = new Deadlines<K>();

  clear(): void {
    this.#ids.clear();
    this.#quarantine.clear();
  }

  add(id: K): void {
    this.#ids.add(id);
  }

  /** Whether all objects are synced, not counting quarantined ones. */
  get isEmpty(): boolean {
    return this.#ids.size === 0;
  }

  nextRetry(): Instant | undefined {
    return this.#quarantine.next();
  }

  /** Syncs objects until the work budget is spent and returns the IDs that succeeded. */
  drain(
    { now, work }: { readonly now: Instant; readonly work: WorkBudget },
    sync: (id: K) => void,
    onError: (report: Omit<QuarantineReport, 'loop'>) => void,
  ): K[] {
    for (const id of this.#quarantine.takeDue(now)) this.#ids.add(id);
    const synced: K[] = [];
    for (const id of this.#ids) {
      if (work.objectsLeft <= 0) break;
      work.objectsLeft--;
      this.#ids.delete(id);
      if (this.#quarantine.has(id)) continue;
      try {
        sync(id);
        synced.push(id);
      } catch (error) {
        const until = now + QUARANTINE_MS;
        this.#quarantine.set(id, until);
        onError({ key: id, error, until });
      }
    }
    return synced;
  }
}
