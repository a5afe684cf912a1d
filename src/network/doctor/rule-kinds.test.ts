import { expect, test } from 'vitest';
import type { Run } from './look.ts';
import { examineRuleKinds } from './rule-kinds.ts';

const refusing =
  (what: RegExp): Run =>
  async (_command, input = '') => {
    if (what.test(input)) throw new Error('Could not process rule');
    return '';
  };

test('each kind of rule that the kernel refuses is named by its option', async () => {
  expect(await examineRuleKinds(refusing(/tproxy|jhash/))).toMatchObject({
    state: 'missing',
    detail: 'networks need what this kernel lacks: CONFIG_NFT_HASH, CONFIG_NFT_TPROXY',
  });
});

test('where nft can do nothing at all the kernel is not blamed', async () => {
  await expect(examineRuleKinds(refusing(/table/))).rejects.toThrow('Could not process rule');
});
