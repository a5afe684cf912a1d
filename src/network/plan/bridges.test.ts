import { expect, test } from 'vitest';
import {
  type EndpointRecord,
  endpointRecordKey,
  MTU_OPTION,
  type NetworkId,
  type NetworkRecord,
  type NodeDriver,
  type NodeId,
  type ServiceId,
  type TaskId,
} from '../../model/index.ts';
import { nodeError } from '../../node/index.ts';
import { type BridgeLeases, displacedTasks, withBridges } from './bridges.ts';
import { buildDesiredState } from './build-desired-state.ts';
import { textOf } from './items.ts';
import { planNode } from './plan.ts';

const nodeId = 'here' as NodeId;

function network(id: string, overrides: Partial<NetworkRecord>): EndpointRecord {
  const defaults = { VxlanID: 4097, DataPathPort: 4789, Subnets: [], Internal: false, Ingress: false };
  return { Kind: 'network', Network: id as NetworkId, Name: id, ...defaults, ...overrides };
}
const bridge = (id: string, overrides: Partial<NodeDriver> = {}) =>
  network(id, { Driver: { Name: 'bridge', ...overrides } });
const withSubnet = (Subnet: string, overrides = {}) => ({ IPAM: { Config: [{ Subnet, ...overrides }] } });

function task(id: string, networkId: string, NodeID = nodeId): EndpointRecord {
  const defaults = { ServiceID: 'web' as ServiceId, Addresses: [], Interface: 0, Slot: 1, IsServing: true };
  return { Kind: 'task', Network: networkId as NetworkId, ID: id as TaskId, NodeID, ...defaults };
}

function bridged(
  managerRecords: readonly EndpointRecord[],
  before: BridgeLeases = {},
  hostRoutes = ['172.18.0.0/16'],
  isResolverLocal = false,
) {
  const { records, leases, errors } = withBridges(
    new Map(managerRecords.map((record) => [endpointRecordKey(record), record])),
    before,
    {
      nodeId,
      hostRoutes: () => hostRoutes,
      hasOnlyLocalNameServers: () => isResolverLocal,
      settingsOf: (name) => {
        throw nodeError('network-config-missing', { name });
      },
    },
  );
  const desired = buildDesiredState(
    records.values(),
    { owner: 'r', nodeId },
    { defaultBridgeAddresses: new Map(), hostPorts: new Map() },
  );
  const allocated = desired.networks.flatMap(({ tasks }) =>
    tasks.flatMap(({ id, addresses }) => addresses.map((address) => `${id} ${address}`)),
  );
  return {
    leases,
    desired,
    allocated,
    displaced: displacedTasks(before, { leases, errors }),
    rejected: [...errors].map(([id, { message }]) => `${id}: ${message}`),
  };
}

test('gives a bridge a free subnet, only local tasks, and no VXLAN device', () => {
  const { desired, allocated } = bridged([bridge('lan'), task('a', 'lan'), task('far', 'lan', 'there' as NodeId)]);
  expect(allocated).toEqual(['a 172.19.0.2/20']);
  expect(desired).toMatchObject({ members: [], networks: [{ nodeAddresses: ['172.19.0.1/20'], remote: [] }] });
  const links = planNode(desired)
    .get('r-net-lan')
    ?.filter((item) => item.kind === 'link');
  expect(links?.map(({ name }) => name)).toEqual(['ta', 'br0', 'gw']);
});

test('keeps existing subnets and addresses, and does not reuse a released address next', () => {
  const { leases } = bridged([bridge('lan'), task('a', 'lan'), task('b', 'lan')]);
  const { allocated } = bridged(
    [bridge('new'), task('n', 'new'), bridge('lan'), task('c', 'lan'), task('b', 'lan')],
    leases,
  );
  expect(allocated).toEqual(['n 172.19.16.2/20', 'c 172.19.0.4/20', 'b 172.19.0.3/20']);
});

test('moves only the bridge that conflicts with a cluster network', () => {
  const managerRecords = [bridge('lan'), task('a', 'lan'), bridge('next'), task('b', 'next')];
  const { allocated, displaced } = bridged(
    [...managerRecords, network('wide', { Subnets: ['172.19.0.0/24'] })],
    bridged(managerRecords).leases,
  );
  expect(allocated).toEqual(['a 172.19.32.2/20', 'b 172.19.16.2/20']);
  expect(displaced).toEqual(['a']);
});

test('rejects new tasks on a bridge that overlaps a host route, and moves the bridge once it is empty', () => {
  const [lan, a, b] = [bridge('lan'), task('a', 'lan'), task('b', 'lan')];
  const { leases } = bridged([lan, a], {}, []);
  expect(bridged([lan, a, b], leases)).toMatchObject({
    allocated: ['a 172.18.0.2/20'],
    rejected: [expect.stringMatching(/^b: .*overlaps/)],
  });
  expect(bridged([lan, b], leases).allocated).toEqual(['b 172.19.0.2/20']);
});

