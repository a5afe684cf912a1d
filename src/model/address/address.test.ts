import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import {
  acceptNetworkSpec,
  formatAddress,
  formatPrefix,
  isCidr,
  overlaps,
  parseAddress,
  parsePrefix,
  prefixContains,
  prefixSize,
  rateLimitKey,
} from '../index.ts';

describe('addresses', () => {
  test.each([
    ['10.1.2.3', 4, 0x0a010203n],
    ['::', 6, 0n],
    ['::1', 6, 1n],
    ['1::', 6, 1n << 112n],
    ['::ffff:1.2.3.4', 6, 0xffff_01020304n],
    ['::1.2.3.4', 6, 0x01020304n],
  ])('%s', (address, family, value) => expect(parseAddress(address)).toEqual({ family, value }));

  test.each([
    '',
    '1.2.3',
    '1.2.3.256',
    '01.2.3.4',
    '0x1.2.3.4',
    '16909060',
    '::ffff:01.2.3.4',
    '1:2',
    ':::',
    '1::2::3',
    '1.2.3.4::',
    'fe80::1%eth0',
    '1:2:3:4:5:6:7:8:9',
    'g::',
  ])('rejects %j', (text) => expect(parseAddress(text)).toBeUndefined());

  test('are matched against subnets, and invalid subnets are rejected', () => {
    const subnet = parsePrefix('10.40.0.5/24');
    expect(subnet?.length).toBe(24);
    const contains = (address: string) => prefixContains(subnet, parseAddress(address));
    expect([contains('10.40.0.9'), contains('10.41.0.9'), contains('::1')]).toEqual([true, false, false]);
    for (const text of ['x', '10.0.0.0', '10.0.0.0/33', '10.0.0.0/-1', 'fd00::/200', '10.0.0.0/8/8', '10.0.0.0/08']) {
      expect(parsePrefix(text)).toBeUndefined();
      expect(isCidr(text)).toBe(false);
    }
    expect(['10.0.0.1/32', '0.0.0.0/0', 'fd00::1/128'].every(isCidr)).toBe(true);
  });
});

const prefix = (text: string) => {
  const parsed = parsePrefix(text);
  if (parsed === undefined) throw new Error(`${text} is not a valid prefix`);
  return parsed;
};

test.each([
  ['10.0.1.2', '10.0.1.2'],
  ['255.255.255.255', '255.255.255.255'],
  ['::', '::'],
  ['::1', '::1'],
  ['fd00:0:0:1:0:0:0:5', 'fd00:0:0:1::5'],
  ['2001:db8:0:1:1:1:1:1', '2001:db8:0:1:1:1:1:1'],
  ['1:0:0:2:0:0:0:0', '1:0:0:2::'],
  ['FD00::A', 'fd00::a'],
])('formats %s as %s', (sent, formatted) => {
  const address = parseAddress(sent);
  expect(address && formatAddress(address)).toBe(formatted);
});

test('round-trips random IPv6 addresses through formatting and parsing', () => {
  const random = new SeededRandom(1);
  for (let round = 0; round < 2_000; round++) {
    let value = 0n;
    for (let group = 0; group < 8; group++)
      value = (value << 16n) | BigInt(random.below(2) === 0 ? 0 : random.below(65_536));
    const address = { family: 6, value } as const;
    expect(parseAddress(formatAddress(address))).toEqual(address);
  }
});

test('clears the host bits of a prefix', () => {
  expect(formatPrefix(prefix('10.40.0.5/24'))).toBe('10.40.0.0/24');
  expect(formatPrefix(prefix('fd00:1::5/64'))).toBe('fd00:1::/64');
  expect([prefixSize(prefix('10.0.0.0/24')), prefixSize(prefix('10.0.0.0/0'))]).toEqual([256n, 2n ** 32n]);
  expect(parsePrefix('x')).toBeUndefined();
});

test.each([
  ['10.0.0.0/8', '10.0.1.0/24', true],
  ['10.0.1.0/24', '10.0.0.0/8', true],
  ['10.0.1.0/24', '10.0.2.0/24', false],
  ['10.0.0.0/24', '10.0.0.255/32', true],
  ['::/0', '10.0.0.0/8', false],
  ['fd00::/64', 'fd00::1/128', true],
])('%s and %s overlap: %s', (a, b, expected) => {
  expect(overlaps(prefix(a), prefix(b))).toBe(expected);
  expect(overlaps(prefix(b), prefix(a))).toBe(expected);
});

test('identifies a peer by its IPv4 address or its IPv6 /64', () => {
  expect(rateLimitKey('::ffff:10.0.0.1')).toBe(rateLimitKey('10.0.0.1'));
  expect(rateLimitKey('10.0.0.2')).not.toBe(rateLimitKey('10.0.0.1'));
  expect(rateLimitKey('fe80::1%eth0')).toBe(rateLimitKey('fe80::2'));
  expect(rateLimitKey('fd00:0:0:1::1')).not.toBe(rateLimitKey('fd00::1'));
});

test('omits request-only and empty fields from a stored network spec', () => {
  const sent = { Name: 'n', CheckDuplicate: true, Scope: 'swarm', Labels: {}, IPAM: { Config: [] }, Attachable: true };
  expect(acceptNetworkSpec(sent, 51)).toEqual({ Name: 'n', Driver: 'overlay', IPAM: {}, Attachable: true });
});

describe('networks that Swarm accepts but can never allocate', () => {
  const accept = (spec: object) => () => acceptNetworkSpec({ Name: 'n', ...spec }, 51);
  const subnets = (...texts: readonly string[]) => ({ IPAM: { Config: texts.map((Subnet) => ({ Subnet })) } });
  const list = (value: string) => ({ Options: { 'com.docker.network.driver.overlay.vxlanid_list': value } });

  test.each([
    [{ EnableIPv4: false }, 'IPv4 or IPv6 must be enabled'],
    [subnets('10.1.0.0/16', '10.1.2.0/24'), 'subnets 10.1.0.0/16 and 10.1.2.0/24 overlap'],
    [subnets('10.1.0.0/30'), 'subnet 10.1.0.0/30 is too small'],
    [
      { ...subnets('10.1.0.0/24'), EnableIPv4: false, EnableIPv6: true },
      'subnet 10.1.0.0/24 is IPv4, but IPv4 is disabled',
    ],
    [list('5000,5000'), 'listed twice'],
    [list('5000,5001'), '2 VXLAN IDs were specified for 1 subnet'],
    [list('x'), 'invalid VXLAN ID "x"'],
    [list('16777216'), 'invalid VXLAN ID'],
  ])('rejects %j', (spec, text) => expect(accept(spec)).toThrow(text));

  test('still accepts valid networks', () => {
    for (const spec of [list('5000'), { ...subnets('10.1.0.0/24', 'fd00::/64'), ...list('7') }, { EnableIPv6: true }]) {
      expect(accept(spec)).not.toThrow();
    }
  });
});
