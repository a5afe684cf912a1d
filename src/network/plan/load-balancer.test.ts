import { expect, test } from 'vitest';
import { balances } from '../../model/index.ts';
import { targetText } from './load-balancer.ts';

test('a connection goes to the next task, to any, or to that of its client', () => {
  const backends = [['10.0.1.4/24', 'fd00::4/64'], ['10.0.1.3/24']];
  expect(balances.map((balance) => targetText({ balance, backends }, 4))).toEqual([
    'numgen inc mod 2 map { 0 : 10.0.1.3, 1 : 10.0.1.4 }',
    'numgen random mod 2 map { 0 : 10.0.1.3, 1 : 10.0.1.4 }',
    'jhash ip saddr mod 2 seed 0x1 map { 0 : 10.0.1.3, 1 : 10.0.1.4 }',
  ]);
  expect(targetText({ balance: 'source', backends }, 6)).toBe('jhash ip6 saddr mod 1 seed 0x1 map { 0 : fd00::4 }');
});
