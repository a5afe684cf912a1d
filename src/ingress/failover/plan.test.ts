import { expect, test } from 'vitest';
import { IngressRecords } from '../../../test/support/ingress/records.ts';
import {
  endpointRecordKey,
  floatingAddressType,
  MAX_CANDIDATES,
  type NetworkId,
  type NodeId,
  type NodeInNetwork,
} from '../../model/index.ts';
import { type HostLinks, placeElection, planFailover } from './plan.ts';

const idOf = (number: number) => `node${number}` as NodeId;

/** Returns the election of one node in a cluster of candidates. */
function electionOf(self: number, nodes: ReadonlyArray<Partial<NodeInNetwork>>, IsDrained = false) {
  const Candidates = nodes.map((_node, index) => ({ ID: idOf(index + 1), IsDrained }));
  const { map } = new IngressRecords({ FloatingAddress: '192.0.2.100', Candidates });
  for (const [index, fields] of nodes.entries()) {
    const addresses = { Addresses: [`10.0.0.${index + 1}/20`], DataPathAddr: `192.0.2.${index + 1}` };
    const record: NodeInNetwork = {
      Kind: 'node',
      Network: 'ingress' as NetworkId,
      ID: idOf(index + 1),
      RunsProxy: true,
      ...addresses,
      ...fields,
    };
    map.set(endpointRecordKey(record), record);
  }
  return planFailover(map, idOf(self)).election ?? expect.unreachable();
}

const host: HostLinks = {
  addresses: [
    { device: 'eth0', address: '198.51.100.9', prefixLength: 24, mac: '' },
    { device: 'eth1', address: '192.0.2.1', prefixLength: 24, mac: '' },
  ],
  defaultRoutes: [{ device: 'eth0', gateway: '198.51.100.1' }],
};
const place = (address: string, isRouted = false) =>
  placeElection({ ...electionOf(1, [{}, {}]), address }, host, isRouted);

test('uses the private address of a node behind NAT, and skips addresses that are invalid or copied', () => {
  const nodes = [{}, { PrivateAddr: '172.16.0.2' }, { DataPathAddr: '192.0.2.3\n}' }, { DataPathAddr: '192.0.2.1' }];
  expect(electionOf(1, nodes).others).toEqual(['172.16.0.2']);
});

test('goes on without a candidate that reports the floating address as its own', () => {
  const election = electionOf(1, [{}, { PrivateAddr: '192.0.2.100' }, {}]);
  expect(placeElection(election, host, false).others).toEqual([{ address: '192.0.2.3', isOnLink: true }]);
});

test('ranks holders above the others, active nodes above drained ones, and all above an isolated node', () => {
  const nodes = Array.from({ length: MAX_CANDIDATES }, () => ({}));
  const ranking = [false, true].flatMap((isDrained) => [
    electionOf(MAX_CANDIDATES, nodes, isDrained).priorities.holder,
    ...nodes.map((_node, index) => electionOf(index + 1, nodes, isDrained).priorities.standby),
  ]);
  const withLimits = [254, ...ranking, 0];
  expect(withLimits).toEqual([...new Set(withLimits)].sort((a, b) => b - a));
});

test('puts the address on the interface of its subnet, and holds the election on the data path', () => {
  expect(place('198.51.100.50')).toMatchObject({ device: 'eth0', gateway: '198.51.100.1', sourceDevice: 'eth1' });
  expect(place('192.0.2.100')).toMatchObject({ device: 'eth1', gateway: undefined, others: [{ isOnLink: true }] });
});

test('accepts an address outside the subnets only with a takeover command', () => {
  expect(() => place('203.0.113.7')).toThrow('ingressTakeoverCommand');
  expect(place('203.0.113.7', true)).toMatchObject({ device: 'eth0', others: [{ isOnLink: false }] });
});

test.for(['192.0.2.1', '192.0.2.2', '198.51.100.1', '192.0.2.0', '192.0.2.255'])('never takes %s', (address) => {
  expect(() => place(address)).toThrow('choose');
});

test.for(['2001:db8::1', '192.0.2.9/24', '127.0.0.2', '224.0.0.18', '0.0.0.0', '192.0.2.9 dev lo'])(
  'rejects the setting %s',
  (text) => {
    expect(floatingAddressType.parse(text)).toBeUndefined();
  },
);
