/** Bits of a page: 128 bytes, so that a network with a few tasks costs next to nothing. */
const PAGE_BITS = 1024;
const WORD_BITS = 32;
const PAGE_WORDS = PAGE_BITS / WORD_BITS;
const ALL = 0xffffffff;

interface Page {
  readonly words: Uint32Array;
  count: number;
}

/** A set of small numbers, from which the next free one is found without a look at each: pages that are full are passed over. */
export class OffsetSet {
  readonly #pages = new Map<number, Page>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(offset: number): boolean {
    const page = this.#pages.get(Math.floor(offset / PAGE_BITS));
    const at = offset % PAGE_BITS;
    return page !== undefined && (wordOf(page, at >>> 5) & (1 << (at & 31))) !== 0;
  }

  /** False when it was there already. */
  add(offset: number): boolean {
    if (this.has(offset)) return false;
    const number = Math.floor(offset / PAGE_BITS);
    let page = this.#pages.get(number);
    if (page === undefined) {
      page = { words: new Uint32Array(PAGE_WORDS), count: 0 };
      this.#pages.set(number, page);
    }
    const at = offset % PAGE_BITS;
    page.words[at >>> 5] = wordOf(page, at >>> 5) | (1 << (at & 31));
    page.count++;
    this.#size++;
    return true;
  }

  /** False when it was not there. */
  delete(offset: number): boolean {
    if (!this.has(offset)) return false;
    const number = Math.floor(offset / PAGE_BITS);
    const page = this.#pages.get(number);
    if (page === undefined) return false;
    const at = offset % PAGE_BITS;
    page.words[at >>> 5] = wordOf(page, at >>> 5) & ~(1 << (at & 31));
    page.count--;
    this.#size--;
    if (page.count === 0) this.#pages.delete(number);
    return true;
  }

  /** All of them, lowest first. What is added or deleted meanwhile may be missed, or not. */
  *values(): Iterable<number> {
    for (const number of [...this.#pages.keys()].sort((a, b) => a - b))
      for (let at = 0; at < PAGE_BITS; at++) {
        const offset = number * PAGE_BITS + at;
        if (this.has(offset)) yield offset;
      }
  }

  /** The first number from `from` to `to`, both included, that is not in the set. */
  firstFree(from: number, to: number): number | undefined {
    let at = from;
    while (at <= to) {
      const number = Math.floor(at / PAGE_BITS);
      const page = this.#pages.get(number);
      if (page === undefined) return at;
      const end = Math.min(to, (number + 1) * PAGE_BITS - 1);
      const free = page.count === PAGE_BITS ? undefined : freeInPage(page, at % PAGE_BITS, end % PAGE_BITS);
      if (free !== undefined) return number * PAGE_BITS + free;
      at = end + 1;
    }
    return undefined;
  }
}

function freeInPage(page: Page, from: number, to: number): number | undefined {
  let at = from;
  while (at <= to) {
    const word = wordOf(page, at >>> 5);
    if (word === ALL) {
      at = ((at >>> 5) + 1) * WORD_BITS;
      continue;
    }
    if ((word & (1 << (at & 31))) === 0) return at;
    at++;
  }
  return undefined;
}

/** Unsigned, so that a full word is `ALL`. */
function wordOf(page: Page, at: number): number {
  return page.words[at] ?? 0;
}
