import { expect, test } from 'vitest';
import type { NodeId } from '../../model/index.ts';
import { interfaceOf, onThisMachine } from './address-change.ts';
import type { Member } from './member-file.ts';

const on = (name: string, ...addresses: string[]) => addresses.map((address) => ({ name, address, isLoopback: false }));

const member: Member = {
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

test('a node goes by its interface unless its address is one of several there, or that of a router in front', () => {
  expect(interfaceOf('10.0.0.1', on('eth0', '10.0.0.1', 'fd00::1'))).toBe('eth0');
  expect(interfaceOf('10.0.0.1', on('eth0', '10.0.0.1', '10.0.0.2'))).toBeUndefined();
  expect(interfaceOf('203.0.113.1', on('eth0', '10.0.0.1'))).toBeUndefined();
});

test('all that had the former address has the new one', () => {
  expect(onThisMachine(member, on('eth0', '10.0.0.7', 'fd00::1'))).toEqual({
    ...member,
    advertiseHost: '10.0.0.7',
    listenHost: '10.0.0.7',
  });
});

test.each([
  ['its address is on another interface now', [...on('eth0', '10.0.0.7'), ...on('br0', '10.0.0.1')]],
  ['its interface is not up yet', on('eth1', '10.0.0.7')],
  ['its interface waits for an address', on('eth0', '169.254.3.4')],
  ['there would be a choice', on('eth0', '10.0.0.7', '10.0.0.8')],
])('it stays where %s', (_why, interfaces) => {
  expect(onThisMachine(member, interfaces)).toBe(member);
});
