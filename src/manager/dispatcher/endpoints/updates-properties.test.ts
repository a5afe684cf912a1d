import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type FakeAgent, node, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { recordsForNetwork } from '../../../../test/support/manager/expected-records.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { put, write } from '../../../../test/support/store/fixtures.ts';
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
    fc.asyncProperty(entries, numbers(NODES), async (steps, reconnecting) => {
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
    { numRuns: 60 },
  );
});

test('sends about 33 records per node, not 1,012, for ten ingress tasks on 1,000 nodes', () => {
  const { store } = setupIngress(1_000, 10);
  for (let at = 1; at <= 10; at++) write(store, [assignTask(store, `task${at}`, `node${at}`, 'running')]);
  const network = store.get('network', ingress);
  let count = 0;
  for (const { ID } of store.list('node')) if (network) count += [...recordsForNetwork(store, network, ID)].length;
  expect(count).toBe(10 * 1_012 + 990 * (12 + 11));
});
