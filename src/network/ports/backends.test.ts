import { expect, test } from 'vitest';
import type { EndpointRecord, MeshMode, NetworkId, NodeId, ServiceId, TaskId } from '../../model/index.ts';
import { buildRelayConfig, orderedBackends } from './backends.ts';

const Network = 'ingress' as NetworkId;
const web = 'web' as ServiceId;
const [localNode, remoteNode] = ['here' as NodeId, 'there' as NodeId];

const node = (ID: NodeId, last: number): EndpointRecord => ({
  ...{ Kind: 'node', Network, ID },
  Addresses: [`10.0.0.${last}/24`],
  DataPathAddr: `192.0.2.${last}`,
});
const task = (NodeID: NodeId, Slot: number, IsServing = true): EndpointRecord => ({
  ...{ Kind: 'task', Network, ID: `web${Slot}` as TaskId, NodeID, ServiceID: web, Interface: 0, Slot, IsServing },
  Addresses: [],
  ...(IsServing && { Container: `c${Slot}` }),
});
const service = (Mode: MeshMode): EndpointRecord => ({
  ...{ Kind: 'service', Network, ID: web, Names: ['web'], VirtualIPs: [], Balance: 'round-robin' },
  Ports: [
    { Protocol: 'tcp', PublishedPort: 8080, TargetPort: 80, Mode },
    { Protocol: 'sctp', PublishedPort: 9899, TargetPort: 99, Mode },
  ],
});
const tasks = [task(localNode, 1), task(remoteNode, 2), task(remoteNode, 3), task(localNode, 4, false)];
const addressOf = ({ Container = '' }) => ({ c1: '172.17.0.2' })[Container];

test('lists local tasks as backends, and each other node once per task', () => {
  const local = [{ host: '172.17.0.2', port: 80 }];
  const other = { host: '192.0.2.2', port: 8080 };
  const records = [node(localNode, 1), node(remoteNode, 2), ...tasks];
  expect(buildRelayConfig([...records, service('keep')], localNode, addressOf)).toEqual({
    ports: { 'tcp/8080': { local, remote: [other, other] } },
    nodes: ['192.0.2.2'],
  });
  expect(buildRelayConfig([...records, service('local')], localNode, addressOf).ports).toEqual({
    'tcp/8080': { local, remote: [] },
  });
});

test('rotates the first backend, and keeps an already relayed connection on local tasks if there are any', () => {
  const [a, b, c] = ['a', 'b', 'c'].map((host) => ({ host, port: 1 }));
  if (a === undefined || b === undefined || c === undefined) throw new Error('expected three backends');
  const backends = { local: [a, b], remote: [c] };
  expect(
    [0, 1, 2, 3].map((rotation) =>
      orderedBackends(backends, false, rotation)
        .map(({ host }) => host)
        .join(''),
    ),
  ).toEqual(['abc', 'bca', 'cab', 'abc']);
  expect(orderedBackends(backends, true, 1)).toEqual([b, a]);
  expect(orderedBackends({ local: [], remote: [c] }, true, 0)).toEqual([c]);
});
