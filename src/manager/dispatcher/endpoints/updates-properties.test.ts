// @slow

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { description, type FakeAgent, node, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { recordsForNetwork } from '../../../../test/support/manager/expected-records.ts';
import { RecordHolder } from '../../../../test/support/manager/record-holder.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { put, write } from '../../../../test/support/store/fixtures.ts';
import { randomCases } from '../../../../test/support/tier.ts';
import {
  type EndpointRecord,
  endpointRecordKey,
  type NetworkId,
  type NodeId,
  type TaskState,
} from '../../../model/index.ts';
import type { Change, Store } from '../../../store/index.ts';

const ingress = 'ingress' as NetworkId;

/** Sets up a cluster in which every node is attached to the ingress network, and a service that publishes a port. */
function setupIngress(nodes: number, replicas: number) {
  const spec = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } };
  const tasks = Array.from({ length: replicas }, () => ({}));
  const fixture = setUp({ nodes, service: { replicas, spec }, tasks });
  const { store } = fixture;
  const Allocated = {
    IPAM: { Config: [{ Subnet: '10.0.0.0/16' }] },
    Options: { 'com.docker.network.driver.overlay.vxlanid_list': '4096' },
  };
  const Spec = { Name: 'ingress', Driver: 'overlay', Ingress: true };
  const metadata = { Version: { Index: 0 }, CreatedAt: '2026-01-01T00:00:00Z', UpdatedAt: '2026-01-01T00:00:00Z' };
  const object = { ...metadata, ID: ingress, Spec, Allocated, Internal: { Revision: 0 } };
  write(store, [{ kind: 'put', table: 'network', object }]);
  const service = store.get('service', 'service1');
  const Endpoint = { VirtualIPs: [{ NetworkID: ingress, Addr: '10.0.8.1/16' }] };
  if (service !== undefined) write(store, [put('service', { ...service, Endpoint })]);
  write(
    store,
    [...store.list('node')].map(({ ID }) => readdressNode(store, ID, 1)),
  );
  return fixture;
}

/** Returns a change that gives the node a different ingress address and data path MTU. */
function readdressNode(store: Store, id: string, net: number): Change {
  const { Description, Internal, Status, ...rest } = node(store, id);
  const number = Number(id.slice('node'.length));
  const Attachments = [{ Network: ingress, Addresses: [`10.0.${net}.${number % 250}/16`] }];
  return put('node', {
    ...rest,
    Description: { ...Description, Internal: { DataPath: { MTU: 1500 - net } } },
    Status: { ...Status, Addr: '192.0.2.1' },
    Internal: { ...Internal, Attachments },
  });
}

/** Returns a change that assigns the task to a node and sets its state. */
function assignTask(store: Store, id: string, nodeId: string, State: TaskState): Change {
  const task = store.get('task', id);
  if (task === undefined) throw new Error('task not found');
  // A task never moves once it is assigned.
  const NodeID = task.NodeID ?? (nodeId as NodeId);
  const NetworksAttachments = [{ Network: ingress, Addresses: [`10.0.9.${id.slice('task'.length)}/16`] }];
  return put('task', { ...task, NodeID, NetworksAttachments, Status: { ...task.Status, State } });
}

/** Replays the messages that an agent has received and returns its resulting records. */
function agentRecords(agent: FakeAgent): ReadonlyMap<string, EndpointRecord> {
  const records = new Map<string, EndpointRecord>();
  for (const message of agent.received) {
    if (message.kind !== 'assignments') continue;
    const { kind, records: changed = [], removedRecords = [] } = message.assignments;
    if (kind === 'complete') records.clear();
    for (const key of removedRecords) records.delete(key);
    for (const record of changed) records.set(endpointRecordKey(record), record);
  }
  return records;
}

/**
 * Returns the nodes whose records each node needs. A client can connect to any node and be forwarded to any task, and
 * replies take the reverse path.
 */
