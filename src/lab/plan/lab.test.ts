import { describe, expect, test } from 'vitest';
import { labOf } from '../../../test/support/lab/plan.ts';
import { decodeLab, encodeLab, hostOf, hostsOf, isWished, parseSize, requireName } from './lab.ts';

describe('hosts', () => {
  test('managers come first, names that are given before node and a number', () => {
    expect(hostsOf(1, 2, ['paris', 'lyon'])).toEqual([
      { name: 'paris', role: 'manager' },
      { name: 'lyon', role: 'worker' },
      { name: 'node3', role: 'worker' },
    ]);
  });

  test.each([
    ['none that manages', () => hostsOf(0, 3), 'at least one manager'],
    ['more than there are addresses', () => hostsOf(3, 238), 'at most 240'],
    ['more names than hosts', () => hostsOf(1, 0, ['a', 'b']), '2 names for 1 hosts'],
    ['a name twice, also with one that is not given', () => hostsOf(1, 1, ['node2']), 'node2 comes twice'],
    ['a name that no host can have', () => hostsOf(1, 0, ['../x']), 'small letters'],
    ['one that begins with a hyphen', () => requireName('-a'), 'small letters'],
    ['one that is not there', () => hostOf(labOf(1), 'node9'), 'has no host node9; it has node1, node2'],
  ])('refuses %s', (_, ask, text) => {
    expect(ask).toThrow(text);
  });
});

test('a lab is the one that is asked for when its hosts and what they offer are', () => {
  const lab = labOf(2, { partition: 'node1 / node2' });
  expect(isWished(lab, { ...labOf(2), name: 'lab' })).toBe(true);
  for (const other of [labOf(1), labOf(2, { cpus: 1 }), labOf(2, { isSwarm: false })])
    expect(isWished(lab, other)).toBe(false);
});

test('a file gives back the lab that was written, and is refused from another version', () => {
  const lab = labOf(2, { partition: 'node1 / node2' });
  expect(decodeLab(encodeLab(lab))).toEqual(lab);
  expect(() => decodeLab(encodeLab(lab).replace('"version": 1', '"version": 2'))).toThrow('its version is 2');
  expect(() => decodeLab('{"version":1,"name":"x","hosts":[]}')).toThrow('lacks a field');
});

test('sizes are read as the docker CLI reads them', () => {
  expect(['0', '512m', '4g', '1.5G', '2gb', '1 KiB', '7b'].map(parseSize)).toEqual([
    0, 536_870_912, 4_294_967_296, 1_610_612_736, 2_147_483_648, 1024, 7,
  ]);
});

test.each(['', 'g', '-1', '4x', '1e3', '99999999t'])('%j is refused', (text) => {
  expect(() => parseSize(text)).toThrow('is no size such as 4g');
});
