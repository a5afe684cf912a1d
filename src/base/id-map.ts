/** The index has 2^SHARD_BITS shards. With a million keys each shard has about 16,000, and resizes in under 1 ms. */
const SHARD_BITS = 6;

/**
 * Number of characters hashed from each end of a key. IDs are random, so eight characters provide more than 32 bits.
 * Template keys start with an ID and end with a number that many keys share.
 */
const HASHED_LENGTH = 4;

/** Number of deleted entries that are always tolerated without compaction. */
const MAX_DELETED = 32;

/**
 * An entry list is stored in chunks of 2^CHUNK_BITS slots (8 KiB). A single array with millions of slots would be
 * copied on growth and scanned in full by the garbage collector.
 */
const CHUNK_BITS = 10;
const CHUNK_SLOTS = 1 << CHUNK_BITS;

/**
 * The entries of a map in insertion order. Each even slot holds a key and the next slot holds its value. Both are
 * undefined after a delete.
 */
class EntryList<K, V> {
  /** Number of slots used, including those of deleted entries. */
  length = 0;
  /** After compaction, this gives active iterators the new list and the new position of each old position. */
  moved: { readonly to: EntryList<K, V>; readonly positions: Int32Array } | undefined;
  readonly #chunks: (K | V | undefined)[][] = [];

  at(position: number): K | V | undefined {
    return this.#chunks[position >> CHUNK_BITS]?.[position & (CHUNK_SLOTS - 1)];
  }

  write(position: number, item: K | V | undefined): void {
    const chunk = this.#chunks[position >> CHUNK_BITS];
    if (chunk !== undefined) chunk[position & (CHUNK_SLOTS - 1)] = item;
  }

  /** A key and its value are always in the same chunk. */
  push(key: K, value: V): void {
    const chunk = this.#chunks[this.length >> CHUNK_BITS];
    if (chunk === undefined) this.#chunks.push([key, value]);
    else chunk.push(key, value);
    this.length += 2;
  }
}

/** An iterator over an entry list that keeps its position across compactions. */
class Cursor<K, V> {
  #list: EntryList<K, V>;
  #at = -2;

  constructor(list: EntryList<K, V>) {
    this.#list = list;
  }

