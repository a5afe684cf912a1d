import { expect, test } from 'vitest';
import type { EndpointRecord, NetworkId, NodeId, PortConfig, ServiceId, TaskId } from '../../model/index.ts';
import { buildDesiredState } from './build-desired-state.ts';
import { hasNetworks } from './desired-state.ts';
import { textOf } from './items.ts';
import { desiredStateWithoutNft, planWithoutNft, relayWithHostPorts } from './without-nft.ts';

const Network = 'ingress' as NetworkId;
const self = { owner: 'r', nodeId: 'here' as NodeId };
const [web, db] = ['web1' as TaskId, 'db1' as TaskId];
const ServiceID = 'web' as ServiceId;
const records: readonly EndpointRecord[] = [
  {
    ...{ Kind: 'network', Network, Name: 'ingress', VxlanID: 4096, DataPathPort: 4789, Subnets: ['10.0.0.0/24'] },
    ...{ Internal: false, Ingress: true },
  },
  {
    ...{ Kind: 'service', Network, ID: ServiceID, Names: ['web'], VirtualIPs: [], Balance: 'round-robin' },
    Ports: [{ Protocol: 'tcp', PublishedPort: 8080, TargetPort: 80, Mode: 'keep' }],
  },
  {
    ...{ Kind: 'task', Network, ID: web, NodeID: self.nodeId, ServiceID, Addresses: ['10.0.0.3/24'] },
    ...{ Interface: 0, Slot: 1, IsServing: true },
  },
];
const linkAddresses = new Map([
  [web, '169.254.0.1'],
  [db, '169.254.0.2'],
]);
const localTasks = (...ports: readonly PortConfig[]) => ({
  defaultBridgeAddresses: linkAddresses,
  hostPorts: new Map([[db, ports]]),
});

test('without nft, gives each task its own link with forwarding disabled and installs no rules', () => {
  const plan = planWithoutNft(
    desiredStateWithoutNft(records, self, localTasks({ PublishedPort: 5432, TargetPort: 5432 })),
  );
  expect([...plan.keys()]).toEqual(['', 'r-db1', 'r-web1']);
  const items = [...plan.values()].flat();
  expect(items.filter(({ kind }) => kind === 'rules' || kind === 'setting').map(textOf)).toEqual(
    [db, web].flatMap((id) => [
      `setting ipv6/conf/ruche._${id}/disable_ipv6 = 1`,
      `setting ipv4/conf/ruche._${id}/forwarding = 0`,
      `setting ipv4/conf/ruche._${id}/rp_filter = 1`,
    ]),
  );
});

test('relays ports over the task links, and prefers a host-mode port to an ingress port', () => {
  const portsWith = (PublishedPort: number) =>
    relayWithHostPorts(desiredStateWithoutNft(records, self, localTasks({ PublishedPort, TargetPort: 5432 })))?.ports;
  const toDb = { local: [{ host: '169.254.0.2', port: 5432 }], remote: [] };
  const toWeb = { local: [{ host: '169.254.0.1', port: 80 }], remote: [] };
  expect(portsWith(15_432)).toEqual({ 'tcp/8080': toWeb, 'tcp/15432': toDb });
  expect(portsWith(8080)).toEqual({ 'tcp/8080': toDb });
});

test('manages networking on a node without tasks only while a port is published', () => {
  const none = { defaultBridgeAddresses: new Map(), hostPorts: new Map() };
  expect([records, []].map((nodeRecords) => hasNetworks(desiredStateWithoutNft(nodeRecords, self, none)))).toEqual([
    true,
    false,
  ]);
});

test('with nft, drops the default link of a task that started without nft and has a network', () => {
  expect(buildDesiredState(records, self, localTasks()).defaultBridgeTasks.map(({ id }) => id)).toEqual([db]);
});
