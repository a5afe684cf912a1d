/** How many objects of a table are in each state; a write changes two numbers at most. */
export class StateCounts<S extends string> {
  readonly #counts = new Map<S, number>();

  /** Called for every write, with the state before and after it; `undefined` where there was, or is, no object. */
  replace(before: S | undefined, after: S | undefined): void {
    if (before === after) return;
    if (before !== undefined) this.#add(before, -1);
    if (after !== undefined) this.#add(after, 1);
  }

  /** States that no object is in may be missing or 0. */
  get all(): ReadonlyMap<S, number> {
    return this.#counts;
  }

  #add(state: S, change: 1 | -1): void {
    this.#counts.set(state, (this.#counts.get(state) ?? 0) + change);
  }
}
