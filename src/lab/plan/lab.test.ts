import { describe, expect, test } from 'vitest';
import { testLab } from '../../../test/support/lab/plan.ts';
import { decodeLab, encodeLab, findHost, matchesSpec, parseSize, planHosts, requireName } from './lab.ts';

describe('hosts', () => {
  test('lists managers first and uses the given names before default names', () => {
    expect(planHosts(1, 2, ['paris', 'lyon'])).toEqual([
      { name: 'paris', role: 'manager' },
      { name: 'lyon', role: 'worker' },
      { name: 'node3', role: 'worker' },
    ]);
  });

  test.each([
    ['a lab without a manager', () => planHosts(0, 3), 'at least one manager'],
    ['more hosts than available addresses', () => planHosts(3, 238), 'at most 240'],
    ['more names than hosts', () => planHosts(1, 0, ['a', 'b']), '2 names for 1 hosts'],
    ['a name that duplicates a default name', () => planHosts(1, 1, ['node2']), 'node2 appears more than once'],
    ['an invalid hostname', () => planHosts(1, 0, ['../x']), 'lowercase letters'],
    ['a name that starts with a hyphen', () => requireName('-a'), 'lowercase letters'],
    ['an unknown host', () => findHost(testLab(1), 'node9'), 'has no host node9; its hosts are node1, node2'],
  ])('rejects %s', (_, call, text) => {
    expect(call).toThrow(text);
  });
});

test('matches a spec with the same hosts, capacity and swarm setting', () => {
  const lab = testLab(2, { partition: 'node1 / node2' });
  expect(matchesSpec(lab, { ...testLab(2), name: 'lab' })).toBe(true);
  for (const other of [testLab(1), testLab(2, { cpus: 1 }), testLab(2, { isSwarm: false })])
    expect(matchesSpec(lab, other)).toBe(false);
});

test('round-trips a record and rejects other versions and missing fields', () => {
  const lab = testLab(2, { partition: 'node1 / node2' });
  expect(decodeLab(encodeLab(lab))).toEqual(lab);
  expect(() => decodeLab(encodeLab(lab).replace('"version": 1', '"version": 2'))).toThrow(
    'unsupported lab record version 2',
  );
  expect(() => decodeLab('{"version":1,"name":"x","hosts":[]}')).toThrow('missing a required field');
});

test('parses sizes as the Docker CLI does', () => {
  expect(['0', '512m', '4g', '1.5G', '2gb', '1 KiB', '7b'].map(parseSize)).toEqual([
    0, 536_870_912, 4_294_967_296, 1_610_612_736, 2_147_483_648, 1024, 7,
  ]);
});

test.each(['', 'g', '-1', '4x', '1e3', '99999999t'])('rejects the size %j', (text) => {
  expect(() => parseSize(text)).toThrow('use a value such as 4g');
});
