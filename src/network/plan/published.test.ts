import { expect, test } from 'vitest';
import type { EndpointRecord, MeshMode, NetworkId, NodeId, ServiceId, TaskId } from '../../model/index.ts';
import { buildDesiredState } from './build-desired-state.ts';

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
] as const)('chooses the backends and client address handling for mesh mode %s', (mode, preservesClientIp, backends) => {
  const { networks } = buildDesiredState(records(mode), { owner: 'r', nodeId: here }, noAllocations);
  expect(networks[0]?.published).toMatchObject([{ preservesClientIp, backends: backends.map((address) => [address]) }]);
});