function requiredNodes(store: Store): ReadonlyMap<NodeId, ReadonlySet<NodeId>> {
  const all = new Map([...store.list('node')].map(({ ID }) => [ID, new Set([ID])]));
  for (const { NodeID, Status } of store.list('task'))
    if (NodeID !== undefined && ['assigned', 'running'].includes(Status.State))
      for (const entry of all.keys()) {
        all.get(entry)?.add(NodeID);
        all.get(NodeID)?.add(entry);
      }
  return all;
}

function smallestMtu(store: Store): number {
  return Math.min(...[...store.list('node')].map(({ Description }) => Description?.Internal?.DataPath?.MTU ?? 1500));
}

const NODES = 4;
const TASKS = 5;
const numbers = (last: number) => fc.integer({ min: 1, max: last });
const change = fc.oneof(
  fc.record({
    task: numbers(TASKS),
    node: numbers(NODES),
    state: fc.constantFrom<TaskState>('assigned', 'running', 'shutdown'),
  }),
  fc.record({ moved: numbers(NODES), net: numbers(3) }),
);

test('sends each node exactly the node records that ingress traffic needs, for any batch of changes', async () => {
  const entries = fc.array(fc.array(change, { minLength: 1, maxLength: 4 }), { maxLength: 6 });
  await fc.assert(
    fc.property(entries, numbers(NODES), async (steps, reconnecting) => {
      const { connect, store } = setupIngress(NODES, TASKS);
      const open = (id: string) => {
        const agent = connect();
        agent.open(id);
        return [id, agent] as const;
      };
      const agents = new Map([...store.list('node')].map(({ ID }) => open(ID)));
      await settle();
      for (const [at, changes] of steps.entries()) {
        // If an entry changes the same object more than once, the last change wins.
        const objects = changes.map((one) =>
          'task' in one
            ? ([`task${one.task}`, assignTask(store, `task${one.task}`, `node${one.node}`, one.state)] as const)
            : ([`node${one.moved}`, readdressNode(store, `node${one.moved}`, one.net)] as const),
        );
        write(store, [...new Map(objects).values()]);
        // One agent reconnects partway through.
        if (at === 2) agents.set(...open(`node${reconnecting}`));
        // Combine two entries into one incremental update.
        if (at % 2 === 0 && at + 1 < steps.length) continue;
        await settle();
        for (const [id, nodes] of requiredNodes(store)) {
          const records = agentRecords(agents.get(id) ?? connect());
          const receivedNodes = [...records.values()].flatMap((record) => (record.Kind === 'node' ? record.ID : []));
          expect([id, new Set(receivedNodes)]).toEqual([id, nodes]);
          // Otherwise, packets could exceed the MTU of nodes for which this node has no record.
          expect(records.get(ingress)).toMatchObject({ DataPathMTU: smallestMtu(store) });
          const network = store.get('network', ingress);
          const expected = network === undefined ? [] : [...recordsForNetwork(store, network, id)];
          expect(records).toEqual(new Map(expected.map((record) => [endpointRecordKey(record), record])));
        }
      }
    }),
    { numRuns: randomCases(60) },
  );
});

test('sends all nodes the records of the ingress nodes, however many of those change at once', async () => {
  const selections = fc.array(fc.uniqueArray(numbers(NODES)), { minLength: 1, maxLength: 5 });
  await fc.assert(
    fc.property(selections, async (steps) => {
      const { connect, store } = setupIngress(NODES, TASKS);
      const agents = Array.from(store.list('node'), ({ ID }) => ({ ID, agent: connect() }));
      for (const { ID, agent } of agents) agent.open(ID);
      await settle();
      const cluster = store.cluster() ?? expect.unreachable();
      const Labels = { 'ruche.ingress.enabled': 'true', 'ruche.ingress.node-label': 'edge=true' };
      write(store, [put('cluster', { ...cluster, Spec: { ...cluster.Spec, Labels } })]);
      for (const selected of steps) {
        const relabeled = Array.from(store.list('node'), (each, index) =>
          put('node', { ...each, Spec: { ...each.Spec, Labels: { edge: String(selected.includes(index + 1)) } } }),
        );
        write(store, relabeled);
        await settle();
        const network = store.get('network', ingress) ?? expect.unreachable();
        for (const { ID, agent } of agents) {
          const expected = [...recordsForNetwork(store, network, ID)];
          expect(agentRecords(agent)).toEqual(new Map(expected.map((record) => [endpointRecordKey(record), record])));
        }
      }
    }),
    { numRuns: randomCases(30) },
  );
});

