import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { lastItems, mergeSorted } from './sorted-batches.ts';

async function* inBatches<T>(items: readonly T[], size: number): AsyncGenerator<T[]> {
  yield [];
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size);
}

test('merges any sorted sources completely, and keeps the order within each', async () => {
  const keys = fc.array(fc.constantFrom(...'abcdef')).map((letters) => letters.toSorted());
  const property = fc.property(fc.array(keys), fc.integer({ min: 1, max: 4 }), async (lists, size) => {
    const items = lists.map((list, source) => list.map((key, position) => ({ key, source, position })));
    const sources = items.map((list) => ({ firstKey: list[0]?.key ?? '', batches: inBatches(list, size) }));
    const merged: (typeof items)[number] = [];
    for await (const batch of mergeSorted(sources, ({ key }) => key)) merged.push(...batch);
    expect(merged.map(({ key }) => key)).toEqual(lists.flat().sort());
    for (const [index, list] of items.entries()) expect(merged.filter(({ source }) => source === index)).toEqual(list);
  });
  await fc.assert(property, { seed: 1 });
});

test('opens a source only when the merge has reached it, and closes it when the reader stops', async () => {
  const events: string[] = [];
  async function* source(...keys: string[]) {
    events.push(`open ${keys[0]}`);
    try {
      yield keys;
    } finally {
      events.push(`close ${keys[0]}`);
    }
  }
  const sources = [['e'], ['c', 'd'], ['a', 'b']].map((keys) => ({
    firstKey: keys[0] ?? '',
    batches: source(...keys),
  }));
  for await (const batch of mergeSorted(sources, String)) if (batch.includes('c')) break;
  expect(events).toEqual(['open a', 'close a', 'open c', 'close c']);
});

test.each([
  [2, 100, ['ccc', 'dd'], false],
  [9, 100, ['a', 'bb', 'ccc', 'dd'], false],
  [3, 5, ['ccc', 'dd'], true],
])('returns the last %i items within a size of %i', async (count, maxSize, items, isCut) => {
  const batches = inBatches(['a', 'bb', 'ccc', 'dd'], 3);
  expect(await lastItems(batches, { count, maxSize, sizeOf: (item) => item.length })).toEqual({ items, isCut });
});
