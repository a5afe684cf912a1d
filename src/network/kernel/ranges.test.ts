import { expect, test } from 'vitest';
import { hostRanges } from './host-network.ts';
import { findPrivateAddress, MAX_RANGES, parseRanges } from './ranges.ts';

const header = 'Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n';
const route4 = (name: string, destination: string, mask: string) =>
  `${name}\t${destination}\t010200C0\t0003\t0\t0\t0\t${mask}\t0\t0\t0   \n`;
const route6 = (destination: string, length: string, name: string) =>
  `${destination} ${length} ${'0'.repeat(32)} 00 ${'0'.repeat(32)} 00000100 00000001 00000000 00000001     ${name}\n`;

test('lists routes and addresses widest first, without the ranges that every host has', () => {
  const ranges = parseRanges({
    addresses: [
      { name: 'lo', address: '127.0.0.1' },
      { name: 'eth0', address: '192.0.2.2' },
      { name: 'eth0', address: 'fd00::2' },
      { name: 'eth0', address: 'fe80::1' },
    ],
    routes4:
      header +
      route4('eth0', '00000000', '00000000') +
      route4('tun0', '00000000', '00000080') +
      route4('tun0', '0000000A', '000000FF') +
      route4('eth0', '000200C0', '00FFFFFF') +
      route4('eth0', '0000FEA9', '0000FFFF'),
    routes6:
      route6(`fd${'0'.repeat(30)}`, '40', 'eth0') +
      route6(`fe80${'0'.repeat(28)}`, '40', 'eth0') +
      route6('0'.repeat(32), '00', 'eth0') +
      route6(`${'0'.repeat(31)}1`, '80', 'lo') +
      route6(`ff${'0'.repeat(30)}`, '08', 'eth0'),
  });
  expect(ranges).toEqual([
    { Prefix: '10.0.0.0/8', Kind: 'route', Interface: 'tun0' },
    { Prefix: '192.0.2.0/24', Kind: 'route', Interface: 'eth0' },
    { Prefix: '192.0.2.2/32', Kind: 'address', Interface: 'eth0' },
    { Prefix: 'fd00::/64', Kind: 'route', Interface: 'eth0' },
    { Prefix: 'fd00::2/128', Kind: 'address', Interface: 'eth0' },
  ]);
});

test('limits the number of ranges and skips malformed lines', () => {
  const hex = (value: number) => value.toString(16).padStart(2, '0').toUpperCase();
  const many = Array.from({ length: 300 }, (_, index) => route4('eth0', `0001${hex(index % 256)}0A`, '00FFFFFF'));
  const routes4 = `${header + many.join('')}eth0\tzz\n`;
  expect(parseRanges({ addresses: [], routes4, routes6: 'x y\n' })).toHaveLength(MAX_RANGES);
});

test('reads the ranges of this host', () => {
  for (const { Prefix, Interface } of hostRanges()) expect([Prefix, Interface]).not.toContain('');
});

test.each([
  ['203.0.113.7', '172.31.5.2'],
  ['10.1.2.3', '192.168.0.2'],
  ['192.168.0.2', undefined],
  ['127.0.0.2', undefined],
  ['2001:db8::1', undefined],
])('the private address behind %s is %s', (advertised, expected) => {
  const addresses = [
    { name: 'eth1', address: '192.168.0.2' },
    { name: 'eth0', address: 'fe80::1' },
    { name: 'eth0', address: '172.31.5.2' },
  ];
  const routes4 = [
    'Iface Destination Gateway Flags RefCnt Use Metric Mask',
    'eth1 00000000 0100A8C0 0003 0 0 200 00000000',
    'eth0 00000000 01051FAC 0003 0 0 100 00000000',
    'eth1 0000000A 0100A8C0 0003 0 0 200 000000FF',
  ].join('\n');
  expect(findPrivateAddress(advertised, { addresses, routes4, routes6: '' })).toBe(expected);
});
