/** Limits the use of a resource in total and per owner, so that one owner cannot starve the others. */
export class Quota {
  readonly #maxTotal: number;
  readonly #maxPerOwner: number;
  readonly #usedByOwner = new Map<string, number>();
  #total = 0;

  constructor(maxTotal: number, maxPerOwner: number) {
    this.#maxTotal = maxTotal;
    this.#maxPerOwner = maxPerOwner;
  }

  /** Acquires one unit and returns a function to call once to release it, or `undefined` if a limit is reached. */
  tryAcquire(owner: string): (() => void) | undefined {
    const used = this.#usedByOwner.get(owner) ?? 0;
    if (this.#total >= this.#maxTotal || used >= this.#maxPerOwner) return undefined;
    this.#total++;
    this.#usedByOwner.set(owner, used + 1);
    return () => {
      this.#total--;
      const remaining = (this.#usedByOwner.get(owner) ?? 1) - 1;
      if (remaining === 0) this.#usedByOwner.delete(owner);
      else this.#usedByOwner.set(owner, remaining);
    };
  }
}
