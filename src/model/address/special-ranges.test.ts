import { expect, test } from 'vitest';
import { acceptNetworkSpec, checkInitRequest } from '../index.ts';

const network = (Subnet: string, AuxiliaryAddresses: Record<string, string> = {}) =>
  acceptNetworkSpec({ Name: 'n', Driver: 'overlay', IPAM: { Config: [{ Subnet, AuxiliaryAddresses }] } });

test.each([
  ['127.1.0.0/24', 'overlaps 127.0.0.0/8, which is the loopback range'],
  ['224.0.0.0/24', 'overlaps 224.0.0.0/4, which is the multicast range'],
  ['0.0.0.0/0', 'overlaps 0.0.0.0/8'],
  ['255.255.255.0/24', 'overlaps 240.0.0.0/4'],
  ['::/64', 'overlaps ::/127'],
  ['fe80::/64', 'overlaps fe80::/10'],
  ['ff02::/64', 'overlaps ff00::/8'],
  ['169.254.7.0/24', 'overlaps 169.254.0.0/16'],
])('rejects the subnet %s', (subnet, reason) => {
  expect(() => network(subnet)).toThrow(`subnet ${subnet} ${reason}`);
});

test.each(['127.0.0.0/8', '192.0.0.0/2', 'ff00::/8'])('rejects the address pool %s', (pool) => {
  expect(() => checkInitRequest({ DefaultAddrPool: [pool] })).toThrow(`default address pool ${pool} overlaps`);
});

test.each(['10.0.0.0/24', '126.0.0.0/8', '128.0.0.0/16', 'fd00::/64', '2001:db8::/64'])(
  'accepts the subnet %s',
  (subnet) => expect(() => network(subnet)).not.toThrow(),
);

test('requires auxiliary addresses to be in their subnet', () => {
  expect(() => network('10.1.0.0/24', { router: '10.1.0.9' })).not.toThrow();
  for (const address of ['10.2.0.9', 'x', ''])
    expect(() => network('10.1.0.0/24', { router: address })).toThrow(
      `the auxiliary address router=${address} is not in subnet`,
    );
});