  /** Advances to the next live entry. Returns false at the end. */
  next(): boolean {
    do {
      this.#at += 2;
      for (; this.#list.moved !== undefined; this.#list = this.#list.moved.to)
        this.#at = this.#list.moved.positions[this.#at] ?? 0;
    } while (this.#at < this.#list.length && this.#list.at(this.#at) === undefined);
    return this.#at < this.#list.length;
  }

  get key(): K {
    // The cursor is always at an even slot, which holds a key.
    return this.#list.at(this.#at) as K;
  }

  get value(): V {
    return this.#list.at(this.#at + 1) as V;
  }
}

/**
 * A map for up to about a million ID keys that behaves like `Map`, including iteration order. It avoids two costs of
 * `Map` at that size.
 *
 * A `Map` lookup reads other key strings along its way, and each is a cache miss. This map compares hashes first and
 * stores entries in insertion order, so lookups in that order cost one cache miss per key instead of three or four (see
 * the `scheduler` benchmark).
 *
 * A full `Map` also rehashes in one step, which takes 30 to 45 ms for half a million keys. That is longer than a
 * manager may block its event loop.
 */
export class IdMap<K extends string, V> {
  readonly #shards: (Shard | undefined)[] = new Array(1 << SHARD_BITS).fill(undefined);
  #list = new EntryList<K, V>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(key: K): V | undefined {
    const hash = hashOf(key);
    const index = this.#shards[hash >>> (32 - SHARD_BITS)]?.index;
    if (index === undefined) return undefined;
    const at = this.#find(index, key, hash);
    // The value is in the slot after its key.
    return index[at] === FREE ? undefined : (this.#list.at((index[at + 1] ?? 0) + 1) as V);
  }

  has(key: K): boolean {
    const hash = hashOf(key);
    const index = this.#shards[hash >>> (32 - SHARD_BITS)]?.index;
    return index !== undefined && index[this.#find(index, key, hash)] !== FREE;
  }

  set(key: K, value: V): void {
    const hash = hashOf(key);
    const shardIndex = hash >>> (32 - SHARD_BITS);
    let shard = this.#shards[shardIndex];
    if (shard === undefined) {
      shard = new Shard(MIN_LOAD_FACTOR + ((MAX_LOAD_FACTOR - MIN_LOAD_FACTOR) * shardIndex) / this.#shards.length);
      this.#shards[shardIndex] = shard;
    }
    const at = this.#find(shard.index, key, hash);
    if (shard.index[at] !== FREE) {
      this.#list.write((shard.index[at + 1] ?? 0) + 1, value);
      return;
    }
    shard.insert(at, hash, this.#list.length);
    this.#list.push(key, value);
    this.#size++;
  }

  delete(key: K): void {
    const hash = hashOf(key);
    const shard = this.#shards[hash >>> (32 - SHARD_BITS)];
    if (shard === undefined) return;
    const at = this.#find(shard.index, key, hash);
    if (shard.index[at] === FREE) return;
    const position = shard.index[at + 1] ?? 0;
    this.#list.write(position, undefined);
    this.#list.write(position + 1, undefined);
    shard.free(at);
    this.#size--;
    const empty = this.#list.length / 2 - this.#size;
    if (empty > MAX_DELETED && empty > this.#size) this.#compact();
  }

  clear(): void {
    this.#shards.fill(undefined);
    const empty = new EntryList<K, V>();
    this.#list.moved = { to: empty, positions: new Int32Array(this.#list.length + 2) };
    this.#list = empty;
    this.#size = 0;
  }

  /** As with `Map`, iteration sees changes that are made while it runs. */
  *entries(): Iterable<[K, V]> {
    const cursor = new Cursor(this.#list);
    while (cursor.next()) yield [cursor.key, cursor.value];
  }

  *values(): Iterable<V> {
    const cursor = new Cursor(this.#list);
    while (cursor.next()) yield cursor.value;
  }

  /** Returns a copy of all current values. */
  toArray(): V[] {
    const list = this.#list;
    // Preallocate, because growing the array costs more than copying the values.
    const values = new Array<V>(this.#size);
    let count = 0;
    for (let at = 0; at < list.length; at += 2) if (list.at(at) !== undefined) values[count++] = list.at(at + 1) as V;
    return values;
  }

  /** Returns the key's bucket in the shard index, or the free bucket where it would go. One is always free. */
  #find(index: Int32Array, key: K, hash: number): number {
    const list = this.#list;
    const last = index.length - 2;
    let at = (hash << 1) & last;
    for (;;) {
      const other = index[at];
      if (other === FREE || (other === hash && list.at(index[at + 1] ?? 0) === key)) return at;
      at = (at + 2) & last;
    }
  }

  /** Removes the gaps left by deleted entries. This takes 50 ms for half a million entries. */
  #compact(): void {
    const list = this.#list;
    const positions = new Int32Array(list.length + 2);
    const to = new EntryList<K, V>();
    for (let at = 0; at < list.length; at += 2) {
      positions[at] = to.length;
      if (list.at(at) !== undefined) to.push(list.at(at) as K, list.at(at + 1) as V);
    }
    positions[list.length] = to.length;
    for (const shard of this.#shards) shard?.remap(positions);
    list.moved = { to, positions };
    this.#list = to;
  }
}

/** Never returns 0, which marks a free bucket. */
function hashOf(key: string): number {
  const { length } = key;
  let hash = length;
  for (let at = 0; at < HASHED_LENGTH && at < length; at++) hash = Math.imul(hash, 37) + key.charCodeAt(at);
  for (let at = Math.max(HASHED_LENGTH, length - HASHED_LENGTH); at < length; at++)
    hash = Math.imul(hash, 37) + key.charCodeAt(at);
  return Math.imul(hash ^ (hash >>> 15), 0x9e3779b1) || 1;
}

const FREE = 0;
const MIN_BUCKETS = 8;

/** Each shard grows at a different load factor in this range, so that they do not all resize at the same time. */
const MIN_LOAD_FACTOR = 0.5;
const MAX_LOAD_FACTOR = 0.75;

/** One shard of the index: a hash table with open addressing and linear probing. */
class Shard {
  /** Pairs of a hash and the key's position in the entry list, adjacent so that one memory access fetches both. */
  index = new Int32Array(2 * MIN_BUCKETS);
  readonly #loadFactor: number;
  #size = 0;

  constructor(loadFactor: number) {
    this.#loadFactor = loadFactor;
  }

  insert(at: number, hash: number, position: number): void {
    this.index[at] = hash;
    this.index[at + 1] = position;
    this.#size++;
    if (2 * this.#size > this.index.length * this.#loadFactor) this.#resize(2 * this.index.length);
  }

  /** Removes a bucket with backward-shift deletion, because a probe stops at the first free bucket. */
  free(at: number): void {
    const { index } = this;
    const last = index.length - 2;
    let free = at;
    for (let from = (free + 2) & last; index[from] !== FREE; from = (from + 2) & last) {
      const home = ((index[from] ?? FREE) << 1) & last;
      if (((from - home) & last) < ((from - free) & last)) continue;
      index[free] = index[from] ?? FREE;
      index[free + 1] = index[from + 1] ?? 0;
      free = from;
    }
    index[free] = FREE;
    this.#size--;
    if (this.#size * 16 < index.length && index.length > 2 * MIN_BUCKETS) this.#resize(index.length / 2);
  }

  remap(positions: Int32Array): void {
    const { index } = this;
    for (let at = 0; at < index.length; at += 2)
      if (index[at] !== FREE) index[at + 1] = positions[index[at + 1] ?? 0] ?? 0;
  }

  #resize(length: number): void {
    const before = this.index;
    const index = new Int32Array(length);
    for (let from = 0; from < before.length; from += 2) {
      const hash = before[from] ?? FREE;
      if (hash === FREE) continue;
      let at = (hash << 1) & (length - 2);
      while (index[at] !== FREE) at = (at + 2) & (length - 2);
      index[at] = hash;
      index[at + 1] = before[from + 1] ?? 0;
    }
    this.index = index;
  }
}
