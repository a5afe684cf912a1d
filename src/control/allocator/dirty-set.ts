import type { Instant } from '../../base/index.ts';
import { Deadlines } from '../runtime/deadlines.ts';
import type { Quarantined, Work } from '../runtime/loop.ts';
import { QUARANTINE_MS } from '../runtime/worklist.ts';

/** Objects of one table that changed and were not read yet. One that can't be read rests, and keeps no other from being read. */
export class Unread<K extends string> {
  readonly #ids = new Set<K>();
  readonly #resting = new Deadlines<K>();

  clear(): void {
    this.#ids.clear();
    this.#resting.clear();
  }

  add(id: K): void {
    this.#ids.add(id);
  }

  /** Nothing is to be read but what rests. */
  get isEmpty(): boolean {
    return this.#ids.size === 0;
  }

  nextTry(): Instant | undefined {
    return this.#resting.next();
  }

  /** Reads as far as the work allows; returns what was read. */
  drain(
    { now, work }: { readonly now: Instant; readonly work: Work },
    read: (id: K) => void,
    failed: (report: Omit<Quarantined, 'loop'>) => void,
  ): K[] {
    for (const id of this.#resting.takeDue(now)) this.#ids.add(id);
    const done: K[] = [];
    for (const id of this.#ids) {
      if (work.objectsLeft <= 0) break;
      work.objectsLeft--;
      this.#ids.delete(id);
      if (this.#resting.has(id)) continue;
      try {
        read(id);
        done.push(id);
      } catch (error) {
        const until = now + QUARANTINE_MS;
        this.#resting.set(id, until);
        failed({ key: id, error, until });
      }
    }
    return done;
  }
}