test('gives a proxy without routes its peers', async () => {
  const { connect, store } = setupIngress(3, 0);
  const agent = connect();
  agent.open(node(store, 'node1').ID);
  await settle();
  const cluster = store.cluster() ?? expect.unreachable();
  write(store, [
    put('cluster', { ...cluster, Spec: { ...cluster.Spec, Labels: { 'ruche.ingress.enabled': 'true' } } }),
  ]);
  await settle();
  expect([...agentRecords(agent).values()].filter(({ Kind }) => Kind === 'node')).toHaveLength(3);
});

/** Returns a change that attaches the node to the ingress network if it is detached, and otherwise detaches it. */
function toggleAttachment(store: Store, id: string): Change {
  const current = node(store, id);
  if (current.Internal.Attachments?.length === 0) return readdressNode(store, id, 1);
  return put('node', { ...current, Internal: { ...current.Internal, Attachments: [] } });
}

const resumeStep = fc.oneof(
  { arbitrary: change, weight: 8 },
  { arbitrary: fc.record({ toggled: numbers(NODES) }), weight: 1 },
  { arbitrary: fc.constantFrom('receive', 'reconnect'), weight: 5 },
  { arbitrary: fc.constantFrom('forget changes', 'alter record', 'lose record'), weight: 1 },
);

test('gives a node that resumes exactly the records of a full set, whatever it has missed', async () => {
  let resumedCount = 0;
  await fc.assert(
    fc.property(fc.array(resumeStep, { minLength: 10, maxLength: 30 }), fc.boolean(), async (steps, isInUse) => {
      const { connect, store, dispatcher, clock } = setupIngress(NODES, TASKS);
      const holder = new RecordHolder(() => isInUse);
      const reconnect = async () => {
        // Stay below the limit on sessions in quick succession.
        clock.advance(9_000);
        await settle();
        const agent = connect();
        holder.open(agent, 'node1');
        await settle();
        if (holder.receive(agent).some(({ keptRecords }) => keptRecords !== undefined)) resumedCount++;
        const network = store.get('network', ingress) ?? expect.unreachable();
        const isAttached = node(store).Internal.Attachments?.length !== 0;
        const expected = isAttached ? [...recordsForNetwork(store, network, 'node1' as NodeId)] : [];
        expect(holder.activeRecords()).toEqual(new Map(expected.map((record) => [endpointRecordKey(record), record])));
        return agent;
      };
      let agent = await reconnect();
      for (const step of steps) {
        if (step === 'receive') holder.receive(agent);
        else if (step === 'reconnect') agent = await reconnect();
        else if (step === 'forget changes') dispatcher.onRestored();
        else if (step === 'alter record') holder.damage((record) => [{ ...record, DataPathAddr: '192.0.2.99' }]);
        else if (step === 'lose record') holder.damage(() => []);
        else if ('toggled' in step) write(store, [toggleAttachment(store, `node${step.toggled}`)]);
        else if ('task' in step) write(store, [assignTask(store, `task${step.task}`, `node${step.node}`, step.state)]);
        else write(store, [readdressNode(store, `node${step.moved}`, step.net)]);
        await settle();
      }
      await reconnect();
    }),
    { numRuns: randomCases(60) },
  );
  expect(resumedCount).toBeGreaterThan(0);
});

