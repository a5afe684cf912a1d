import { expect, test } from 'vitest';
import { type FakeAgent, node, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { put, serviceObject, write } from '../../../../test/support/store/fixtures.ts';
import type { Network, NetworkId, NodeId, ServiceSpec, Task } from '../../../model/index.ts';

const demo = 'demo' as NetworkId;
const attached = (last: number) => [{ Network: demo, Addresses: [`10.0.1.${last}/24`] }];

/** What an agent was told of networks since the last look; `-` before what is no more. */
function news(agent: FakeAgent): readonly string[] {
  const told = agent.heard.splice(0).flatMap((message) => {
    if (message.kind !== 'assignments') return [];
    const { facts = [], removedFacts = [] } = message.assignments;
    const texts = facts.map((fact) => {
      if (fact.Kind === 'network') return `${fact.Network} ${fact.VxlanID}`;
      return `${fact.ID}${fact.Kind === 'task' && fact.IsServing ? ' serves' : ''}`;
    });
    return [...texts, ...removedFacts.map((key) => `-${key}`)];
  });
  return told.sort();
}

const networkObject = (Spec: Network['Spec']): Network => ({
  ID: demo,
  Version: { Index: 0 },
  CreatedAt: '2026-01-01T00:00:00Z',
  UpdatedAt: '2026-01-01T00:00:00Z',
  Spec,
  Allocated: {
    IPAM: { Config: [{ Subnet: '10.0.1.0/24' }] },
    Options: { 'com.docker.network.driver.overlay.vxlanid_list': '4097' },
  },
  Internal: { Revision: 0 },
});

/** Three nodes and a service of two tasks in a network; node1 runs the first. */
function world(more: ServiceSpec['TaskTemplate'] = {}) {
  const spec = { TaskTemplate: { Networks: [{ Target: demo }], ...more } };
  const tasks = [{ state: 'running' as const, node: 'node1' }, {}];
  const world = setUp({ nodes: 3, service: { replicas: 2, spec }, tasks });
  const { store } = world;
  write(store, [{ kind: 'put', table: 'network', object: networkObject({ Name: 'demo', Driver: 'overlay' }) }]);
  const change = (id: string, more: Partial<Task>) => {
    const task = store.get('task', id);
    if (task !== undefined) write(store, [put('task', { ...task, ...more })]);
  };
  /** Gives the node an address in the network, or takes it. */
  const attach = (id: string, last?: number) => {
    const { Status, Internal, ...rest } = node(store, id);
    const Attachments = last === undefined ? [] : attached(last);
    const Addr = `192.0.2.${id.slice(-1)}`;
    write(store, [put('node', { ...rest, Status: { ...Status, Addr }, Internal: { ...Internal, Attachments } })]);
  };
  change('task1', { NetworksAttachments: attached(11) });
  attach('node1', 1);
  return { ...world, change, attach };
}

test('a node hears all of a network when it becomes part of it, what changes there, and that it has left', async () => {
  const { attach, change, join } = world();
  const [first, second] = [await join('node1'), await join('node2')];
  expect(news(first)).toEqual([]);
  attach('node2', 2);
  await settle();
  expect(news(second)).toEqual(['demo 4097', 'node1', 'node2', 'service1', 'task1 serves']);
  expect(news(first)).toEqual(['node2']);
  change('task2', { NodeID: node2, NetworksAttachments: attached(12), Status: status('assigned') });
  await settle();
  expect(news(first)).toEqual(['task2']);
  change('task2', { Status: status('preparing') });
  await settle();
  expect(news(first)).toEqual([]);
  change('task2', { Status: status('running') });
  change('task1', { DesiredState: 'shutdown' });
  await settle();
  expect(news(first)).toEqual(['task1', 'task2 serves']);
  change('task2', { Status: { ...status('running'), IsFailing: true } });
  await settle();
  expect(news(first)).toEqual(['task2']);
  change('task1', { Status: status('shutdown') });
  attach('node2');
  await settle();
  expect(news(second)).toContain('-demo');
  expect(news(first)).toEqual(['-demo node node2', '-demo task task1']);
});

test('a session begins with all that there is, and nodes elsewhere hear nothing', async () => {
  const { connect, join, change } = world();
  const other = await join('node3');
  const agent = connect();
  agent.open('node1');
  await settle();
  expect(news(agent)).toEqual(['demo 4097', 'node1', 'service1', 'task1 serves']);
  change('task1', { DesiredState: 'shutdown' });
  await settle();
  expect(news(agent)).toEqual(['task1']);
  expect(news(other)).toEqual([]);
});

test('a service tells how its connections are spread', async () => {
  const { connect, store } = world();
  const service = store.get('service', 'service1');
  if (service === undefined) throw new Error('no service');
  write(store, [put('service', { ...service, Spec: { ...service.Spec, Labels: { 'ruche.lb': 'source' } } })]);
  const agent = connect();
  agent.open('node1');
  await settle();
  const facts = agent.heard.flatMap((message) =>
    message.kind === 'assignments' ? (message.assignments.facts ?? []) : [],
  );
  expect(facts.find(({ Kind }) => Kind === 'service')).toMatchObject({ Balance: 'source' });
});

test.each([
  [
    'a task tells whom its spec wants to be asked for names, but for those in its own container',
    '127.0.0.1',
    ['192.0.2.53'],
  ],
  ['and nobody where one is in its own networks: it asks them by itself', '10.0.1.53', undefined],
])('%s', async (_rule, other, NameServers) => {
  const DNSConfig = { Nameservers: [other, '192.0.2.53'] };
  const { connect } = world({ ContainerSpec: { Image: 'web', DNSConfig } });
  const agent = connect();
  agent.open('node1');
  await settle();
  const facts = agent.heard.flatMap((message) =>
    message.kind === 'assignments' ? (message.assignments.facts ?? []) : [],
  );
  expect(facts.find((fact) => fact.Kind === 'task')?.NameServers).toEqual(NameServers);
});

test('in an encrypted network nodes hear each other’s keys, and when they change', async () => {
  const { attach, join, store } = world();
  const Spec = { Name: 'demo', Driver: 'overlay', Options: { encrypted: '' } };
  write(store, [{ kind: 'put', table: 'network', object: networkObject(Spec) }]);
  attach('node2', 2);
  const agent = await join('node1');
  agent.heard.splice(0);
  const keys = [{ Slot: 0, PublicKey: `${'A'.repeat(43)}=` }] as const;
  const { Description, ...rest } = node(store, 'node2');
  write(store, [put('node', { ...rest, Description: { ...Description, Internal: { TunnelKeys: keys } } })]);
  await settle();
  const facts = agent.heard.flatMap((message) =>
    message.kind === 'assignments' ? (message.assignments.facts ?? []) : [],
  );
  expect(facts).toMatchObject([{ Kind: 'node', ID: node2, TunnelKeys: keys }]);
});

test('of the network of published ports nodes hear while there is one', async () => {
  const { join, store } = setUp({ nodes: 2 });
  const Spec = { Name: 'ingress', Driver: 'overlay', Ingress: true };
  write(store, [{ kind: 'put', table: 'network', object: networkObject(Spec) }]);
  for (const id of ['node1', 'node2']) {
    const { Status, Internal, ...rest } = node(store, id);
    const attachments = { ...Internal, Attachments: attached(Number(id.slice(-1))) };
    write(store, [
      put('node', { ...rest, Status: { ...Status, Addr: `192.0.2.${id.slice(-1)}` }, Internal: attachments }),
    ]);
  }
  const agent = await join('node1');
  const EndpointSpec = { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] };
  const service = serviceObject({ id: 'web', name: 'web', spec: { EndpointSpec } });
  expect(news(agent)).toEqual([]);
  write(store, [put('service', service)]);
  await settle();
  expect(news(agent)).toEqual(['demo 4097', 'node1']);
  write(store, [{ kind: 'remove', table: 'service', id: service.ID }]);
  await settle();
  expect(news(agent)).toEqual(['-demo']);
});

const node2 = 'node2' as NodeId;
const status = (State: Task['Status']['State']) => ({ Timestamp: '2026-01-01T00:00:00Z', State, Message: '' });
