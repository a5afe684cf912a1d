import { expect, test } from 'vitest';
import {
  type EndpointRecord,
  endpointRecordKey,
  type NetworkId,
  type NodeId,
  type ServiceId,
  type TaskId,
} from '../model/index.ts';
import { attachedNetworks } from './task-sandbox.ts';

const [front, back, ingress] = ['front', 'back', 'ingress'] as [NetworkId, NetworkId, NetworkId];
const web = 'web1' as TaskId;

const network = (Network: NetworkId, Ingress = false): EndpointRecord => ({
  ...{ Kind: 'network', Network, Name: Network, VxlanID: 4097, DataPathPort: 4789, Subnets: [], Internal: false },
  Ingress,
});
const task = (Network: NetworkId, ...Addresses: readonly string[]): EndpointRecord => ({
  ...{ Kind: 'task', Network, ID: web, NodeID: 'node1' as NodeId, ServiceID: 'web' as ServiceId, Addresses },
  ...{ Interface: 0, Slot: 1, IsServing: false },
});
const records = new Map(
  [
    ...[network(front), network(back), network(ingress, true)],
    ...[task(front, '10.0.1.3/24', 'fd00::3/64'), task(back, '10.0.2.3/24'), task(ingress, '10.0.0.3/24')],
  ].map((record) => [endpointRecordKey(record), record]),
);

test("resolves a hostname to all of the task's addresses, using the ingress address only if there is no other", () => {
  const addresses = (...ids: readonly NetworkId[]) => attachedNetworks(records, web, ids).addresses;
  expect(addresses(ingress, back, front)).toEqual(['10.0.2.3', '10.0.1.3', 'fd00::3']);
  expect(addresses(ingress)).toEqual(['10.0.0.3']);
  expect(addresses()).toEqual([]);
});

test("lists a task's networks with their names", () => {
  expect(attachedNetworks(records, web, [ingress, front, 'unknown' as NetworkId]).networks).toEqual([
    { id: ingress, network: 'ingress', addresses: ['10.0.0.3/24'] },
    { id: front, network: 'front', addresses: ['10.0.1.3/24', 'fd00::3/64'] },
  ]);
});
