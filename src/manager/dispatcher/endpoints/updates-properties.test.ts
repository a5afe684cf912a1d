import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type FakeAgent, node, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { put, write } from '../../../../test/support/store/fixtures.ts';
import { type NetworkFact, type NetworkId, type NodeId, networkFactKey, type TaskState } from '../../../model/index.ts';
import type { Change, Store } from '../../../store/index.ts';
import { factsOfNetwork } from './records.ts';

const ingress = 'ingress' as NetworkId;

/** A cluster in which every node has an address in the network of published ports, and a service whose tasks are in it. */
function world(nodes: number, replicas: number) {
  const spec = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } };
  const tasks = Array.from({ length: replicas }, () => ({}));
  const made = setUp({ nodes, service: { replicas, spec }, tasks });
  const { store } = made;
  const Allocated = {
    IPAM: { Config: [{ Subnet: '10.0.0.0/16' }] },
    Options: { 'com.docker.network.driver.overlay.vxlanid_list': '4096' },
  };
  const Spec = { Name: 'ingress', Driver: 'overlay', Ingress: true };
  const birth = { Version: { Index: 0 }, CreatedAt: '2026-01-01T00:00:00Z', UpdatedAt: '2026-01-01T00:00:00Z' };
  const object = { ...birth, ID: ingress, Spec, Allocated, Internal: { Revision: 0 } };
  write(store, [{ kind: 'put', table: 'network', object }]);
  const service = store.get('service', 'service1');
  const Endpoint = { VirtualIPs: [{ NetworkID: ingress, Addr: '10.0.8.1/16' }] };
  if (service !== undefined) write(store, [put('service', { ...service, Endpoint })]);
  write(
    store,
    [...store.list('node')].map(({ ID }) => moved(store, ID, 1)),
  );
  return made;
}

/** The node with another address in the network, and another data path. */
function moved(store: Store, id: string, net: number): Change {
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

/** The task as it is once it was placed, and when it has ended. */
function placed(store: Store, id: string, on: string, State: TaskState): Change {
  const task = store.get('task', id);
  if (task === undefined) throw new Error('no such task');
  // One that was placed stays where it is.
  const NodeID = task.NodeID ?? (on as NodeId);
  const NetworksAttachments = [{ Network: ingress, Addresses: [`10.0.9.${id.slice('task'.length)}/16`] }];
  return put('task', { ...task, NodeID, NetworksAttachments, Status: { ...task.Status, State } });
}

/** What an agent knows after all that it heard. */
function known(agent: FakeAgent): ReadonlyMap<string, NetworkFact> {
  const facts = new Map<string, NetworkFact>();
  for (const message of agent.heard) {
    if (message.kind !== 'assignments') continue;
    const { kind, facts: changed = [], removedFacts = [] } = message.assignments;
    if (kind === 'complete') facts.clear();
    for (const key of removedFacts) facts.delete(key);
    for (const fact of changed) facts.set(networkFactKey(fact), fact);
  }
  return facts;
}

/** For each node those that it needs to know: a client may come to any, and is led to any task; and its answers go back. */
function needs(store: Store): ReadonlyMap<NodeId, ReadonlySet<NodeId>> {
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

test('whatever changes together, each node knows the nodes that clients of published ports need it to know, and no others', async () => {
  const entries = fc.array(fc.array(change, { minLength: 1, maxLength: 4 }), { maxLength: 6 });
  await fc.assert(
    fc.asyncProperty(entries, numbers(NODES), async (steps, late) => {
      const { connect, store } = world(NODES, TASKS);
      const open = (id: string) => {
        const agent = connect();
        agent.open(id);
        return [id, agent] as const;
      };
      const agents = new Map([...store.list('node')].map(({ ID }) => open(ID)));
      await settle();
      for (const [at, changes] of steps.entries()) {
        // What is said of one object more than once in an entry holds as it was said last.
        const objects = changes.map((one) =>
          'task' in one
            ? ([`task${one.task}`, placed(store, `task${one.task}`, `node${one.node}`, one.state)] as const)
            : ([`node${one.moved}`, moved(store, `node${one.moved}`, one.net)] as const),
        );
        write(store, [...new Map(objects).values()]);
        // One comes back in the midst of it.
        if (at === 2) agents.set(...open(`node${late}`));
        // Two entries make one increment.
        if (at % 2 === 0 && at + 1 < steps.length) continue;
        await settle();
        for (const [id, nodes] of needs(store)) {
          const facts = known(agents.get(id) ?? connect());
          const told = [...facts.values()].flatMap((fact) => (fact.Kind === 'node' ? fact.ID : []));
          expect([id, new Set(told)]).toEqual([id, nodes]);
          // Else packets would be too large for nodes that it does not know.
          expect(facts.get(ingress)).toMatchObject({ DataPathMTU: smallestMtu(store) });
          const network = store.get('network', ingress);
          const wanted = network === undefined ? [] : [...factsOfNetwork(store, network, id)];
          expect(facts).toEqual(new Map(wanted.map((fact) => [networkFactKey(fact), fact])));
        }
      }
    }),
    { numRuns: 60 },
  );
});

test('ten tasks of a published port in a cluster of 1,000 nodes cost 33 facts a node, not 1,012', () => {
  const { store } = world(1_000, 10);
  for (let at = 1; at <= 10; at++) write(store, [placed(store, `task${at}`, `node${at}`, 'running')]);
  const network = store.get('network', ingress);
  let count = 0;
  for (const { ID } of store.list('node')) if (network) count += [...factsOfNetwork(store, network, ID)].length;
  expect(count).toBe(10 * 1_012 + 990 * (12 + 11));
});
