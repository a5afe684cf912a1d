/** Bounds how much of something is in use, by all and by each: who takes all of its own leaves the others theirs. */
export class Shares {
  readonly #mostOfAll: number;
  readonly #mostOfOne: number;
  readonly #taken = new Map<string, number>();
  #all = 0;

  constructor(mostOfAll: number, mostOfOne: number) {
    this.#mostOfAll = mostOfAll;
    this.#mostOfOne = mostOfOne;
  }

  /** What gives it back, to be called once; `undefined` when there is none left for this one. */
  take(owner: string): (() => void) | undefined {
    const taken = this.#taken.get(owner) ?? 0;
    if (this.#all >= this.#mostOfAll || taken >= this.#mostOfOne) return undefined;
    this.#all++;
    this.#taken.set(owner, taken + 1);
    return () => {
      this.#all--;
      const left = (this.#taken.get(owner) ?? 1) - 1;
      if (left === 0) this.#taken.delete(owner);
      else this.#taken.set(owner, left);
    };
  }
}
