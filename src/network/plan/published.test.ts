import { expect, test } from 'vitest';
import {
  type EndpointRecord,
  endpointRecordKey,
  type MeshMode,
  type NetworkId,
  type NodeId,
  type ServiceId,
  type TaskId,
} from '../../model/index.ts';
import { buildDesiredState } from './build-desired-state.ts';
import { flushStaleConnections } from './conntrack.ts';
import { probePaths, withoutUnreachableBackends } from './peer-probes.ts';
import { withoutBlockedNetworks } from './removed-networks.ts';

const Network = 'ingress' as NetworkId;
const [here, there] = ['here' as NodeId, 'there' as NodeId];
const noAllocations = { defaultBridgeAddresses: new Map(), hostPorts: new Map() };

/** Returns the first node's records for an ingress network with one task on each of two nodes. */
function records(Mode: MeshMode): readonly EndpointRecord[] {
  const ServiceID = 'web' as ServiceId;
  const task = (NodeID: NodeId, last: number): EndpointRecord => ({
    ...{ Kind: 'task', Network, ID: `on${NodeID}` as TaskId, NodeID, ServiceID, Interface: 0, Slot: last },
    Addresses: [`10.0.0.${last}/24`],
    IsServing: true,
  });
  const Ports = [{ Protocol: 'tcp', PublishedPort: 8080, TargetPort: 80, Mode }] as const;
  return [
    {
      Kind: 'network',
      Name: 'ingress',
      Network,
      VxlanID: 4096,
      DataPathPort: 4789,
      Subnets: ['10.0.0.0/24'],
      Internal: false,
      Ingress: true,
    },
    { Kind: 'service', Network, ID: ServiceID, Names: ['web'], VirtualIPs: [], Balance: 'round-robin', Ports },
    task(here, 3),
    task(there, 4),
  ];
}

test('excludes backends on a node that does not support overlay networks', () => {
  const node = {
    Kind: 'node',
    Network,
    ID: there,
    Addresses: [],
    DataPathAddr: '192.0.2.2',
    OverlayUnsupported: true,
  } as const;
  const { networks } = buildDesiredState([...records('keep'), node], { owner: 'r', nodeId: here }, noAllocations);
  expect(networks[0]?.published).toMatchObject([{ backends: [['10.0.0.3/24']] }]);
});

test.each([
  ['keep', true, ['10.0.0.3/24', '10.0.0.4/24']],
  ['snat', false, ['10.0.0.3/24', '10.0.0.4/24']],
  ['local', true, ['10.0.0.3/24']],
] as const)(
  'chooses the backends and client address handling for mesh mode %s',
  (mode, preservesClientIp, backends) => {
    const { networks } = buildDesiredState(records(mode), { owner: 'r', nodeId: here }, noAllocations);
    expect(networks[0]?.published).toMatchObject([
      { preservesClientIp, backends: backends.map((address) => [address]) },
    ]);
  },
);

const byKey = (list: readonly EndpointRecord[]) => new Map(list.map((record) => [endpointRecordKey(record), record]));
const nodes = [here, there].map(
  (ID, index): EndpointRecord => ({
    Kind: 'node',
    Network,
    ID,
    Addresses: [`10.0.0.1${index}/24`],
    DataPathAddr: `192.0.2.${index + 1}`,
  }),
);

function desiredWithout(...unreachable: readonly NodeId[]) {
  const unreachableNodes = new Set(unreachable);
  const effective = withoutUnreachableBackends(byKey([...records('keep'), ...nodes]), unreachableNodes);
  return buildDesiredState(effective.values(), { owner: 'r', nodeId: here, unreachableNodes }, noAllocations);
}

test('excludes the backends on an unreachable node and rebalances their UDP flows, but keeps probing the node', () => {
  const desired = desiredWithout(there);
  expect(desired.networks[0]?.published).toMatchObject([{ backends: [['10.0.0.3/24']] }]);
  expect(flushStaleConnections(desiredWithout(), desired)).toMatchObject([
    { namespace: 'r-net-ingress', text: expect.stringContaining('-r 10.0.0.4 -p udp') },
  ]);
  expect(probePaths(desired)).toEqual(new Map([[there, [{ peer: '10.0.0.11', self: '10.0.0.10' }]]]));
});

test('keeps the last backends of a service even if their nodes are unreachable', () => {
  expect(desiredWithout(here, there).networks[0]?.published?.[0]?.backends).toHaveLength(2);
});

test('sends no probes into a subnet that the host routes elsewhere', () => {
  expect(probePaths({ ...desiredWithout(), hostRoutes: ['10.0.0.0/16'] }).size).toBe(0);
});

test('keeps the ingress network for the tasks of a removed service', () => {
  const remaining = records('keep').filter(({ Kind }) => Kind !== 'service');
  const { networks } = buildDesiredState(remaining, { owner: 'r', nodeId: here }, noAllocations);
  expect(networks).toMatchObject([{ published: [], tasks: [{ hasDefaultRoute: true }] }]);
});

test('delays a network whose subnet overlaps a removed network with stopping tasks', () => {
  const network = (id: string, subnet: string) =>
    ({
      Kind: 'network',
      Network: id as NetworkId,
      Name: id,
      VxlanID: 4097,
      DataPathPort: 4789,
      Subnets: [subnet],
      Internal: false,
      Ingress: false,
    }) as const;
  const all = [
    { ...network('old', '10.1.0.0/24'), IsRemoved: true } as const,
    network('new', '10.1.0.0/16'),
    network('other', '10.2.0.0/24'),
  ];
  expect([...withoutBlockedNetworks(byKey(all)).keys()]).toEqual(['old', 'other']);
});
