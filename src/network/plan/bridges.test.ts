import { expect, test } from 'vitest';
import {
  MTU_OPTION,
  type NetworkFact,
  type NetworkFacts,
  type NetworkId,
  type NodeDriver,
  type NodeId,
  networkFactKey,
  type ServiceId,
  type TaskId,
} from '../../model/index.ts';
import { nodeError } from '../../node/index.ts';
import { type BridgeLeases, displacedTasks, withBridges } from './bridges.ts';
import { knownNetworks } from './build-desired-state.ts';
import { planNode } from './plan.ts';

const nodeId = 'here' as NodeId;

function network(id: string, more: Partial<NetworkFacts>): NetworkFact {
  const usual = { VxlanID: 4097, DataPathPort: 4789, Subnets: [], Internal: false, Ingress: false };
  return { Kind: 'network', Network: id as NetworkId, Name: id, ...usual, ...more };
}
const bridge = (id: string, more: Partial<NodeDriver> = {}) => network(id, { Driver: { Name: 'bridge', ...more } });
const withSubnet = (Subnet: string, more = {}) => ({ IPAM: { Config: [{ Subnet, ...more }] } });

function task(id: string, inside: string, NodeID = nodeId): NetworkFact {
  const usual = { ServiceID: 'web' as ServiceId, Addresses: [], Interface: 0, Slot: 1, IsServing: true };
  return { Kind: 'task', Network: inside as NetworkId, ID: id as TaskId, NodeID, ...usual };
}

function bridged(told: readonly NetworkFact[], before: BridgeLeases = {}, reached = ['172.18.0.0/16']) {
  const { facts, leases, refusals } = withBridges(new Map(told.map((fact) => [networkFactKey(fact), fact])), before, {
    nodeId,
    reached: () => reached,
    settingsOf: (name) => {
      throw nodeError('network-config-missing', { name });
    },
  });
  const known = knownNetworks(facts.values(), { owner: 'r', nodeId }, { alone: new Map(), hostPorts: new Map() });
  const given = known.networks.flatMap(({ tasks }) =>
    tasks.flatMap(({ id, addresses }) => addresses.map((one) => `${id} ${one}`)),
  );
  return {
    leases,
    known,
    given,
    displaced: displacedTasks(before, { leases, refusals }),
    refused: [...refusals].map(([id, { message }]) => `${id}: ${message}`),
  };
}

test('a bridge has a subnet that is free on its node, the tasks of that node, and no way to others', () => {
  const { known, given } = bridged([bridge('lan'), task('a', 'lan'), task('far', 'lan', 'there' as NodeId)]);
  expect(given).toEqual(['a 172.19.0.2/20']);
  expect(known).toMatchObject({ members: [], networks: [{ own: ['172.19.0.1/20'], remote: [] }] });
  const links = planNode(known)
    .get('r-net-lan')
    ?.filter((item) => item.kind === 'link');
  expect(links?.map(({ name }) => name)).toEqual(['ta', 'br0', 'gw']);
});

test('subnets and addresses stay, whatever comes before them; an address that came back is not the next', () => {
  const { leases } = bridged([bridge('lan'), task('a', 'lan'), task('b', 'lan')]);
  const { given } = bridged(
    [bridge('new'), task('n', 'new'), bridge('lan'), task('c', 'lan'), task('b', 'lan')],
    leases,
  );
  expect(given).toEqual(['n 172.19.16.2/20', 'c 172.19.0.4/20', 'b 172.19.0.3/20']);
});

test('a bridge gives way to a network of the cluster, and moves no other', () => {
  const told = [bridge('lan'), task('a', 'lan'), bridge('next'), task('b', 'next')];
  const { given, displaced } = bridged(
    [...told, network('wide', { Subnets: ['172.19.0.0/24'] })],
    bridged(told).leases,
  );
  expect(given).toEqual(['a 172.19.32.2/20', 'b 172.19.16.2/20']);
  expect(displaced).toEqual(['a']);
});

test('one whose subnet the machine has come to reach takes no new task, and moves when it is empty', () => {
  const [lan, a, b] = [bridge('lan'), task('a', 'lan'), task('b', 'lan')];
  const { leases } = bridged([lan, a], {}, []);
  expect(bridged([lan, a, b], leases)).toMatchObject({
    given: ['a 172.18.0.2/20'],
    refused: [expect.stringMatching(/^b: .*overlaps/)],
  });
  expect(bridged([lan, b], leases).given).toEqual(['b 172.19.0.2/20']);
});

test('nodes that share nothing but a network of each node’s own take no packets of networks from each other', () => {
  const other = {
    Kind: 'node',
    Network: 'lan' as NetworkId,
    ID: 'there' as NodeId,
    Addresses: [],
    DataPathAddr: '192.0.2.2',
  } as const;
  expect(bridged([network('lan', { Driver: { Name: 'macvlan' } }), other]).known.members).toEqual([]);
});

test('an internal network of IPv4 takes no way out from a task whose open one has IPv6 alone', () => {
  const networks = [
    network('six', { Subnets: ['fd00::/64'] }),
    network('inner', { Subnets: ['10.0.1.0/24'], Internal: true }),
  ];
  const { known } = bridged([...networks, task('a', 'six'), task('a', 'inner')]);
  expect(known.networks.at(-1)?.tasks).toMatchObject([{ addresses: ['172.19.0.2/20'], isWayOut: true }]);
});

test('a full subnet refuses those alone for whom there is no address', () => {
  const { given, refused } = bridged([
    bridge('lan', withSubnet('10.9.0.0/29', { IPRange: '10.9.0.2/32' })),
    task('a', 'lan'),
    task('b', 'lan'),
  ]);
  expect([given, refused]).toEqual([['a 10.9.0.2/29'], [expect.stringMatching(/^b: .*are taken/)]]);
});

test.each([
  [withSubnet('172.18.3.0/24'), '172.18.3.0/24 overlaps 172.18.0.0/16'],
  [{ ConfigFrom: 'absent' }, 'configuration network "absent"'],
  [{ Options: { [MTU_OPTION]: '12' } }, '68 to 65000 bytes'],
  [{ ...withSubnet('fd00::/64'), Options: { [MTU_OPTION]: '1200' } }, '1280 to 65000 bytes'],
  [withSubnet('fe80::/64'), 'subnet fe80::/64'],
  [withSubnet('10.9.0.1/32'), 'too small'],
  [withSubnet('10.9.5.0/24', { IPRange: '10.9.5.0/16' }), 'wider than'],
  [withSubnet('10.9.5.0/24', { Gateway: '10.9.5.255' }), 'that of all in it'],
  [{ Options: { 'com.docker.network.bridge.enable_icc': 'false' } }, 'enable_icc of bridge networks'],
])('settings that can not be kept refuse the tasks, and nothing is planned (%#)', (settings, reason) => {
  const { known, refused } = bridged([bridge('lan', settings), task('a', 'lan')]);
  expect([known.networks, refused]).toEqual([[], [expect.stringContaining(reason)]]);
});

test.each([false, true])('a task with IPv6 alone gets a gateway that is as closed as its network (%s)', (Internal) => {
  const networks = [
    network('six', { Subnets: ['fd00::/64'], Internal }),
    network('four', { Subnets: ['10.0.1.0/24'] }),
  ];
  const { known } = bridged([...networks, task('a', 'six'), task('both', 'six'), task('both', 'four')]);
  expect(known.networks.at(-1)).toMatchObject({
    isInternal: Internal,
    tasks: [{ id: 'a', addresses: ['172.19.0.2/20'], isWayOut: !Internal, isWayToNames: Internal }],
  });
});
