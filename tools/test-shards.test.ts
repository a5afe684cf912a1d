import { expect, test } from 'vitest';
import { parseShard, testsOfShard } from './test-shards.ts';
import { defaultSuites, testsOfSuite } from './test-suites.ts';

test('three shards run each test of the full tier once', () => {
  const tests = defaultSuites({ soak: false }).flatMap(testsOfSuite);
  const shards = ['1/3', '2/3', '3/3'].map((shard) => testsOfShard(tests, parseShard(shard)));
  expect(shards.flat().sort()).toEqual(tests.toSorted());
  for (const shard of shards) expect(shard.length).toBeLessThanOrEqual(Math.ceil(tests.length / 3));
});

test.each(['0/3', '4/3', '1/0', '2', 'a/b'])('rejects the shard %s', (shard) => {
  expect(() => parseShard(shard)).toThrow('use N/COUNT');
});
