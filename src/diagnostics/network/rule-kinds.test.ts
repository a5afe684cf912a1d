import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { Run } from './inspect.ts';
import { examineRuleKinds, NO_HOLDS_MS, tproxyProbe } from './rule-kinds.ts';

const refusing =
  (what: RegExp): Run =>
  async (_command, input = '') => {
    if (what.test(input)) throw new Error('Could not process rule');
    return '';
  };

test('each kind of rule that the kernel refuses is named by its option', async () => {
  expect(await examineRuleKinds(refusing(/fwd|jhash/))).toMatchObject({
    state: 'missing',
    detail: 'networks need what this kernel lacks: CONFIG_NFT_FWD_NETDEV, CONFIG_NFT_HASH',
  });
  expect(await examineRuleKinds(refusing(/table/))).toMatchObject({ state: 'missing' });
});

test('without tproxy nothing is missing', async () => {
  expect(await examineRuleKinds(refusing(/tproxy/))).toMatchObject({ state: 'note' });
});

test('where nft does not run the kernel is not blamed', async () => {
  await expect(examineRuleKinds(refusing(/^/))).rejects.toThrow('Could not process rule');
});

test('a try that failed is told once and made again after a while; one that succeeded is the last', async () => {
  const clock = new ManualClock(0);
  const warned: string[] = [];
  let tries = 0;
  const run = () => (++tries <= 2 ? Promise.reject(new Error('no more processes')) : Promise.resolve(''));
  const has = tproxyProbe({ run, clock, log: { warn: (_facts, event) => void warned.push(event) } });
  const seen: unknown[] = [];
  for (const waitMs of [0, NO_HOLDS_MS - 1, 1, NO_HOLDS_MS, 100 * NO_HOLDS_MS]) {
    clock.advance(waitMs);
    seen.push([...(await Promise.all([has(), has()])), tries]);
  }
  expect(seen).toEqual([
    [false, false, 1],
    [false, false, 1],
    [false, false, 2],
    [true, true, 3],
    [true, true, 3],
  ]);
  expect(warned).toEqual(['the kernel took no tproxy rule']);
});
