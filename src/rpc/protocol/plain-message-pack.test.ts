import { pack } from 'msgpackr';
import { expect, test } from 'vitest';
import { decodePayload, encodePayload, UNLIMITED_VALUES, unpack } from './codec.ts';

const SIZES = [0, 15, 16, 31, 32, 255, 256, 65_535, 65_536];

test('accepts every plain type, in each of its sizes', () => {
  const value = {
    numbers: [0, 127, 128, 256, 65_536, 2 ** 32, -1, -33, -129, -32_769, 0.5, 2n ** 63n, -(2n ** 40n)],
    others: [null, true, false, undefined],
    strings: SIZES.map((size) => 'x'.repeat(size)),
    arrays: SIZES.map((size) => Array.from({ length: size }, () => 1)),
    maps: [0, 1, 16, 300].map((size) => Object.fromEntries(Array.from({ length: size }, (_, key) => [`k${key}`, key]))),
  };
  expect(decodePayload(encodePayload(value))).toEqual(value);
  for (const size of SIZES) expect(unpack(pack([Buffer.alloc(size, 0xc7), 1]))).toMatchObject([{ length: size }, 1]);
});

test('refuses every extension before it is decoded', () => {
  const headers = [[0xd4], [0xd5], [0xd6], [0xd7], [0xd8], [0xc7, 1], [0xc8, 0, 1], [0xc9, 0, 0, 0, 1], [0xc1]];
  for (const header of headers)
    for (let type = 1; type < 256; type++)
      expect(() => unpack(Uint8Array.of(0x91, ...header, type, ...Buffer.alloc(16)))).toThrow('it has an extension');
});

test('refuses a length that the message cannot have, before anything is allocated', () => {
  const nestedArrays = Buffer.from('dd01ffffff'.repeat(1000), 'hex');
  expect(() => unpack(nestedArrays, UNLIMITED_VALUES)).toThrow('it is incomplete');
  expect(() => unpack(Uint8Array.of(0xdb, 0xff, 0xff, 0xff, 0xff))).toThrow('it is incomplete');
});

test('limits the entries of all arrays and maps together', () => {
  const bytes = pack([[{}, {}], new Map([['a', [1]]]), 'text']);
  expect(unpack(bytes, 7)).toHaveLength(3);
  expect(() => unpack(bytes, 6)).toThrow('it has more than 6 values');
});
