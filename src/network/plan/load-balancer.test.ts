import { expect, test } from 'vitest';
import { balancingAlgorithms } from '../../model/index.ts';
import { backendExpressions } from './load-balancer.ts';

test('picks a backend by round robin, at random, or by source hash', () => {
  const backends = [['10.0.1.4/24', 'fd00::4/64'], ['10.0.1.3/24']];
  expect(balancingAlgorithms.map((balance) => backendExpressions({ balance, backends }, 4)[0])).toEqual([
    'numgen inc mod 2 map { 0 : 10.0.1.3, 1 : 10.0.1.4 }',
    'numgen random mod 2 map { 0 : 10.0.1.3, 1 : 10.0.1.4 }',
    'jhash ip saddr mod 2 seed 0x1 map { 0 : 10.0.1.3, 1 : 10.0.1.4 }',
  ]);
  expect(backendExpressions({ balance: 'source', backends }, 6)).toEqual([
    'jhash ip6 saddr mod 1 seed 0x1 map { 0 : fd00::4 }',
    'fd00::4',
  ]);
});
