import { expect, test } from 'vitest';
import type { NodeId } from '../../model/index.ts';
import { interfaceOf, withCurrentAddress } from './address-change.ts';
import type { MemberFile } from './member-file.ts';

const on = (name: string, ...addresses: string[]) => addresses.map((address) => ({ name, address, isLoopback: false }));

const member: MemberFile = {
  nodeId: 'node' as NodeId,
  role: 'manager',
  advertiseHost: '10.0.0.1',
  advertisePort: 2377,
  advertiseInterface: 'eth0',
  listenHost: '10.0.0.1',
  listenPort: 2377,
  dataPathHost: '10.9.0.1',
  managers: [],
};

test('tracks an interface only if the advertised address is its sole address of that family', () => {
  expect(interfaceOf('10.0.0.1', on('eth0', '10.0.0.1', 'fd00::1'))).toBe('eth0');
  expect(interfaceOf('10.0.0.1', on('eth0', '10.0.0.1', '10.0.0.2'))).toBeUndefined();
  expect(interfaceOf('203.0.113.1', on('eth0', '10.0.0.1'))).toBeUndefined();
});

test('replaces every use of the former address with the new one', () => {
  expect(withCurrentAddress(member, on('eth0', '10.0.0.7', 'fd00::1'))).toEqual({
    ...member,
    advertiseHost: '10.0.0.7',
    listenHost: '10.0.0.7',
  });
});

test.each([
  ['the address has moved to another interface', [...on('eth0', '10.0.0.7'), ...on('br0', '10.0.0.1')]],
  ['the interface is not up yet', on('eth1', '10.0.0.7')],
  ['the interface is waiting for an address', on('eth0', '169.254.3.4')],
  ['the interface has several addresses', on('eth0', '10.0.0.7', '10.0.0.8')],
])('keeps the advertised address if %s', (_situation, interfaces) => {
  expect(withCurrentAddress(member, interfaces)).toBe(member);
});
