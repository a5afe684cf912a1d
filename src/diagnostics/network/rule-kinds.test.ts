import { expect, test } from 'vitest';
import type { Run } from './inspect.ts';
import { examineRuleKinds } from './rule-kinds.ts';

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