test('does not accept VXLAN traffic from nodes that share only a node-local network', () => {
  const other = {
    Kind: 'node',
    Network: 'lan' as NetworkId,
    ID: 'there' as NodeId,
    Addresses: [],
    DataPathAddr: '192.0.2.2',
  } as const;
  expect(bridged([network('lan', { Driver: { Name: 'macvlan' } }), other]).desired.members).toEqual([]);
});

test('gives a task on an IPv6-only network a default route even if it is also on an internal IPv4 network', () => {
  const networks = [
    network('six', { Subnets: ['fd00::/64'] }),
    network('inner', { Subnets: ['10.0.1.0/24'], Internal: true }),
  ];
  const { desired } = bridged([...networks, task('a', 'six'), task('a', 'inner')]);
  expect(desired.networks.at(-1)?.tasks).toMatchObject([{ addresses: ['172.19.0.2/20'], hasDefaultRoute: true }]);
});

test('rejects only the tasks that do not fit in a full subnet', () => {
  const { allocated, rejected } = bridged([
    bridge('lan', withSubnet('10.9.0.0/29', { IPRange: '10.9.0.2/32' })),
    task('a', 'lan'),
    task('b', 'lan'),
  ]);
  expect([allocated, rejected]).toEqual([['a 10.9.0.2/29'], [expect.stringMatching(/^b: .*no free address/)]]);
});

test.each([
  [withSubnet('172.18.3.0/24'), '172.18.3.0/24 overlaps 172.18.0.0/16'],
  [{ ConfigFrom: 'absent' }, 'configuration network "absent"'],
  [{ Options: { [MTU_OPTION]: '12' } }, 'between 68 and 65000 bytes'],
  [{ ...withSubnet('fd00::/64'), Options: { [MTU_OPTION]: '1200' } }, 'between 1280 and 65000 bytes'],
  [withSubnet('fe80::/64'), 'subnet fe80::/64'],
  [withSubnet('10.9.0.1/32'), 'too small'],
  [withSubnet('10.9.5.0/24', { IPRange: '10.9.5.0/16' }), 'is larger than subnet'],
  [withSubnet('10.9.5.0/24', { Gateway: '10.9.5.255' }), 'network or broadcast address'],
  [{ Options: { 'com.docker.network.bridge.enable_icc': 'false' } }, 'enable_icc of bridge networks'],
])('rejects the tasks and plans nothing if the settings are invalid (%#)', (settings, reason) => {
  const { desired, rejected } = bridged([bridge('lan', settings), task('a', 'lan')]);
  expect([desired.networks, rejected]).toEqual([[], [expect.stringContaining(reason)]]);
});

test.each([false, true])(
  'gives an IPv6-only task a gateway bridge that is internal if its network is (%s)',
  (Internal) => {
    const networks = [
      network('six', { Subnets: ['fd00::/64'], Internal }),
      network('four', { Subnets: ['10.0.1.0/24'] }),
    ];
    const { desired } = bridged([...networks, task('a', 'six'), task('both', 'six'), task('both', 'four')]);
    expect(desired.networks.at(-1)).toMatchObject({
      isInternal: Internal,
      tasks: [{ id: 'a', addresses: ['172.19.0.2/20'], hasDefaultRoute: !Internal, hasDnsRoute: Internal }],
    });
  },
);

test.each(['macvlan', 'ipvlan'])(
  'a task only on a %s network reaches a stub resolver through a gateway bridge',
  (Name) => {
    const records = [network('lan', { Driver: { Name, ConfigFrom: 'config' } }), task('a', 'lan')];
    expect(bridged(records).allocated).toEqual([]);
    const { allocated, leases } = bridged(records, {}, [], true);
    expect(allocated).toEqual(['a 172.18.0.2/20']);
    expect(bridged(records, leases, []).allocated).toEqual(allocated);
    expect(bridged([...records, bridge('own'), task('a', 'own')], {}, [], true).leases).not.toHaveProperty('4la');
  },
);

test.each([
  ['macvlan', false, 'route 4 default metric 2048 via 172.19.0.1 dev eth0'],
  ['ipvlan', false, 'route 4 default metric 2048 via 172.19.0.1 dev eth0'],
  ['macvlan', true, 'route 4 default via 172.19.0.1 dev eth0'],
  ['plugin', false, 'route 4 default via 172.19.0.1 dev eth0'],
])('beside a %s network (internal: %s), a task has: %s', (Name, Internal, route) => {
  const lan = network('lan', { Driver: { Name }, Internal });
  const { desired } = bridged([lan, task('a', 'lan'), bridge('own'), task('a', 'own')]);
  expect(planNode(desired).get('r-a')?.map(textOf)).toContain(route);
});
