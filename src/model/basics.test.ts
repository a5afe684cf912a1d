import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import {
  checkDnsName,
  checkSecretName,
  compareTimestamps,
  formatDuration,
  isId,
  type NodeId,
  newId,
  parseDuration,
  parseInstant,
  parseTimestamp,
  randomName,
  type TaskId,
  taskDisplayName,
  timestamp,
  timestampFromNanos,
  zeroTimestamp,
} from './index.ts';

describe('ids', () => {
  test('are unique strings of 25 base-36 characters', () => {
    const random = new SeededRandom(1);
    const ids = Array.from({ length: 500 }, () => newId(random));
    expect(ids.every(isId)).toBe(true);
    expect(new Set(ids).size).toBe(500);
  });

  test('keep their length for extreme random values', () => {
    const filled = (byte: number) => ({ below: () => 0, bytes: (length: number) => new Uint8Array(length).fill(byte) });
    expect(newId(filled(0))).toHaveLength(25);
    expect(newId(filled(255))).toHaveLength(25);
  });

  test.each(['', 'a', 'A'.repeat(25), 'a'.repeat(24), 'a'.repeat(26)])('%j is not an ID', (text) => {
    expect(isId(text)).toBe(false);
  });
});

describe('names', () => {
  test.each(['a', 'a-b', 'a--b', 'a__b', '1a', 'A1', 'x'.repeat(63)])('%s is a valid service name', (name) => {
    expect(() => checkDnsName(name)).not.toThrow();
  });

  test.each([
    ['', 'meta: name must be provided'],
    ['-a', 'name must be valid as a DNS name component'],
    ['a.b', 'name must be valid as a DNS name component'],
    ['a\n', 'name must be valid as a DNS name component'],
    ['x'.repeat(64), 'name must be 63 characters or fewer'],
  ])('%j is rejected', (name, text) => {
    expect(() => checkDnsName(name)).toThrow(`rpc error: code = InvalidArgument desc = ${text}`);
  });

  test('secret names may contain dots and have up to 64 characters', () => {
    expect(() => checkSecretName('a.b-c_d')).not.toThrow();
    expect(() => checkSecretName('y'.repeat(64))).not.toThrow();
    for (const name of ['.a', 'a$', 'a b', 'y'.repeat(65)]) expect(() => checkSecretName(name)).toThrow('invalid name');
    expect(() => checkSecretName(undefined)).toThrow('name must be provided');
  });

  test('generated names are valid and unique, also when there are more services than pairs of words', () => {
    const random = new SeededRandom(7);
    const names = new Set<string>();
    for (let index = 0; index < 10_000; index++) names.add(randomName(random, (name) => names.has(name)));
    expect(names.size).toBe(10_000);
    for (const name of names) checkDnsName(name);
  });

  test('a task name uses the slot, or the node ID if the task has no slot', () => {
    const task = { ID: 't' as TaskId, ServiceName: 'web', NodeID: 'n' as NodeId };
    expect(taskDisplayName({ ...task, Slot: 3 })).toBe('web.3.t');
    expect(taskDisplayName({ ...task, Slot: 0 })).toBe('web.n.t');
    expect(taskDisplayName({ ...task, Slot: 3, Name: 'own' })).toBe('own');
  });
});

describe('timestamps', () => {
  test.each([
    [0, '1970-01-01T00:00:00Z'],
    [1500, '1970-01-01T00:00:01.5Z'],
    [1_767_312_245_678, '2026-01-02T00:04:05.678Z'],
    [-1, '1969-12-31T23:59:59.999Z'],
  ])('%d ms is formatted as %s', (instant, text) => {
    expect(timestamp(instant)).toBe(text);
    expect(parseInstant(text)).toBe(instant);
  });

  test('milliseconds and the equivalent nanoseconds are formatted identically', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: -1_000_000, max: 4_000_000_000_000 }), (ms) => {
        expect(timestamp(ms)).toBe(timestampFromNanos(BigInt(ms) * 1_000_000n));
      }),
    );
  });

  test('round-trip with nanosecond precision', async () => {
    await fc.assert(
      fc.property(fc.bigInt({ min: 0n, max: 4_000_000_000_000_000_000n }), (ns) => {
        expect(parseTimestamp(timestampFromNanos(ns))).toBe(ns);
      }),
    );
  });

  test('compare chronologically regardless of the number of digits', async () => {
    const nanoseconds = fc.bigInt({ min: 0n, max: 4_000_000_000_000_000_000n });
    // String comparison fails for times within one second whose fractions differ in length.
    const near = fc.tuple(nanoseconds, fc.constantFrom(0n, 45_000_000n, 300_000_000n, 345_000_001n));
    await fc.assert(
      fc.property(near, nanoseconds, ([a, offset], b) => {
        for (const other of [a + offset, a - (a % 100_000_000n), b]) {
          const sign = a < other ? -1 : a > other ? 1 : 0;
          expect(compareTimestamps(timestampFromNanos(a), timestampFromNanos(other))).toBe(sign);
        }
      }),
    );
    expect(compareTimestamps('2026-01-01T00:00:15.3Z', '2026-01-01T00:00:15.345Z')).toBe(-1);
  });

  test('parse time zones and reject invalid times', () => {
    expect(parseTimestamp('1970-01-01T01:00:00+01:00')).toBe(0n);
    for (const text of ['', '2026-02-30T00:00:00Z', '2026-01-01', '2026-01-01T00:00:00']) {
      expect(parseTimestamp(text)).toBeUndefined();
    }
    expect(parseTimestamp(zeroTimestamp)).toBe(-62_135_596_800_000_000_000n);
  });
});

test.each([
  [0, '0s'],
  [1, '1ns'],
  [1_100, '1.1µs'],
  [2_000_000, '2ms'],
  [1_500_000_000, '1.5s'],
  [3_600_000_000_000, '1h0m0s'],
  [90_000_000_000, '1m30s'],
  [-5_000_000_000, '-5s'],
  [9_223_372_036_854_775_807n, '2562047h47m16.854775807s'],
])('formats %d ns as %s', (duration, text) => {
  expect(formatDuration(duration)).toBe(text);
});

test.each<[string, number | undefined]>([
  ['0', 0],
  ['1m30s', 90e9],
  ['1.5h', 5400e9],
  ['100ms', 1e8],
  ['5', undefined],
  ['-5s', undefined],
  ['5 s', undefined],
])('parses the duration %j', (text, nanoseconds) => {
  expect(parseDuration(text)).toBe(nanoseconds);
});
