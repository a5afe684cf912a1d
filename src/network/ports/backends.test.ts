import { expect, test } from 'vitest';
import type { MeshMode, NetworkFact, NetworkId, NodeId, ServiceId, TaskId } from '../../model/index.ts';
import { placesFor, relayOf } from './backends.ts';

const Network = 'ingress' as NetworkId;
const web = 'web' as ServiceId;
const [here, there] = ['here' as NodeId, 'there' as NodeId];

const node = (ID: NodeId, last: number): NetworkFact => ({
  ...{ Kind: 'node', Network, ID },
  Addresses: [`10.0.0.${last}/24`],
  DataPathAddr: `192.0.2.${last}`,
});
const task = (NodeID: NodeId, Slot: number, IsServing = true): NetworkFact => ({
  ...{ Kind: 'task', Network, ID: `web${Slot}` as TaskId, NodeID, ServiceID: web, Interface: 0, Slot, IsServing },
  Addresses: [],
  ...(IsServing && { Container: `c${Slot}` }),
});
const service = (Mode: MeshMode): NetworkFact => ({
  ...{ Kind: 'service', Network, ID: web, Names: ['web'], VirtualIPs: [], Balance: 'round-robin' },
  Ports: [
    { Protocol: 'tcp', PublishedPort: 8080, TargetPort: 80, Mode },
    { Protocol: 'sctp', PublishedPort: 9899, TargetPort: 99, Mode },
  ],
});
const tasks = [task(here, 1), task(there, 2), task(there, 3), task(here, 4, false)];
const addressOf = ({ Container = '' }) => ({ c1: '172.17.0.2' })[Container];

test('a port leads to tasks of this node, and to the same port of others as often as they have tasks', () => {
  const own = [{ host: '172.17.0.2', port: 80 }];
  const other = { host: '192.0.2.2', port: 8080 };
  const facts = [node(here, 1), node(there, 2), ...tasks];
  expect(relayOf([...facts, service('keep')], here, addressOf)).toEqual({
    ports: { 'tcp/8080': { own, others: [other, other] } },
    nodes: ['192.0.2.2'],
  });
  expect(relayOf([...facts, service('local')], here, addressOf).ports).toEqual({ 'tcp/8080': { own, others: [] } });
});

test('each connection begins with another place, and one that was passed on already stays where there are tasks', () => {
  const [a, b, c] = ['a', 'b', 'c'].map((host) => ({ host, port: 1 }));
  if (a === undefined || b === undefined || c === undefined) throw new Error('no places');
  const ways = { own: [a, b], others: [c] };
  expect(
    [0, 1, 2, 3].map((turn) =>
      placesFor(ways, false, turn)
        .map(({ host }) => host)
        .join(''),
    ),
  ).toEqual(['abc', 'bca', 'cab', 'abc']);
  expect(placesFor(ways, true, 1)).toEqual([b, a]);
  expect(placesFor({ own: [], others: [c] }, true, 0)).toEqual([c]);
});
