import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { MEASURE_AFTER_BYTES, MEASURE_INTERVAL_MS, POLL_MS, PreviewDisk, selectEvictions } from './preview-disk.ts';

const GIB = 1024 ** 3;
const BUDGET_BYTES = 10 * GIB;
const { signal } = new AbortController();

/** The keys are `STACK/PREVIEW`, and the sizes are in GiB. */
type Sizes = Record<string, number | undefined>;
const stackOf = (key: string) => key.replace('/', '--preview-');
const keyOf = (stack: string) => stack.replace('--preview-', '/');
const bytesOf = (size: number | undefined) => (size === undefined ? undefined : size * GIB);

test.each<[string, Sizes, number, string[]]>([
  ['nothing within the budget', { 'shop/a': 6, 'shop/b': 4, 'blog/a': 9 }, 100, []],
  [
    'the largest preview of the stack that is over its budget',
    { 'shop/a': 5, 'shop/b': 6, 'blog/a': 9 },
    100,
    ['shop/b'],
  ],
  ['until the rest fits', { 'shop/a': 7, 'shop/b': 8, 'shop/c': 6 }, 100, ['shop/b', 'shop/a']],
  ['the largest of all if they take more than is free', { 'shop/a': 2, 'blog/a': 3 }, 4, ['blog/a']],
  ['no more if the first eviction frees enough', { 'shop/a': 11, 'blog/a': 9 }, 0, ['shop/a']],
  ['nothing for an unknown size', { 'shop/a': undefined }, 1, []],
])('evicts %s', (_title, sizes, freeGib, expected) => {
  const previews = Object.entries(sizes).map(([key, size]) => ({
    stack: stackOf(key),
    sizeBytes: bytesOf(size),
    budgetBytes: BUDGET_BYTES,
  }));
  expect(selectEvictions(previews, freeGib * GIB).map(({ stack }) => keyOf(stack))).toEqual(expected);
});

/** The stack `old/a` only has the name of a preview. */
function startNode(sizes: Sizes) {
  const clock = new ManualClock();
  const state = { freeBytes: 100 * GIB, hasManager: true, removed: [] as string[] };
  const requireManager = () => {
    if (!state.hasManager) throw new Error('no manager responds');
  };
  const stored = (key: string) => ({
    stack: stackOf(key),
    measure: async () => bytesOf(sizes[key]),
    delete: async () => void delete sizes[key],
  });
  const disk = new PreviewDisk({
    clock,
    log: { warn: () => undefined },
    freeBytes: async () => state.freeBytes,
    files: { list: async () => Object.keys(sizes).map(stored) },
    calls: {
      async budgetsOf(stacks) {
        requireManager();
        return stacks
          .filter((stack) => keyOf(stack) !== 'old/a')
          .map((stack) => ({ stack, budgetBytes: BUDGET_BYTES }));
      },
      async evict(stack) {
        requireManager();
        state.removed.push(keyOf(stack));
      },
    },
  });
  onTestFinished(() => disk.stop());
  async function advance(ms: number): Promise<void> {
    clock.advance(ms);
    await nextTurn();
  }
  return { disk, state, advance };
}

test('measures after an interval, or as soon as the free space shrinks', async () => {
  const sizes = { 'shop/a': 1, 'shop/b': 1 };
  const { state, advance } = startNode(sizes);
  await advance(POLL_MS);
  sizes['shop/a'] = 11;
  await advance(POLL_MS);
  expect(state.removed).toEqual([]);
  state.freeBytes -= MEASURE_AFTER_BYTES;
  await advance(POLL_MS);
  expect(state.removed).toEqual(['shop/a']);
  sizes['shop/b'] = 11;
  await advance(MEASURE_INTERVAL_MS);
  expect(state.removed).toEqual(['shop/a', 'shop/b']);
  expect(sizes).toEqual({});
});

test('deletes only what a manager has confirmed to be a preview, also while no manager responds', async () => {
  const sizes: Sizes = { 'old/a': 20, 'shop/a': 1 };
  const { state, advance } = startNode(sizes);
  await advance(POLL_MS);
  state.hasManager = false;
  Object.assign(sizes, { 'shop/a': 20, 'blog/new': 20 });
  await advance(MEASURE_INTERVAL_MS);
  expect(Object.keys(sizes)).toEqual(['old/a', 'blog/new']);
});

test('a shortage costs the preview that cannot be measured first, and no more previews than necessary', async () => {
  const { disk, state } = startNode({ 'old/a': undefined, 'shop/large': 2, 'shop/slow': undefined });
  await disk.reclaim(async () => state.removed.length === 0, signal);
  expect(state.removed).toEqual(['shop/slow']);
});
