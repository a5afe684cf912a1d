import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { freeSubnet, overlaps, type Prefix, parsePrefix } from '../../../model/index.ts';
import { OffsetSet } from '../../runtime/offset-set.ts';
import { NumberSpace } from './number-space.ts';
import { SubnetPool } from './subnet-pool.ts';

const prefix = (text: string): Prefix => {
  const parsed = parsePrefix(text);
  if (parsed === undefined) throw new Error(`${text} is not a valid prefix`);
  return parsed;
};
const createPool = (subnet: string, range?: string, ...reserved: string[]) =>
  new SubnetPool({ subnet: prefix(subnet), range: range === undefined ? undefined : prefix(range), reserved });

test('OffsetSet behaves like a plain set with a linear search', () => {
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
  test('are allocated in order, and released ones are reused last', () => {
    const space = new NumberSpace(1, 4);
    expect([space.allocate(), space.allocate(), space.allocate()]).toEqual([1, 2, 3]);
    space.release(1);
    expect([space.allocate(), space.allocate(), space.allocate()]).toEqual([4, 1, undefined]);
  });

  test('claimed twice become free after two releases', () => {
    const space = new NumberSpace(1, 1);
    space.claim(1);
    space.claim(1);
    space.release(1);
    expect(space.allocate()).toBeUndefined();
    space.release(1);
    expect(space.allocate()).toBe(1);
  });

  test('are allocated after the highest restored number', () => {
    const space = new NumberSpace(1, 9);
    space.restore(5);
    expect(space.allocate()).toBe(6);
  });
});

describe('a subnet', () => {
  test('allocates each address once, except the network, broadcast, gateway and reserved addresses', () => {
    const pool = createPool('10.0.1.0/28', undefined, '10.0.1.1', '10.0.1.7');
    const allocated = Array.from({ length: 13 }, () => pool.allocate());
    expect(allocated.slice(0, 7)).toEqual([2, 3, 4, 5, 6, 8, 9].map((host) => `10.0.1.${host}/28`));
    expect(allocated.slice(-2)).toEqual(['10.0.1.14/28', undefined]);
    expect(pool.usage).toEqual({ inUse: 16, free: 0 });
  });

  test('allocates only from its IP range', () => {
    const pool = createPool('10.53.0.0/24', '10.53.0.128/30', '10.53.0.128');
    expect([pool.allocate(), pool.allocate(), pool.allocate(), pool.allocate()]).toEqual([
      ...['10.53.0.129/24', '10.53.0.130/24', '10.53.0.131/24'],
      undefined,
    ]);
    expect(SubnetPool.defaultGateway({ subnet: prefix('10.53.0.0/24'), range: prefix('10.53.0.128/25') })).toBe(
      '10.53.0.128',
    );
  });

  test('allocates IPv6 addresses', () => {
    const pool = createPool('fd00:1::/64', undefined, 'fd00:1::1');
    expect([pool.allocate(), pool.allocate()]).toEqual(['fd00:1::2/64', 'fd00:1::3/64']);
    expect([pool.release('fd00:1::2/64'), pool.release('fd00:2::2/64'), pool.claim('fd00:1::9', false)]).toEqual([
      ...[true, false, true],
    ]);
    expect(pool.usage).toEqual({ inUse: 4, free: 2 ** 24 - 4 });
  });

  test('does not allocate a claimed address', () => {
    const pool = createPool('10.0.1.0/29', undefined, '10.0.1.1');
    expect([pool.claim('10.0.1.2/29', false), pool.claim('10.0.2.2/29', false)]).toEqual([true, false]);
    expect(pool.allocate()).toBe('10.0.1.3/29');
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
  ])('in %j excluding %j start at %s', (pools, taken, expected) => {
    const found = free(pools, taken);
    expect(found).toEqual(expected === undefined ? undefined : prefix(expected));
  });

  test('never overlap a used subnet, and are found until the pool is exhausted', () => {
    const random = new SeededRandom(5);
    for (let round = 0; round < 50; round++) {
      const taken: Prefix[] = Array.from({ length: 6 }, () =>
        prefix(`10.0.${random.below(16)}.${random.below(256)}/${22 + random.below(8)}`),
      );
      for (;;) {
        const found = freeSubnet({ pools: [prefix('10.0.0.0/20')], length: 24 }, taken);
        if (found === undefined) break;
        expect(taken.some((used) => overlaps(used, found))).toBe(false);
        taken.push(found);
      }
      for (let third = 0; third < 16; third++)
        expect(taken.some((used) => overlaps(used, prefix(`10.0.${third}.0/24`)))).toBe(true);
    }
  });
});