/** Sets up 20 running tasks on node2, and a node1 that has received their records and then lost its connection. */
async function setupDisconnected() {
  const fixture = setupIngress(NODES, 21);
  const { store, connect } = fixture;
  for (let at = 1; at <= 20; at++) write(store, [assignTask(store, `task${at}`, 'node2', 'running')]);
  const holder = new RecordHolder(() => false);
  const first = connect();
  holder.open(first, 'node1');
  await settle();
  holder.receive(first);
  first.disconnect('test');
  return { ...fixture, holder };
}

test('sends a node that moves to another manager only what has changed, and everything on request', async () => {
  const { store, connect, startDispatcher, holder } = await setupDisconnected();
  const other = startDispatcher('other');
  write(store, [assignTask(store, 'task1', 'node2', 'shutdown'), assignTask(store, 'task21', 'node2', 'running')]);
  const agent = connect({}, other);
  holder.open(agent, 'node1');
  await settle();
  const [resumed] = holder.receive(agent);
  expect(resumed?.records?.map(endpointRecordKey)).toEqual(['ingress', 'ingress task task21']);
  expect(resumed?.removedRecords).toEqual(['ingress task task1']);
  agent.send({ kind: 'needComplete', sessionId: agent.sessionId, request: 1 });
  await settle();
  const [full] = holder.receive(agent);
  expect([full?.records?.length, full?.keptRecords]).toEqual([24, undefined]);
});

test('sends a whole group to a node that has missed more changes than the manager remembers', async () => {
  const { store, connect, holder } = await setupDisconnected();
  write(store, [assignTask(store, 'task1', 'node2', 'shutdown')]);
  for (let round = 0; round < 120; round++)
    write(store, [assignTask(store, 'task2', 'node2', round % 2 === 0 ? 'assigned' : 'running')]);
  const agent = connect();
  holder.open(agent, 'node1');
  await settle();
  const [set] = holder.receive(agent);
  expect(set?.keptRecords?.map(({ Kind }) => Kind).sort()).toEqual(['node', 'service']);
  expect([holder.activeRecords().size, holder.activeRecords().has('ingress task task1')]).toEqual([23, false]);
});

test('sends all records to an agent that reports its fence but no digests', async () => {
  const { store, connect } = await setupDisconnected();
  const agent = connect();
  const appliedFence = { epoch: 1, term: 7, index: store.index };
  agent.send({ kind: 'openSession', version: 1, nodeId: 'node1' as NodeId, description, bootId: 'boot', appliedFence });
  await settle();
  expect(agentRecords(agent).size).toBe(24);
});

test.each([
  [500, undefined],
  [700, 5_000],
])('among %d nodes, gives a stopping task %s ms of extra time for its drain', async (nodes, extraMs) => {
  const { store, connect } = setupIngress(nodes, 1);
  write(store, [assignTask(store, 'task1', 'node1', 'running')]);
  const agent = connect();
  agent.open('node1');
  await settle();
  write(store, [put('task', { ...(store.get('task', 'task1') ?? expect.unreachable()), DesiredState: 'shutdown' })]);
  await settle();
  const tasks = agent.received.flatMap((message) => (message.kind === 'assignments' ? message.assignments.tasks : []));
  expect(tasks.map(({ ExtraDrainMs }) => ExtraDrainMs)).toEqual([undefined, extraMs]);
});

test('sends about 33 records per node, not 1,012, for ten ingress tasks on 1,000 nodes', () => {
  const { store } = setupIngress(1_000, 10);
  for (let at = 1; at <= 10; at++) write(store, [assignTask(store, `task${at}`, `node${at}`, 'running')]);
  const network = store.get('network', ingress);
  let count = 0;
  for (const { ID } of store.list('node')) if (network) count += [...recordsForNetwork(store, network, ID)].length;
  expect(count).toBe(10 * 1_012 + 990 * (12 + 11));
});
