import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { Run } from './inspect.ts';
import { checkNftFeatures, NEGATIVE_CACHE_MS, tproxyProbe } from './nft-features.ts';

const rejecting =
  (pattern: RegExp): Run =>
  async (_command, input = '') => {
    if (pattern.test(input)) throw new Error('Could not process rule');
    return '';
  };

test('names the kernel option of each unsupported kind of rule', async () => {
  expect(await checkNftFeatures(rejecting(/fwd|jhash/))).toMatchObject({
    state: 'missing',
    detail: 'the kernel lacks options that networks require: CONFIG_NFT_FWD_NETDEV, CONFIG_NFT_HASH',
  });
  expect(await checkNftFeatures(rejecting(/table/))).toMatchObject({ state: 'missing' });
});

test('reports missing tproxy support only as a note', async () => {
  expect(await checkNftFeatures(rejecting(/tproxy/))).toMatchObject({ state: 'note' });
});

test('rejects instead of blaming the kernel if nft cannot run', async () => {
  await expect(checkNftFeatures(rejecting(/^/))).rejects.toThrow('Could not process rule');
});

test('logs a failed tproxy probe once, retries it later, and caches a success', async () => {
  const clock = new ManualClock(0);
  const warned: string[] = [];
  let tries = 0;
  const run = () => (++tries <= 2 ? Promise.reject(new Error('no more processes')) : Promise.resolve(''));
  const probe = tproxyProbe({ run, clock, log: { warn: (_fields, event) => void warned.push(event) } });
  const seen: unknown[] = [];
  for (const waitMs of [0, NEGATIVE_CACHE_MS - 1, 1, NEGATIVE_CACHE_MS, 100 * NEGATIVE_CACHE_MS]) {
    clock.advance(waitMs);
    seen.push([...(await Promise.all([probe(), probe()])), tries]);
  }
  expect(seen).toEqual([
    [false, false, 1],
    [false, false, 1],
    [false, false, 2],
    [true, true, 3],
    [true, true, 3],
  ]);
  expect(warned).toEqual(['the kernel rejected a tproxy rule']);
});
