import { OffsetSet } from '../../runtime/offset-set.ts';

/** Allocates numbers from a range in round-robin order, which delays the reuse of a released number. */
export class NumberSpace {
  readonly #first: number;
  readonly #last: number;
  readonly #allocated = new OffsetSet();
  /** Extra claims per number. These occur only if the store has several owners for one number. */
  readonly #extraClaims = new Map<number, number>();
  #next: number;

  /** Allocates from `first` to `last` inclusive. Numbers outside this range can still be claimed. */
  constructor(first: number, last: number) {
    this.#first = first;
    this.#last = last;
    this.#next = first;
  }

  get size(): number {
    return this.#allocated.size;
  }

  has(number: number): boolean {
    return this.#allocated.has(number);
  }

  /** Returns the next free number without allocating it, or `undefined` if there is none. */
  peek(): number | undefined {
    return this.#allocated.firstFree(this.#next, this.#last) ?? this.#allocated.firstFree(this.#first, this.#next - 1);
  }

  allocate(): number | undefined {
    const number = this.peek();
    if (number === undefined) return undefined;
    this.#allocated.add(number);
    this.#next = number === this.#last ? this.#first : number + 1;
    return number;
  }

  /** Marks a number as in use because the store records an owner for it. */
  claim(number: number): void {
    if (!this.#allocated.add(number)) this.#extraClaims.set(number, (this.#extraClaims.get(number) ?? 0) + 1);
  }

  /** Like `claim`, for the initial load. Allocation then continues after the highest restored number. */
  restore(number: number): void {
    this.claim(number);
    if (number >= this.#next && number < this.#last) this.#next = number + 1;
  }

  release(number: number): void {
    const extraClaims = this.#extraClaims.get(number) ?? 0;
    if (extraClaims === 0) this.#allocated.delete(number);
    else if (extraClaims === 1) this.#extraClaims.delete(number);
    else this.#extraClaims.set(number, extraClaims - 1);
  }
}
