/** Bits per page. A page takes 128 bytes, so a network with few tasks uses very little memory. */
const PAGE_BITS = 1024;
const WORD_BITS = 32;
const PAGE_WORDS = PAGE_BITS / WORD_BITS;
const FULL_WORD = 0xffffffff;

interface Page {
  readonly words: Uint32Array;
  count: number;
}

/** A paged bitset of small integers. It finds the next free number quickly by skipping full pages. */
export class OffsetSet {
  readonly #pages = new Map<number, Page>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(offset: number): boolean {
    const page = this.#pages.get(Math.floor(offset / PAGE_BITS));
    const position = offset % PAGE_BITS;
    return page !== undefined && (wordOf(page, position >>> 5) & (1 << (position & 31))) !== 0;
  }

  /** Returns false if the offset was already in the set. */
  add(offset: number): boolean {
    if (this.has(offset)) return false;
    const pageIndex = Math.floor(offset / PAGE_BITS);
    let page = this.#pages.get(pageIndex);
    if (page === undefined) {
      page = { words: new Uint32Array(PAGE_WORDS), count: 0 };
      this.#pages.set(pageIndex, page);
    }
    const position = offset % PAGE_BITS;
    page.words[position >>> 5] = wordOf(page, position >>> 5) | (1 << (position & 31));
    page.count++;
    this.#size++;
    return true;
  }

  /** Returns false if the offset was not in the set. */
  delete(offset: number): boolean {
    if (!this.has(offset)) return false;
    const pageIndex = Math.floor(offset / PAGE_BITS);
    const page = this.#pages.get(pageIndex);
    if (page === undefined) return false;
    const position = offset % PAGE_BITS;
    page.words[position >>> 5] = wordOf(page, position >>> 5) & ~(1 << (position & 31));
    page.count--;
    this.#size--;
    if (page.count === 0) this.#pages.delete(pageIndex);
    return true;
  }

  /** Yields the offsets in ascending order. Changes made during iteration may or may not be seen. */
  *values(): Iterable<number> {
    for (const pageIndex of [...this.#pages.keys()].sort((a, b) => a - b))
      for (let position = 0; position < PAGE_BITS; position++) {
        const offset = pageIndex * PAGE_BITS + position;
        if (this.has(offset)) yield offset;
      }
  }

  /** Returns the first number between `from` and `to`, inclusive, that is not in the set. */
  firstFree(from: number, to: number): number | undefined {
    let position = from;
    while (position <= to) {
      const pageIndex = Math.floor(position / PAGE_BITS);
      const page = this.#pages.get(pageIndex);
      if (page === undefined) return position;
      const end = Math.min(to, (pageIndex + 1) * PAGE_BITS - 1);
      const free = page.count === PAGE_BITS ? undefined : freeInPage(page, position % PAGE_BITS, end % PAGE_BITS);
      if (free !== undefined) return pageIndex * PAGE_BITS + free;
      position = end + 1;
    }
    return undefined;
  }
}

function freeInPage(page: Page, from: number, to: number): number | undefined {
  let position = from;
  while (position <= to) {
    const word = wordOf(page, position >>> 5);
    if (word === FULL_WORD) {
      position = ((position >>> 5) + 1) * WORD_BITS;
      continue;
    }
    if ((word & (1 << (position & 31))) === 0) return position;
    position++;
  }
  return undefined;
}

/** Returns the word as an unsigned value, so that a full word equals `FULL_WORD`. */
function wordOf(page: Page, position: number): number {
  return page.words[position] ?? 0;
}
