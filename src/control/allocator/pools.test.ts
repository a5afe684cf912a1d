import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { overlaps, type Prefix, parsePrefix } from '../../model/index.ts';
import { OffsetSet } from '../runtime/offset-set.ts';
import { NumberSpace } from './number-space.ts';
import { freeSubnet } from './subnet-choice.ts';
import { SubnetPool } from './subnet-pool.ts';

const prefix = (text: string): Prefix => {
  const parsed = parsePrefix(text);
  if (parsed === undefined) throw new Error(`${text} is a prefix`);
  return parsed;
};
const poolOf = (subnet: string, range?: string, ...reserved: string[]) =>
  new SubnetPool({ subnet: prefix(subnet), range: range === undefined ? undefined : prefix(range), reserved });

test('a set of offsets is as one that looks at each', () => {
  const random = new SeededRandom(3);
  const set = new OffsetSet();
  const plain = new Set<number>();
  for (let round = 0; round < 20_000; round++) {
    const offset = random.below(3_000);
    if (random.below(3) > 0) expect(set.add(offset)).toBe(!plain.has(offset) && plain.add(offset) === plain);
    else expect(set.delete(offset)).toBe(plain.delete(offset));
    if (round % 50 > 0) continue;
    const from = random.below(3_000);
    const to = from + random.below(200);
    let first: number | undefined;
    for (let at = from; at <= to && first === undefined; at++) if (!plain.has(at)) first = at;
    expect(set.firstFree(from, to)).toBe(first);
    expect(set.size).toBe(plain.size);
  }
});

describe('numbers', () => {
  test('are given one after the other, those given back last', () => {
    const space = new NumberSpace(1, 4);
    expect([space.take(), space.take(), space.take()]).toEqual([1, 2, 3]);
    space.release(1);
    expect([space.take(), space.take(), space.take()]).toEqual([4, 1, undefined]);
  });

  test('with two owners are free when both gave them back', () => {
    const space = new NumberSpace(1, 1);
    space.claim(1);
    space.claim(1);
    space.release(1);
    expect(space.take()).toBeUndefined();
    space.release(1);
    expect(space.take()).toBe(1);
  });

  test('go on after those that were found', () => {
    const space = new NumberSpace(1, 9);
    space.restore(5);
    expect(space.take()).toBe(6);
  });
});

describe('a subnet', () => {
  test('gives all addresses but its own, the broadcast, the gateway and those that are kept, each once', () => {
    const pool = poolOf('10.0.1.0/28', undefined, '10.0.1.1', '10.0.1.7');
    const given = Array.from({ length: 13 }, () => pool.take());
    expect(given.slice(0, 7)).toEqual([2, 3, 4, 5, 6, 8, 9].map((host) => `10.0.1.${host}/28`));
    expect(given.slice(-2)).toEqual(['10.0.1.14/28', undefined]);
    expect(pool.usage).toEqual({ inUse: 16, free: 0 });
  });

  test('gives from its range alone', () => {
    const pool = poolOf('10.53.0.0/24', '10.53.0.128/30', '10.53.0.128');
    expect([pool.take(), pool.take(), pool.take(), pool.take()]).toEqual([
      ...['10.53.0.129/24', '10.53.0.130/24', '10.53.0.131/24'],
      undefined,
    ]);
    expect(SubnetPool.gatewayOf({ subnet: prefix('10.53.0.0/24'), range: prefix('10.53.0.128/25') })).toBe(
      '10.53.0.128',
    );
  });

  test('of IPv6 gives addresses too', () => {
    const pool = poolOf('fd00:1::/64', undefined, 'fd00:1::1');
    expect([pool.take(), pool.take()]).toEqual(['fd00:1::2/64', 'fd00:1::3/64']);
    expect([pool.release('fd00:1::2/64'), pool.release('fd00:2::2/64'), pool.claim('fd00:1::9', false)]).toEqual([
      ...[true, false, true],
    ]);
    expect(pool.usage).toEqual({ inUse: 4, free: 2 ** 24 - 4 });
  });

  test('what is claimed is not given', () => {
    const pool = poolOf('10.0.1.0/29', undefined, '10.0.1.1');
    expect([pool.claim('10.0.1.2/29', false), pool.claim('10.0.2.2/29', false)]).toEqual([true, false]);
    expect(pool.take()).toBe('10.0.1.3/29');
  });
});

describe('free subnets', () => {
  const free = (pools: readonly string[], taken: readonly string[], length = 24) =>
    freeSubnet({ pools: pools.map(prefix), length }, taken.map(prefix));

  test.each([
    [['10.0.0.0/8'], [], '10.0.0.0/24'],
    [['10.0.0.0/8'], ['10.0.0.0/24', '10.0.2.0/24'], '10.0.1.0/24'],
    [['10.0.0.0/8'], ['10.0.0.0/15', '10.2.0.128/25'], '10.2.1.0/24'],
    [['10.0.0.0/8'], ['0.0.0.0/1'], undefined],
    [['10.0.0.0/24', '10.9.0.0/23'], ['10.0.0.7/32', '10.9.0.0/24'], '10.9.1.0/24'],
    [['10.0.0.0/8'], ['fd00::/8'], '10.0.0.0/24'],
  ])('of %j without %j: %s', (pools, taken, expected) => {
    const found = free(pools, taken);
    expect(found).toEqual(expected === undefined ? undefined : prefix(expected));
  });

  test('overlap nothing that is taken, and are found while there are any', () => {
    const random = new SeededRandom(5);
    for (let round = 0; round < 50; round++) {
      const taken: Prefix[] = Array.from({ length: 6 }, () =>
        prefix(`10.0.${random.below(16)}.${random.below(256)}/${22 + random.below(8)}`),
      );
      for (;;) {
        const found = freeSubnet({ pools: [prefix('10.0.0.0/20')], length: 24 }, taken);
        if (found === undefined) break;
        expect(taken.some((one) => overlaps(one, found))).toBe(false);
        taken.push(found);
      }
      for (let third = 0; third < 16; third++)
        expect(taken.some((one) => overlaps(one, prefix(`10.0.${third}.0/24`)))).toBe(true);
    }
  });
});
