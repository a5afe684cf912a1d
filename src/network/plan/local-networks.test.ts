import { expect, test } from 'vitest';
import type { NetworkId, NodeId } from '../../model/index.ts';
import {
  allocateBridge,
  chooseAddresses,
  type LocalBridge,
  subnetsInRecords,
  withLocalNetworks,
} from './local-networks.ts';

test.each([
  [[], '172.29.240.0/20'],
  [['172.29.0.0/16', '172.28.255.1/32'], '172.28.224.0/20'],
  [['172.16.0.0/12'], '192.168.240.0/20'],
])('avoids %j when it chooses a subnet', (inUse, Subnet) => {
  expect(allocateBridge({}, inUse).pools).toMatchObject([{ Subnet }]);
});

const pools = [{ Subnet: '10.1.0.0/29' }];
const choice = { requested: [], previous: [], last: [], inUse: new Set(['10.1.0.2']) };

test('a container keeps its previous address only if that is free', () => {
  expect(chooseAddresses(pools, { ...choice, previous: ['10.1.0.5'] })).toEqual(['10.1.0.5/29']);
  expect(chooseAddresses(pools, { ...choice, previous: ['10.1.0.2'] })).toEqual(['10.1.0.3/29']);
});

test.each(['10.1.0.0', '10.1.0.1', '10.1.0.2', '10.1.0.7'])('rejects the reserved or taken address %s', (address) => {
  expect(() => chooseAddresses(pools, { ...choice, requested: [address] })).toThrow('Address already in use');
});

test('leaves out a bridge that overlaps a network in the records', () => {
  const bridge = (name: string, Subnet: string): LocalBridge => ({
    id: name as NetworkId,
    name,
    pools: [{ Subnet }],
    mtu: 1500,
    isInternal: false,
  });
  const node = 'node' as NodeId;
  const records = withLocalNetworks(new Map(), { bridges: [bridge('a', '10.1.0.0/24')], endpoints: [] }, node);
  const bridges = [bridge('b', '10.1.0.0/16'), bridge('c', '10.2.0.0/16')];
  expect(subnetsInRecords(withLocalNetworks(records, { bridges, endpoints: [] }, node))).toEqual([
    '10.1.0.0/24',
    '10.2.0.0/16',
  ]);
});
