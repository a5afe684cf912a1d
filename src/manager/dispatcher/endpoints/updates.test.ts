import { expect, test, vi } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { type FakeAgent, node, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { put, serviceObject, write } from '../../../../test/support/store/fixtures.ts';
import { attach as attachContainer } from '../../../control/index.ts';
import {
  ACME_ACCOUNT_ID,
  type Network,
  type NetworkId,
  type NodeId,
  type ServiceSpec,
  type Task,
  type TaskInNetwork,
} from '../../../model/index.ts';
import { taskRecords } from './records.ts';

const demo = 'demo' as NetworkId;
const attached = (last: number) => [{ Network: demo, Addresses: [`10.0.1.${last}/24`] }];

/** Returns the record updates that an agent has received since the last call. Removals are prefixed with `-`. */
function recordUpdates(agent: FakeAgent): readonly string[] {
  const updates = agent.received.splice(0).flatMap((message) => {
    if (message.kind !== 'assignments') return [];
    const { records = [], removedRecords = [] } = message.assignments;
    const texts = records.map((record) => {
      if (record.Kind === 'network') return `${record.Network} ${record.VxlanID}`;
      return `${record.ID}${record.Kind === 'task' && record.IsServing ? ' serves' : ''}`;
    });
    return [...texts, ...removedRecords.map((key) => `-${key}`)];
  });
  return updates.sort();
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

/** Sets up three nodes and a service with two tasks on one network. The first task runs on node1. */
function world(overrides: ServiceSpec['TaskTemplate'] = {}) {
  const spec = { TaskTemplate: { Networks: [{ Target: demo }], ...overrides } };
  const tasks = [{ state: 'running' as const, node: 'node1' }, {}];
  const fixture = setUp({ nodes: 3, service: { replicas: 2, spec }, tasks });
  const { store } = fixture;
  write(store, [{ kind: 'put', table: 'network', object: networkObject({ Name: 'demo', Driver: 'overlay' }) }]);
  const change = (id: string, overrides: Partial<Task>) => {
    const task = store.get('task', id);
    if (task !== undefined) write(store, [put('task', { ...task, ...overrides })]);
  };
  /** Attaches the node to the network, or detaches it if `last` is omitted. */
  const attach = (id: string, last?: number) => {
    const { Status, Internal, ...rest } = node(store, id);
    const Attachments = last === undefined ? [] : attached(last);
    const Addr = `192.0.2.${id.slice(-1)}`;
    write(store, [put('node', { ...rest, Status: { ...Status, Addr }, Internal: { ...Internal, Attachments } })]);
  };
  change('task1', { NetworksAttachments: attached(11) });
  attach('node1', 1);
  return { ...fixture, change, attach };
}

test('sends a node all records when it joins a network, then changes, and a removal when it leaves', async () => {
  const { attach, change, join } = world();
  const [first, second] = [await join('node1'), await join('node2')];
  expect(recordUpdates(first)).toEqual([]);
  attach('node2', 2);
  await settle();
  expect(recordUpdates(second)).toEqual(['demo 4097', 'node1', 'node2', 'service1', 'task1 serves']);
  expect(recordUpdates(first)).toEqual(['node2']);
  change('task2', { NodeID: node2, NetworksAttachments: attached(12), Status: status('assigned') });
  await settle();
  expect(recordUpdates(first)).toEqual(['task2']);
  change('task2', { Status: status('preparing') });
  await settle();
  expect(recordUpdates(first)).toEqual([]);
  change('task2', { Status: status('running') });
  change('task1', { DesiredState: 'shutdown' });
  await settle();
  expect(recordUpdates(first)).toEqual(['task1', 'task2 serves']);
  change('task2', { Status: { ...status('running'), IsFailing: true } });
  await settle();
  expect(recordUpdates(first)).toEqual(['task2']);
  change('task1', { Status: status('shutdown') });
  attach('node2');
  await settle();
  expect(recordUpdates(second)).toContain('-demo');
  expect(recordUpdates(first)).toEqual(['-demo node node2', '-demo task task1']);
});

test('does not scan the nodes or tasks when a node joins a network or opens a session', async () => {
  const { attach, join, store } = world();
  await join('node2');
  const scans = [vi.spyOn(store, 'list'), vi.spyOn(store, 'tasksOfService')] as const;
  attach('node2', 2);
  await join('node1');
  expect(scans[0].mock.calls.filter(([table]) => table === 'node' || table === 'task')).toEqual([]);
  expect(scans[1]).not.toHaveBeenCalled();
});

test('removes the records that a node missed if it leaves and rejoins a network between two updates', async () => {
  const { attach, change, join } = world();
  attach('node2', 2);
  const agent = await join('node2');
  attach('node2');
  change('task1', { Status: status('shutdown') });
  attach('node2', 2);
  await settle();
  expect(recordUpdates(agent)).toEqual(['-demo task task1', 'demo 4097', 'node1', 'node2', 'service1']);
});

test('sends all records to a new session and none to nodes outside the network', async () => {
  const { connect, join, change } = world();
  const other = await join('node3');
  const agent = connect();
  agent.open('node1');
  await settle();
  expect(recordUpdates(agent)).toEqual(['demo 4097', 'node1', 'service1', 'task1 serves']);
  change('task1', { DesiredState: 'shutdown' });
  await settle();
  expect(recordUpdates(agent)).toEqual(['task1']);
  expect(recordUpdates(other)).toEqual([]);
});

test('includes the load balancing algorithm in a service record', async () => {
  const { connect, store } = world();
  const service = store.get('service', 'service1');
  if (service === undefined) throw new Error('service not found');
  write(store, [put('service', { ...service, Spec: { ...service.Spec, Labels: { 'ruche.lb': 'source' } } })]);
  const agent = connect();
  agent.open('node1');
  await settle();
  const records = agent.received.flatMap((message) =>
    message.kind === 'assignments' ? (message.assignments.records ?? []) : [],
  );
  expect(records.find(({ Kind }) => Kind === 'service')).toMatchObject({ Balance: 'source' });
});

test.each([
  ["includes a task's configured DNS servers, except loopback addresses", '127.0.0.1', ['192.0.2.53']],
  ["omits a task's DNS servers if one of them is on the task's own networks", '10.0.1.53', []],
])('%s', async (_rule, other, NameServers) => {
  const DNSConfig = { Nameservers: [other, '192.0.2.53'] };
  const { connect } = world({ ContainerSpec: { Image: 'web', DNSConfig } });
  const agent = connect();
  agent.open('node1');
  await settle();
  const records = agent.received.flatMap((message) =>
    message.kind === 'assignments' ? (message.assignments.records ?? []) : [],
  );
  expect(records.find((record) => record.Kind === 'task')?.NameServers).toEqual(NameServers);
});

test("sends a node's tunnel keys on an encrypted network when they change", async () => {
  const { attach, join, store } = world();
  const Spec = { Name: 'demo', Driver: 'overlay', Options: { encrypted: '' } };
  write(store, [{ kind: 'put', table: 'network', object: networkObject(Spec) }]);
  attach('node2', 2);
  const agent = await join('node1');
  agent.received.splice(0);
  const keys = [{ Slot: 0, PublicKey: `${'A'.repeat(43)}=` }] as const;
  const { Description, ...rest } = node(store, 'node2');
  write(store, [put('node', { ...rest, Description: { ...Description, Internal: { TunnelKeys: keys } } })]);
  await settle();
  const records = agent.received.flatMap((message) =>
    message.kind === 'assignments' ? (message.assignments.records ?? []) : [],
  );
  expect(records).toMatchObject([{ Kind: 'node', ID: node2, TunnelKeys: keys }]);
});

test('sends ingress network records only while a port is published', async () => {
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
  expect(recordUpdates(agent)).toEqual([]);
  write(store, [put('service', service)]);
  await settle();
  expect(recordUpdates(agent)).toEqual(['demo 4097', 'node1']);
  write(store, [{ kind: 'remove', table: 'service', id: service.ID }]);
  await settle();
  expect(recordUpdates(agent)).toEqual(['-demo']);
});

const node2 = 'node2' as NodeId;
const status = (State: Task['Status']['State']) => ({ Timestamp: '2026-01-01T00:00:00Z', State, Message: '' });

test('publishes a starting task only while its service has the label, and always sends its hostname', async () => {
  const { change, join, store } = world({ ContainerSpec: { Image: 'db', Hostname: 'member-{{.Task.Slot}}' } });
  change('task1', { Status: status('starting') });
  const agent = await join('node1');
  const lastTaskRecord = () =>
    agent.received
      .flatMap((message) => (message.kind === 'assignments' ? (message.assignments.records ?? []) : []))
      .findLast(({ Kind }) => Kind === 'task');
  const setLabel = async (value: string) => {
    const service = store.get('service', 'service1');
    if (service === undefined) throw new Error('the service is missing');
    write(store, [
      put('service', { ...service, Spec: { ...service.Spec, Labels: { 'ruche.dns.publish-unhealthy': value } } }),
    ]);
    await settle();
  };
  await setLabel('true');
  expect(lastTaskRecord()).toMatchObject({ IsServing: false, IsPublishedEarly: true, Hostname: 'member-1' });
  await setLabel('false');
  expect(lastTaskRecord()).not.toHaveProperty('IsPublishedEarly');
  expect(lastTaskRecord()).not.toHaveProperty('IsPublishedEarly');
  expect(lastTaskRecord()).toMatchObject({ Hostname: 'member-1' });
});

test.each([
  ['a deployed task', 'compose', [], true],
  ["a task of Docker's API", 'swarm', [], undefined],
  ['a deployed task with a primary probe', 'compose', ['ruche.probe.primary'], undefined],
])(
  'tells %s whether it resolves its names to itself, for its whole life',
  (_what, startup, EnabledLabels, expected) => {
    const { store } = world({ ContainerSpec: { Image: 'db', EnabledLabels } });
    const service = store.get('service', 'service1') ?? expect.unreachable();
    write(store, [put('service', { ...service, Spec: { ...service.Spec, Labels: { 'ruche.startup': startup } } })]);
    const task = store.get('task', 'task1') ?? expect.unreachable();
    const stages: Task[] = [
      { ...task, Status: status('starting') },
      { ...task, Status: status('running') },
      { ...task, Status: status('running'), DesiredState: 'shutdown' },
    ];
    const records = stages.map((stage) => taskRecords(store, stage)[0] as TaskInNetwork);
    expect(records.map(({ ResolvesToSelf }) => ResolvesToSelf)).toEqual([expected, expected, expected]);
  },
);

test('closes the session of a leaving node only after all nodes have stopped using its tasks', async () => {
  const { attach, join, store } = world();
  attach('node2', 2);
  const [leaving, other] = [await join('node1'), await join('node2')];
  leaving.send({ kind: 'leaving', sessionId: leaving.joinedSessionId });
  await settle();
  expect(recordUpdates(other)).toEqual(['task1']);
  for (const agent of [leaving, other]) {
    expect(leaving.closed).toBeUndefined();
    agent.send({ kind: 'applied', sessionId: agent.joinedSessionId, fence: { epoch: 1, term: 7, index: store.index } });
    await settle();
  }
  expect(leaving.closed).toBe('this node is leaving the swarm');
});

test('detaches the standalone containers of a leaving node, and no others', async () => {
  const { join, store } = world();
  const object = networkObject({ Name: 'demo', Driver: 'overlay', Attachable: true });
  write(store, [{ kind: 'put', table: 'network', object }]);
  const context = { now: 0, random: new SeededRandom(1) };
  const containers = ['node2', 'node3'].map((id) => {
    const request = { nodeId: id as NodeId, network: demo, addresses: [] };
    const { taskId, transaction } = attachContainer(store, request, context);
    write(store, transaction.changes);
    return taskId;
  });
  const agent = await join('node2');
  agent.send({ kind: 'leaving', sessionId: agent.joinedSessionId });
  await settle();
  expect(containers.map((id) => store.get('task', id)?.DesiredState)).toEqual(['remove', 'running']);
  expect(agent.closed).toBe('this node is leaving the swarm');
});

test('sends the address of a node only while the proxies must exclude it from a range', async () => {
  const { attach, join, store } = world();
  const [cluster, service] = [store.cluster(), store.get('service', 'service1')];
  if (cluster === undefined || service === undefined) throw new Error('the fixture is incomplete');
  const trust = (range: string) => {
    const Labels = { 'ruche.ingress.enabled': 'true', 'ruche.ingress.trusted-proxies': range };
    const object = {
      ...cluster,
      Spec: { ...cluster.Spec, Labels },
    };
    write(store, [{ kind: 'put', table: 'cluster', object }]);
  };
  const allow = (range: string) => {
    const Labels = { 'ruche.http.host': 'a.test', 'ruche.http.port': '80', 'ruche.http.allow': range };
    write(store, [put('service', { ...service, Spec: { ...service.Spec, Labels } })]);
  };
  const agent = await join('node1');
  trust('192.0.2.99');
  const ingress = networkObject({ Name: 'ingress', Driver: 'overlay', Ingress: true });
  const { Version, CreatedAt, UpdatedAt } = ingress;
  const account = {
    ID: ACME_ACCOUNT_ID,
    Version,
    CreatedAt,
    UpdatedAt,
    Spec: { Thumbprint: 'a' },
    Internal: { Revision: 0, Key: '' },
  };
  write(store, [
    { kind: 'put', table: 'network', object: ingress },
    { kind: 'put', table: 'acmeAccount', object: account },
  ]);
  await settle();
  agent.received.length = 0;
  const listsAfter = async (change: () => void) => {
    change();
    await settle();
    return agent.received
      .splice(0)
      .flatMap((message) => (message.kind === 'assignments' ? (message.assignments.records ?? []) : []))
      .flatMap((record) => (record.Kind === 'network' ? [record.Proxy?.NodeAddresses] : []));
  };
  expect(await listsAfter(() => attach('node2', 2))).toEqual([]);
  expect(await listsAfter(() => allow('192.0.2.0/24'))).toEqual([expect.arrayContaining(['192.0.2.2'])]);
  expect(await listsAfter(() => attach('node3', 3))).toEqual([expect.arrayContaining(['192.0.2.3'])]);
  expect(await listsAfter(() => allow('192.0.2.2/31'))).toEqual([['192.0.2.2', '192.0.2.3']]);
  expect(await listsAfter(() => allow('192.0.2.7'))).toEqual([undefined]);
  expect(await listsAfter(() => trust('192.0.2.0/24'))).toEqual([expect.arrayContaining(['192.0.2.3'])]);
});
