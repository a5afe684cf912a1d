import { expect, test } from 'vitest';
import { cluster, put, write } from '../../../../../test/support/store/fixtures.ts';
import {
  type ContainerId,
  type Network,
  type NetworkId,
  NO_SERVICE,
  type NodeId,
  type NodeNetworkAttachment,
} from '../../../../model/index.ts';
import { containersOn, networkOnWorker } from './containers.ts';

const front = 'front' as NetworkId;
const attachments = (lastOctet: number) => [
  { Network: front, Addresses: [`10.0.1.${lastOctet}/24`, `fd00::${lastOctet}/64`] },
];

test("lists the node's service containers, standalone containers and load balancer endpoint", () => {
  const running = (node: string, id: string) => ({
    ...{ node, state: 'running' as const },
    status: { ContainerStatus: { ContainerID: id as ContainerId, PID: 1 } },
  });
  const store = cluster({
    nodes: [{ internal: { Attachments: attachments(2) } }, {}],
    service: { name: 'web' },
    tasks: [running('node1', 'c1'), running('node2', 'c2'), { ...running('node1', 'c3'), state: 'complete' }],
  });
  const tasks = [...store.list('task')].map((task, index) => ({
    ...task,
    NetworksAttachments: attachments(11 + index),
  }));
  const [web] = tasks;
  if (web === undefined) throw new Error('expected at least one task');
  const Attachment = { Network: front, ContainerID: 'c4', Names: ['mine', 'db'] };
  const standalone = { ...web, ID: 'task4' as never, ServiceID: NO_SERVICE, NetworksAttachments: attachments(14) };
  write(store, [
    ...tasks.map((task) => put('task', task)),
    put('task', { ...standalone, Internal: { ...web.Internal, Attachment } }),
  ]);
  const network = { ID: front, Spec: { Name: 'front' } } as Network;
  const entry = (Name: string, lastOctet: number, hex: string) => ({
    ...{ Name, EndpointID: '', MacAddress: `02:42:0a:00:01:${hex}` },
    ...{ IPv4Address: `10.0.1.${lastOctet}/24`, IPv6Address: `fd00::${lastOctet}/64` },
  });
  expect(containersOn(store, network, 'node1' as NodeId)).toEqual({
    c1: entry('web.1.task1', 11, '0b'),
    c4: entry('mine', 14, '0e'),
    'lb-front': entry('front-endpoint', 2, '02'),
  });
  expect(containersOn(store, network, 'node2' as NodeId)).toEqual({ c2: entry('web.2.task2', 12, '0c') });
  expect(
    Object.keys(
      containersOn(store, { ID: front, Spec: { Name: 'ingress', Ingress: true } } as Network, 'node1' as NodeId),
    ),
  ).toContain('ingress-sbox');
});

test('reports no addresses on a network whose addresses are allocated by each node', () => {
  const unaddressed = [{ Network: front, Addresses: [] }];
  const store = cluster({
    nodes: [{ internal: { Attachments: unaddressed } }],
    service: { name: 'web' },
    tasks: [
      { node: 'node1', state: 'running', status: { ContainerStatus: { ContainerID: 'c1' as ContainerId, PID: 1 } } },
    ],
  });
  write(
    store,
    [...store.list('task')].map((task) => put('task', { ...task, NetworksAttachments: unaddressed })),
  );
  const lan = { ID: front, Spec: { Name: 'lan', Driver: 'macvlan' } } as Network;
  expect(containersOn(store, lan, 'node1' as NodeId)).toEqual({
    c1: { Name: 'web.1.task1', EndpointID: '', MacAddress: '', IPv4Address: '', IPv6Address: '' },
  });
});

const nodeEndpoint = (Name: string, Ingress: boolean, thirdOctet: number): NodeNetworkAttachment => ({
  network: {
    ...{ Kind: 'network', Network: `${Name}-id` as NetworkId, Name, Ingress, Internal: false },
    ...{ VxlanID: 4096 + thirdOctet, DataPathPort: 4789, Subnets: [`10.0.${thirdOctet}.0/24`] },
  },
  addresses: [`10.0.${thirdOctet}.3/24`],
});
const nodeEndpoints = [nodeEndpoint('ingress', true, 0), nodeEndpoint('front', false, 1)];

test.each(['ingress', 'ingress-id'])(
  'reports the node endpoint on %s when a worker has no containers there',
  (text) => {
    expect(networkOnWorker(undefined, text, nodeEndpoints)).toMatchObject({
      ...{ Name: 'ingress', Id: 'ingress-id', Scope: 'swarm', Ingress: true },
      IPAM: { Config: [{ Subnet: '10.0.0.0/24' }] },
      Containers: { 'ingress-sbox': { Name: 'ingress-endpoint', IPv4Address: '10.0.0.3/24' } },
    });
  },
);

test('reports other swarm networks only if the engine has them, and leaves local networks unchanged', () => {
  expect(networkOnWorker(undefined, 'front', nodeEndpoints)).toBeUndefined();
  expect(networkOnWorker({ Id: 'front-id', Containers: { c1: {} } }, 'front', nodeEndpoints)?.Containers).toEqual({
    c1: {},
    'lb-front': expect.objectContaining({ Name: 'front-endpoint', IPv4Address: '10.0.1.3/24' }),
  });
  const local = { Id: 'other', Name: 'ingress' };
  expect(networkOnWorker(local, 'ingress', nodeEndpoints)).toBe(local);
});
