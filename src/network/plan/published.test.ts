import { expect, test } from 'vitest';
import type { MeshMode, NetworkFact, NetworkId, NodeId, ServiceId, TaskId } from '../../model/index.ts';
import { knownNetworks } from './build-desired-state.ts';

const Network = 'ingress' as NetworkId;
const [here, there] = ['here' as NodeId, 'there' as NodeId];
const nothing = { alone: new Map(), hostPorts: new Map() };

/** The network of published ports with a task on each of two nodes, as the first one is told. */
function facts(Mode: MeshMode): readonly NetworkFact[] {
  const ServiceID = 'web' as ServiceId;
  const task = (NodeID: NodeId, last: number): NetworkFact => ({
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

test('no client is led to a node whose kernel is in no network', () => {
  const node = {
    Kind: 'node',
    Network,
    ID: there,
    Addresses: [],
    DataPathAddr: '192.0.2.2',
    LacksNetworks: true,
  } as const;
  const { networks } = knownNetworks([...facts('keep'), node], { owner: 'r', nodeId: here }, nothing);
  expect(networks[0]?.published).toMatchObject([{ backends: [['10.0.0.3/24']] }]);
});

test.each([
  ['keep', true, ['10.0.0.3/24', '10.0.0.4/24']],
  ['snat', false, ['10.0.0.3/24', '10.0.0.4/24']],
  ['local', true, ['10.0.0.3/24']],
] as const)('clients of a port that is published as %s', (mode, keepsClient, backends) => {
  const { networks } = knownNetworks(facts(mode), { owner: 'r', nodeId: here }, nothing);
  expect(networks[0]?.published).toMatchObject([{ keepsClient, backends: backends.map((address) => [address]) }]);
});
