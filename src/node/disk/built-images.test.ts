import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { wallTime } from '../../base/index.ts';
import { BuiltImages, DEPLOYMENT_GRACE_MS, SWEEP_INTERVAL_MS } from './built-images.ts';

const id = `sha256:${'a'.repeat(64)}`;
const BUILT = 'shop-web:build-aaaaaaaaaaaa';

function setUp(...names: string[]) {
  const clock = new ManualClock();
  const tags = new Set(names);
  const state = { taggedAt: wallTime(clock), isNeeded: async () => false };
  const ignore = () => undefined;
  const images = new BuiltImages({
    clock,
    log: { debug: ignore, info: ignore, warn: ignore },
    isNeeded: () => state.isNeeded(),
    lookup: { describeTag: async () => ({ id, repoDigests: [], architecture: '', taggedAt: state.taggedAt }) },
    storage: {
      listImages: async () => [{ Id: id, RepoTags: [...tags] }],
      removeBuiltImage: async (name) => void tags.delete(name),
    },
  });
  onTestFinished(() => images.stop());
  async function tagsAfter(ms: number): Promise<string[]> {
    clock.advance(ms);
    await nextTurn();
    return [...tags];
  }
  return { clock, state, tagsAfter };
}

test('gives a deployment time to use its image, and never removes a name that a user chose', async () => {
  const chosen = ['shop-web:v1', 'shop-web:build-202601010000'];
  const { tagsAfter } = setUp(BUILT, ...chosen);
  expect(await tagsAfter(SWEEP_INTERVAL_MS)).toContain(BUILT);
  expect(await tagsAfter(DEPLOYMENT_GRACE_MS)).toEqual(chosen);
});

test.each([
  ['removes an image as soon as its last revision is gone', false, []],
  ['keeps an image that has been built again since its last revision', true, [BUILT]],
])('%s', async (_title, isRebuilt, expected) => {
  const { clock, state, tagsAfter } = setUp(BUILT);
  state.isNeeded = async () => true;
  await tagsAfter(SWEEP_INTERVAL_MS);
  state.isNeeded = async () => false;
  if (isRebuilt) state.taggedAt = wallTime(clock);
  expect(await tagsAfter(SWEEP_INTERVAL_MS)).toEqual(expected);
});

test('keeps an old image while it is needed or no manager responds', async () => {
  const { state, tagsAfter } = setUp(BUILT);
  state.isNeeded = async () => true;
  expect(await tagsAfter(DEPLOYMENT_GRACE_MS)).toEqual([BUILT]);
  state.isNeeded = () => Promise.reject(new Error('no leader'));
  expect(await tagsAfter(DEPLOYMENT_GRACE_MS)).toEqual([BUILT]);
});

test('keeps an image that a waiting deployment built while an older revision still needed it', async () => {
  const { clock, state, tagsAfter } = setUp(BUILT);
  state.isNeeded = async () => true;
  await tagsAfter(SWEEP_INTERVAL_MS);
  state.taggedAt = wallTime(clock);
  await tagsAfter(SWEEP_INTERVAL_MS);
  state.isNeeded = async () => false;
  expect(await tagsAfter(SWEEP_INTERVAL_MS)).toEqual([BUILT]);
  expect(await tagsAfter(DEPLOYMENT_GRACE_MS)).toEqual([]);
});

test("gives a new cluster time to use the images of the node's former one", async () => {
  const { state, tagsAfter } = setUp(BUILT);
  state.taggedAt -= 2 * DEPLOYMENT_GRACE_MS;
  expect(await tagsAfter(SWEEP_INTERVAL_MS)).toEqual([BUILT]);
  expect(await tagsAfter(DEPLOYMENT_GRACE_MS)).toEqual([]);
});
