import { expect, test } from 'vitest';
import type { NetworkFact, NetworkId, NodeId, PortConfig, ServiceId, TaskId } from '../../model/index.ts';
import { textOf } from './items.ts';
import { knownNetworks } from './build-desired-state.ts';
import { hasNetworks } from './desired-state.ts';
import { knownWithoutNft, planWithoutNft, wholeRelay } from './without-nft.ts';

const Network = 'ingress' as NetworkId;
const self = { owner: 'r', nodeId: 'here' as NodeId };
const [web, db] = ['web1' as TaskId, 'db1' as TaskId];
const ServiceID = 'web' as ServiceId;
const facts: readonly NetworkFact[] = [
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
const alone = new Map([
  [web, '169.254.0.1'],
  [db, '169.254.0.2'],
]);
const own = (...ports: readonly PortConfig[]) => ({ alone, hostPorts: new Map([[db, ports]]) });

test('without nft tasks have a link each, on which nothing is forwarded or led to loopback, and there are no rules', () => {
  const plan = planWithoutNft(knownWithoutNft(facts, self, own({ PublishedPort: 5432, TargetPort: 5432 })));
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

test('ports lead over these links, and one that a task has for itself stays its own', () => {
  const portsWith = (PublishedPort: number) =>
    wholeRelay(knownWithoutNft(facts, self, own({ PublishedPort, TargetPort: 5432 })))?.ports;
  const toDb = { own: [{ host: '169.254.0.2', port: 5432 }], others: [] };
  const toWeb = { own: [{ host: '169.254.0.1', port: 80 }], others: [] };
  expect(portsWith(15_432)).toEqual({ 'tcp/8080': toWeb, 'tcp/15432': toDb });
  expect(portsWith(8080)).toEqual({ 'tcp/8080': toDb });
});

test('a node without tasks has its part as long as a port is published', () => {
  const none = { alone: new Map(), hostPorts: new Map() };
  expect([facts, []].map((told) => hasNetworks(knownWithoutNft(told, self, none)))).toEqual([true, false]);
});

test('with nft a task that began without is alone no more where it has a network', () => {
  expect(knownNetworks(facts, self, own()).alone.map(({ id }) => id)).toEqual([db]);
});
