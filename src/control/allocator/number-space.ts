import { OffsetSet } from '../runtime/offset-set.ts';

/** Numbers, each with one owner, given one after the other: a number that is given back is the last to be given again. */
export class NumberSpace {
  readonly #first: number;
  readonly #last: number;
  readonly #taken = new OffsetSet();
  /** Claims of a number beyond the first: only where the store has two owners of one. */
  readonly #doubles = new Map<number, number>();
  #next: number;

  /** What is given lies between `first` and `last`, both included; others can be claimed too. */
  constructor(first: number, last: number) {
    this.#first = first;
    this.#last = last;
    this.#next = first;
  }

  get size(): number {
    return this.#taken.size;
  }

  has(number: number): boolean {
    return this.#taken.has(number);
  }

  /** The next free number; `undefined` when there is none. Nothing is taken by asking. */
  peek(): number | undefined {
    return this.#taken.firstFree(this.#next, this.#last) ?? this.#taken.firstFree(this.#first, this.#next - 1);
  }

  take(): number | undefined {
    const number = this.peek();
    if (number === undefined) return undefined;
    this.#taken.add(number);
    this.#next = number === this.#last ? this.#first : number + 1;
    return number;
  }

  /** A number that the store gives an owner to. */
  claim(number: number): void {
    if (!this.#taken.add(number)) this.#doubles.set(number, (this.#doubles.get(number) ?? 0) + 1);
  }

  /** As `claim`, while what is there is read for the first time: what is given later comes after all of it. */
  restore(number: number): void {
    this.claim(number);
    if (number >= this.#next && number < this.#last) this.#next = number + 1;
  }

  release(number: number): void {
    const doubles = this.#doubles.get(number) ?? 0;
    if (doubles === 0) this.#taken.delete(number);
    else if (doubles === 1) this.#doubles.delete(number);
    else this.#doubles.set(number, doubles - 1);
  }
}
