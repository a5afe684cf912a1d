/** A stream of items in ascending order of their keys. */
export interface SortedSource<T> {
  /** No item has a smaller key. The source is not read until the merge has reached this key. */
  readonly firstKey: string;
  readonly batches: AsyncIterable<readonly T[]>;
}

interface Cursor<T> {
  readonly batches: AsyncIterator<readonly T[]>;
  /** The items of the current batch that have not been emitted, in reverse order. */
  rest: T[];
  /** The key of the next item. */
  key: string;
}

/**
 * Merges sorted sources, and keeps the order within each of them. It buffers one batch for each open source, and it opens
 * a source as late as possible, so thousands of consecutive sources need no more memory than one.
 */
export async function* mergeSorted<T>(
  sources: readonly SortedSource<T>[],
  keyOf: (item: T) => string,
): AsyncGenerator<readonly T[]> {
  // In both lists, the entry with the smallest key is last.
  const unopened = sources.toSorted((one, other) => (one.firstKey < other.firstKey ? 1 : -1));
  const ready: Cursor<T>[] = [];
  const open = new Set<AsyncIterator<readonly T[]>>();
  const insert = (cursor: Cursor<T>, next: T) => {
    cursor.key = keyOf(next);
    ready.splice(ready.findLastIndex(({ key }) => key >= cursor.key) + 1, 0, cursor);
  };
  const readBatch = async (batches: AsyncIterator<readonly T[]>) => {
    open.add(batches);
    for (let next = await batches.next(); next.done !== true; next = await batches.next()) {
      const [first] = next.value;
      if (first !== undefined) return insert({ batches, rest: next.value.toReversed(), key: '' }, first);
    }
    open.delete(batches);
  };
  /** Returns the cursor with the smallest item, unless a source that is not open yet may have a smaller one. */
  const takeSmallest = () => {
    const [cursor, source] = [ready.at(-1), unopened.at(-1)];
    return cursor !== undefined && (source === undefined || cursor.key < source.firstKey) ? ready.pop() : undefined;
  };
  try {
    for (;;) {
      const items: T[] = [];
      let cursor = takeSmallest();
      for (; cursor !== undefined; cursor = takeSmallest()) {
        items.push(cursor.rest.pop() as T); // A cursor in `ready` has an item.
        const next = cursor.rest.at(-1);
        if (next === undefined) break;
        insert(cursor, next);
      }
      if (items.length > 0) yield items;
      const toRead = cursor?.batches ?? unopened.pop()?.batches[Symbol.asyncIterator]();
      if (toRead === undefined) return;
      await readBatch(toRead);
    }
  } finally {
    await Promise.allSettled(Array.from(open, (batches) => batches.return?.()));
  }
}

/**
 * Reads a stream to its end, and returns its last `count` items. If their total size would exceed `maxSize`, it returns
 * fewer and sets `isCut`.
 */
export async function lastItems<T>(
  batches: AsyncIterable<readonly T[]>,
  limits: { readonly count: number; readonly maxSize: number; readonly sizeOf: (item: T) => number },
): Promise<{ readonly items: readonly T[]; readonly isCut: boolean }> {
  const { count, maxSize, sizeOf } = limits;
  let items: T[] = [];
  let size = 0;
  let total = 0;
  for await (const batch of batches) {
    total += batch.length;
    for (const item of batch) size += sizeOf(item);
    items = items.concat(batch);
    let dropped = 0;
    for (const item of items) {
      if (items.length - dropped <= count && size <= maxSize) break;
      size -= sizeOf(item);
      dropped++;
    }
    items.splice(0, dropped);
  }
  return { items, isCut: items.length < Math.min(count, total) };
}
