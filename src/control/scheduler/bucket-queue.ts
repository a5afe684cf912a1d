import type { Candidate } from './candidate.ts';

/** Not on the ladder; rungs are written down as one more than they are. */
const NOWHERE = 0;

/** Nodes by the number of tasks that shall run on them, fewest first; a move costs the same however many nodes there are. */
export class Ladder {
  readonly #rungs: Candidate[][] = [];
  /** Two numbers for each number of a candidate: its rung, and its place there. */
  #where = new Int32Array(0);
  /** No node stands below this rung. */
  #lowest = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Does nothing for one that stands here. */
  add(candidate: Candidate): void {
    if (2 * candidate.at >= this.#where.length) this.#makeRoom(candidate);
    if (this.#where[2 * candidate.at] !== NOWHERE) return;
    this.#enter(candidate);
    this.#size++;
  }

  /** Does nothing for one that does not stand here. */
  remove(candidate: Candidate): void {
    if (this.#rungOf(candidate) === undefined) return;
    this.#leave(candidate);
    this.#where[2 * candidate.at] = NOWHERE;
    this.#size--;
  }

  /** The number of tasks of this node may have changed. */
  update(candidate: Candidate): void {
    const rung = this.#rungOf(candidate);
    if (rung === undefined || rung === candidate.activeTasks) return;
    this.#leave(candidate);
    this.#enter(candidate);
  }

  all(): Candidate[] {
    const all: Candidate[] = [];
    for (const rung of this.#rungs) for (const candidate of rung) all.push(candidate);
    return all;
  }

  /** The first node that will do, of the `limit` with the fewest tasks. */
  first(judge: { willDo(candidate: Candidate): boolean }, limit: number): Candidate | undefined {
    while (this.#lowest < this.#rungs.length && this.#rungs[this.#lowest]?.length === 0) this.#lowest++;
    let left = limit;
    for (let rung = this.#lowest; rung < this.#rungs.length; rung++) {
      for (const candidate of this.#rungs[rung] ?? []) {
        if (left-- <= 0) return undefined;
        if (judge.willDo(candidate)) return candidate;
      }
    }
    return undefined;
  }

  /** The number of one that is gone may be another's by now. */
  #rungOf({ at, isGone }: Candidate): number | undefined {
    const written = this.#where[2 * at] ?? NOWHERE;
    return written === NOWHERE || isGone ? undefined : written - 1;
  }

  #makeRoom({ at }: Candidate): void {
    const where = new Int32Array(4 * (at + 1));
    where.set(this.#where);
    this.#where = where;
  }

  #enter(candidate: Candidate): void {
    const rung = candidate.activeTasks;
    while (this.#rungs.length <= rung) this.#rungs.push([]);
    const nodes = this.#rungs[rung];
    this.#where[2 * candidate.at] = rung + 1;
    this.#where[2 * candidate.at + 1] = nodes?.length ?? 0;
    nodes?.push(candidate);
    if (rung < this.#lowest) this.#lowest = rung;
  }

  /** The last node of the rung takes the place of the one that leaves. */
  #leave(candidate: Candidate): void {
    const nodes = this.#rungs[this.#rungOf(candidate) ?? -1];
    const last = nodes?.pop();
    if (nodes === undefined || last === undefined || last === candidate) return;
    const place = this.#where[2 * candidate.at + 1] ?? 0;
    nodes[place] = last;
    this.#where[2 * last.at + 1] = place;
  }
}
