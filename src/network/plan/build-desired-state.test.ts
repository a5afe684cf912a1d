import { expect, test } from 'vitest';
import type { EndpointRecord, NetworkId, NodeId, ServiceId, TaskId } from '../../model/index.ts';
import { buildDesiredState } from './build-desired-state.ts';
import { NO_VXLAN } from './desired-state.ts';

const Network = 'demo' as NetworkId;
const noAllocations = { defaultBridgeAddresses: new Map(), hostPorts: new Map() };
const network: EndpointRecord = {
  Kind: 'network',
  Name: 'demo',
  Network,
  VxlanID: 4097,
  DataPathPort: 7789,
  Subnets: ['10.0.1.0/24'],
  Internal: false,
  Ingress: false,
};

const node = (number: number, DataPathMTU?: number): EndpointRecord => ({
  Kind: 'node',
  Network,
  ID: `node${number}` as NodeId,
  Addresses: [`10.0.1.${number}/24`],
  DataPathAddr: `192.0.2.${number}`,
  ...(DataPathMTU !== undefined && { DataPathMTU }),
});

/** Returns the network MTU that each of two nodes computes. */
const mtus = (...records: readonly EndpointRecord[]) =>
  [1, 2].map((number) => {
    const { networks } = buildDesiredState(records, { owner: 'r', nodeId: `node${number}` as NodeId }, noAllocations);
    return networks[0]?.mtu;
  });

test('derives the same MTU on every node from the smallest data path MTU', () => {
  expect(mtus(network, node(1, 9000), node(2, 9000))).toEqual([8950, 8950]);
  expect(mtus(network, node(1, 9000), node(2, 1400))).toEqual([1350, 1350]);
  expect(mtus(network, node(1, 9000), node(2))).toEqual([1450, 1450]);
  // The managers send this value when a node does not know all other nodes.
  expect(mtus({ ...network, DataPathMTU: 1500 }, node(1, 9000), node(2, 9000))).toEqual([1450, 1450]);
});

test("uses the cluster's data path port", () => {
  expect(
    buildDesiredState([network, node(1)], { owner: 'r', nodeId: 'node1' as NodeId }, noAllocations).dataPath.port,
  ).toBe(7789);
});

test("puts the default route on the next network if a task's first network is IPv6-only", () => {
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
  const records: readonly EndpointRecord[] = [
    { ...network, Network: six, Subnets: ['fd00::/64'] },
    { ...task, Network: six, Interface: 0, Addresses: ['fd00::5/64'] },
    network,
    { ...task, Network, Interface: 1, Addresses: ['10.0.1.5/24'] },
  ];
  const { networks } = buildDesiredState(records, { owner: 'r', nodeId }, noAllocations);
  expect(networks.map(({ tasks }) => tasks[0]?.hasDefaultRoute)).toEqual([false, true]);
});

test('subtracts the overhead from the MTU option, as Swarm does, but not below the minimum MTU', () => {
  const mtuFor = (MTU: number, overrides = {}) =>
    mtus({ ...network, MTU, ...overrides }, node(1, 9000), node(2, 9000))[0];
  expect(mtuFor(1450)).toBe(1400);
  expect(mtuFor(1450, { Encrypted: true })).toBe(1300);
  expect(mtuFor(1300, { Subnets: ['10.0.1.0/24', 'fd00::/64'] })).toBe(1280);
  expect(mtuFor(68)).toBe(68);
  expect(mtuFor(1450, { VxlanID: NO_VXLAN })).toBe(1450);
});
