import { assert } from '../../base/index.ts';

/** Maximum number of IDs per chunk. An insert moves about half of them (2 KiB), faster than the binary search. */
const MAX_CHUNK_SIZE = 512;

/**
 * A sorted set of IDs for prefix lookups, stored as a list of sorted chunks.
 *
 * Search, insertion and removal take O(log n) comparisons. A full chunk is split in two, so an insert moves at most one
 * chunk's entries. About one insert in 256 also shifts the chunk list, which has 4,000 entries for a million IDs.
 */
export class SortedIds {
  readonly #chunks: string[][] = [];

  add(id: string): void {
    const chunkIndex = this.#findChunkIndex(id);
    const chunk = this.#chunks[chunkIndex];
    if (chunk === undefined) {
      this.#chunks.push([id]);
      return;
    }
    chunk.splice(lowerBound(chunk, id), 0, id);
    if (chunk.length > MAX_CHUNK_SIZE) this.#chunks.splice(chunkIndex + 1, 0, chunk.splice(MAX_CHUNK_SIZE >> 1));
  }

  remove(id: string): void {
    const chunkIndex = this.#findChunkIndex(id);
    const chunk = this.#chunks[chunkIndex];
    const position = chunk === undefined ? -1 : lowerBound(chunk, id);
    assert(chunk?.[position] === id, 'the ID to remove must be in the index', { id });
    chunk.splice(position, 1);
    if (chunk.length === 0) this.#chunks.splice(chunkIndex, 1);
  }

  /** Returns the IDs that start with `prefix`, in sorted order. */
  withPrefix(prefix: string): string[] {
    const found: string[] = [];
    let chunkIndex = this.#findChunkIndex(prefix);
    let position = lowerBound(this.#chunks[chunkIndex] ?? [], prefix);
    for (let chunk = this.#chunks[chunkIndex]; chunk !== undefined; chunk = this.#chunks[++chunkIndex], position = 0) {
      for (; position < chunk.length; position++) {
        const id = chunk[position];
        if (id === undefined || !id.startsWith(prefix)) return found;
        found.push(id);
      }
    }
    return found;
  }

  /** Returns the index of the last chunk whose first ID is at most `id`, or 0 if there is none. */
  #findChunkIndex(id: string): number {
    let low = 0;
    let high = this.#chunks.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      const first = this.#chunks[middle]?.[0];
      if (first !== undefined && first <= id) low = middle + 1;
      else high = middle;
    }
    return Math.max(0, low - 1);
  }
}

/** Returns the first position in a sorted array whose ID is greater than or equal to `id`. */
function lowerBound(ids: readonly string[], id: string): number {
  let low = 0;
  let high = ids.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    const other = ids[middle];
    if (other !== undefined && other < id) low = middle + 1;
    else high = middle;
  }
  return low;
}
