import type { OffsetSet } from '../runtime/offset-set.ts';

/** The slots that a service lacks, lowest first: worked out as they are taken, since a service may ask for any number of them. */
export class FreeSlots {
  readonly #taken: OffsetSet;
  #left: number;
  #next = 1;

  /** `count` slots from 1 on, without those that are `taken`. */
  constructor(taken: OffsetSet, count: number) {
    this.#taken = taken;
    this.#left = count;
  }

  get isEmpty(): boolean {
    return this.#left === 0;
  }

  /** The next ones, `limit` at most. */
  take(limit: number): number[] {
    const slots: number[] = [];
    while (this.#left > 0 && slots.length < limit) {
      const slot = this.#taken.firstFree(this.#next, Number.MAX_SAFE_INTEGER);
      if (slot === undefined) break;
      slots.push(slot);
      this.#next = slot + 1;
      this.#left--;
    }
    return slots;
  }
}
