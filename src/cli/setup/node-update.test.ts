import { expect, test } from 'vitest';
import { describeDrainRisks } from './node-update.ts';

test('a drain warns about a release only if the node runs tasks of its stack', () => {
  const services = ['shop', 'blog'].map((Stack) => ({ ID: Stack, Name: `${Stack}_db`, Stack }));
  const move = { ServiceID: 'shop', Tasks: 1, Outcome: 'moves', Reason: 'another node can take it' } as const;
  expect(describeDrainRisks([move], services, ['blog'])).toEqual([]);
  expect(describeDrainRisks([{ ...move, Outcome: 'pending', Reason: 'no node' }], services, ['blog', 'shop'])).toEqual([
    'shop_db stops and cannot move: no node',
    expect.stringContaining('shop is being deployed'),
  ]);
});
