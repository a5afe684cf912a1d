import { expect, test } from 'vitest';
import { cluster, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import { poolProblems } from './volume-pools.ts';

test('a broken pool is a problem, and only those who see all stacks learn its cause', () => {
  const store = cluster();
  const node = { ...nodeObject({}, 1), Description: { Hostname: 'host1', Internal: { PoolProblem: 'volume a_data' } } };
  write(store, [put('node', node), put('node', nodeObject({}, 2))]);
  const Key = `volume-pool/${node.ID}`;
  expect(poolProblems(store, true)).toEqual([{ Key, Message: 'the volume pool of host1: volume a_data' }]);
  expect(poolProblems(store, false)).toEqual([{ Key, Message: expect.not.stringContaining('a_data') }]);
});
