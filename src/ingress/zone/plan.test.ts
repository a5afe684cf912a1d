import { expect, test } from 'vitest';
import type { NodeId } from '../../model/index.ts';
import { listenAddresses, type ZonePlan } from './plan.ts';

const local = [
  { address: '127.0.0.1', isUplink: false },
  { address: '172.31.5.1', isUplink: true },
  { address: '172.31.5.250', isUplink: true },
  { address: '192.168.122.1', isUplink: false },
  { address: '2001:db8::1', isUplink: true },
];

function planOf(...Addresses: string[]): ZonePlan {
  const self = { ID: 'node1' as NodeId, Addresses, IsDrained: false, IsNameServer: true };
  return { Name: 'apps.test', Nodes: [self], self, httpPort: 80, floatingAddress: '172.31.5.250' };
}

test('listens only on the public addresses if the host has them', () => {
  expect(listenAddresses(planOf('192.168.122.1', '2001:db8::1'), local)).toEqual(['192.168.122.1', '2001:db8::1']);
});

test('listens on the uplink behind NAT, but not on the floating address', () => {
  expect(listenAddresses(planOf('203.0.113.1'), local)).toEqual(['172.31.5.1']);
});

test('rejects an IPv6 address that the host does not have', () => {
  expect(() => listenAddresses(planOf('2001:db8::2'), local)).toThrow('no interface of the node has the address');
});
