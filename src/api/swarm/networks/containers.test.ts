import { expect, test } from 'vitest';
import { cluster, put, write } from '../../../../test/support/store/fixtures.ts';
import {
  type ContainerId,
  type Network,
  type NetworkId,
  NO_SERVICE,
  type NodeEnd,
  type NodeId,
} from '../../../model/index.ts';
import { containersOn, shownOnWorker } from './containers.ts';

const front = 'front' as NetworkId;
const at = (last: number) => [{ Network: front, Addresses: [`10.0.1.${last}/24`, `fd00::${last}/64`] }];

test('a node shows its own containers on a network, by hand or of services, and its own end', () => {
  const running = (node: string, id: string) => ({
    ...{ node, state: 'running' as const },
    status: { ContainerStatus: { ContainerID: id as ContainerId, PID: 1 } },
  });
  const store = cluster({
    nodes: [{ internal: { Attachments: at(2) } }, {}],
    service: { name: 'web' },
    tasks: [running('node1', 'c1'), running('node2', 'c2'), { ...running('node1', 'c3'), state: 'complete' }],
  });
  const tasks = [...store.list('task')].map((task, index) => ({ ...task, NetworksAttachments: at(11 + index) }));
  const [web] = tasks;
  if (web === undefined) throw new Error('there are tasks');
  const Attachment = { Network: front, ContainerID: 'c4', Names: ['mine', 'db'] };
  const byHand = { ...web, ID: 'task4' as never, ServiceID: NO_SERVICE, NetworksAttachments: at(14) };
  write(store, [
    ...tasks.map((task) => put('task', task)),
    put('task', { ...byHand, Internal: { ...web.Internal, Attachment } }),
  ]);
  const network = { ID: front, Spec: { Name: 'front' } } as Network;
  const shown = (Name: string, last: number, hex: string) => ({
    ...{ Name, EndpointID: '', MacAddress: `02:42:0a:00:01:${hex}` },
    ...{ IPv4Address: `10.0.1.${last}/24`, IPv6Address: `fd00::${last}/64` },
  });
  expect(containersOn(store, network, 'node1' as NodeId)).toEqual({
    c1: shown('web.1.task1', 11, '0b'),
    c4: shown('mine', 14, '0e'),
    'lb-front': shown('front-endpoint', 2, '02'),
  });
  expect(containersOn(store, network, 'node2' as NodeId)).toEqual({ c2: shown('web.2.task2', 12, '0c') });
  expect(
    Object.keys(
      containersOn(store, { ID: front, Spec: { Name: 'ingress', Ingress: true } } as Network, 'node1' as NodeId),
    ),
  ).toContain('ingress-sbox');
});

test('on a network to which nodes give the addresses no others are made up', () => {
  const there = [{ Network: front, Addresses: [] }];
  const store = cluster({
    nodes: [{ internal: { Attachments: there } }],
    service: { name: 'web' },
    tasks: [
      { node: 'node1', state: 'running', status: { ContainerStatus: { ContainerID: 'c1' as ContainerId, PID: 1 } } },
    ],
  });
  write(
    store,
    [...store.list('task')].map((task) => put('task', { ...task, NetworksAttachments: there })),
  );
  const lan = { ID: front, Spec: { Name: 'lan', Driver: 'macvlan' } } as Network;
  expect(containersOn(store, lan, 'node1' as NodeId)).toEqual({
    c1: { Name: 'web.1.task1', EndpointID: '', MacAddress: '', IPv4Address: '', IPv6Address: '' },
  });
});

const end = (Name: string, Ingress: boolean, third: number): NodeEnd => ({
  network: {
    ...{ Kind: 'network', Network: `${Name}-id` as NetworkId, Name, Ingress, Internal: false },
    ...{ VxlanID: 4096 + third, DataPathPort: 4789, Subnets: [`10.0.${third}.0/24`] },
  },
  addresses: [`10.0.${third}.3/24`],
});
const ends = [end('ingress', true, 0), end('front', false, 1)];

test.each(['ingress', 'ingress-id'])('a worker without containers in %s shows its own end there', (text) => {
  expect(shownOnWorker(undefined, text, ends)).toMatchObject({
    ...{ Name: 'ingress', Id: 'ingress-id', Scope: 'swarm', Ingress: true },
    IPAM: { Config: [{ Subnet: '10.0.0.0/24' }] },
    Containers: { 'ingress-sbox': { Name: 'ingress-endpoint', IPv4Address: '10.0.0.3/24' } },
  });
});

test('other networks it shows as far as its engine has them, and the engine’s own as they are', () => {
  expect(shownOnWorker(undefined, 'front', ends)).toBeUndefined();
  expect(shownOnWorker({ Id: 'front-id', Containers: { c1: {} } }, 'front', ends)?.Containers).toEqual({
    c1: {},
    'lb-front': expect.objectContaining({ Name: 'front-endpoint', IPv4Address: '10.0.1.3/24' }),
  });
  const own = { Id: 'other', Name: 'ingress' };
  expect(shownOnWorker(own, 'ingress', ends)).toBe(own);
});
