import { expect, test } from 'vitest';
import type { NetworkFact, NetworkId, NodeId, ServiceId, TaskId } from '../../model/index.ts';
import { knownNetworks } from './build-desired-state.ts';
import { NO_VXLAN } from './desired-state.ts';

const Network = 'demo' as NetworkId;
const none = { alone: new Map(), hostPorts: new Map() };
const network: NetworkFact = {
  Kind: 'network',
  Name: 'demo',
  Network,
  VxlanID: 4097,
  DataPathPort: 7789,
  Subnets: ['10.0.1.0/24'],
  Internal: false,
  Ingress: false,
};

const node = (number: number, DataPathMTU?: number): NetworkFact => ({
  Kind: 'node',
  Network,
  ID: `node${number}` as NodeId,
  Addresses: [`10.0.1.${number}/24`],
  DataPathAddr: `192.0.2.${number}`,
  ...(DataPathMTU !== undefined && { DataPathMTU }),
});

/** What packets of tasks may have, as each of the nodes comes to it. */
const mtus = (...facts: readonly NetworkFact[]) =>
  [1, 2].map((number) => {
    const { networks } = knownNetworks(facts, { owner: 'r', nodeId: `node${number}` as NodeId }, none);
    return networks[0]?.mtu;
  });

test('packets are as large as the data path of every node carries, unless the user chose; all nodes come to the same', () => {
  expect(mtus(network, node(1, 9000), node(2, 9000))).toEqual([8950, 8950]);
  expect(mtus(network, node(1, 9000), node(2, 1400))).toEqual([1350, 1350]);
  expect(mtus(network, node(1, 9000), node(2))).toEqual([1450, 1450]);
  // Told by managers where a node does not know all others.
  expect(mtus({ ...network, DataPathMTU: 1500 }, node(1, 9000), node(2, 9000))).toEqual([1450, 1450]);
});

test('packets go to the port of the cluster', () => {
  expect(knownNetworks([network, node(1)], { owner: 'r', nodeId: 'node1' as NodeId }, none).dataPath.port).toBe(7789);
});

test('a task whose first network has IPv6 alone goes out, and asks for names, through its next', () => {
  const six = 'six' as NetworkId;
  const nodeId = 'node1' as NodeId;
  const task = {
    Kind: 'task',
    ID: 'web1' as TaskId,
    ServiceID: 'web' as ServiceId,
    Slot: 1,
    NodeID: nodeId,
    IsServing: true,
  } as const;
  const facts: readonly NetworkFact[] = [
    { ...network, Network: six, Subnets: ['fd00::/64'] },
    { ...task, Network: six, Interface: 0, Addresses: ['fd00::5/64'] },
    network,
    { ...task, Network, Interface: 1, Addresses: ['10.0.1.5/24'] },
  ];
  const { networks } = knownNetworks(facts, { owner: 'r', nodeId }, none);
  expect(networks.map(({ tasks }) => tasks[0]?.isWayOut)).toEqual([false, true]);
});

test('the MTU of the option is that of the way between nodes, as in Swarm, and leaves tasks what their addresses need', () => {
  const chosen = (MTU: number, more = {}) => mtus({ ...network, MTU, ...more }, node(1, 9000), node(2, 9000))[0];
  expect(chosen(1450)).toBe(1400);
  expect(chosen(1450, { Encrypted: true })).toBe(1300);
  expect(chosen(1300, { Subnets: ['10.0.1.0/24', 'fd00::/64'] })).toBe(1280);
  expect(chosen(68)).toBe(68);
  expect(chosen(1450, { VxlanID: NO_VXLAN })).toBe(1450);
});
