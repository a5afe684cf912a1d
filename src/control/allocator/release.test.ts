import { expect, test } from 'vitest';
import { toReplicas, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import type { NetworkId, ServiceId, ServiceSpec } from '../../model/index.ts';
import type { Transaction } from '../../store/index.ts';
import { restOf } from './address-cooldown.ts';

/** Six addresses, of which one is the gateway's. The world asserts of every commit that nothing has two owners. */
const small = { Name: 'small', IPAM: { Config: [{ Subnet: '10.1.0.0/29' }] } };

function on(network: NetworkId, replicas: number, Name: string, host: string): ServiceSpec {
  const Placement = { Constraints: [`node.hostname==${host}`] };
  const spec = web(replicas, { TaskTemplate: { Networks: [{ Target: network }], Placement } });
  return { ...spec, Name, EndpointSpec: { Mode: 'dnsrr' } };
}

const newTasks = (world: World, id: ServiceId) => world.live(id).filter(({ Status }) => Status.State === 'new');

/** Lets transactions with such a change come to nothing three times, as when somebody else writes the object meanwhile. */
function loseThrice(world: World, isMeant: (change: Transaction['changes'][number]) => boolean): { lost: number } {
  const count = { lost: 0 };
  world.loses = ({ changes }) => changes.some(isMeant) && count.lost++ < 3;
  return count;
}

// Found by the simulator, seed 191.
test('the address of a node goes to another one only once it is given back in the store', () => {
  const world = new World();
  const from = world.addNode().ID;
  const { ID: network } = world.createNetwork(small);
  const leaving = world.createService(on(network, 1, 'leaving', 'host1'));
  world.run(2);
  const TaskTemplate = { Networks: [{ Target: network }] };
  const waiting = ['a', 'b', 'c', 'd', 'e'].map((Name) => world.createService({ ...web(0, { TaskTemplate }), Name }));
  const served = () => waiting.filter(({ ID }) => world.service(ID).Endpoint?.VirtualIPs?.length === 1);
  world.run(5);
  expect(served()).toHaveLength(3);
  const count = loseThrice(world, (change) => {
    const node = change.kind === 'put' && change.table === 'node' ? change.object : undefined;
    return node?.ID === from && node.Internal.Attachments === undefined;
  });
  world.updateService(leaving.ID, toReplicas(0));
  world.run(30);
  expect(count.lost).toBeGreaterThan(3);
  expect(world.node(from).Internal.Attachments).toBeUndefined();
  expect(served()).toHaveLength(5);
});

test('the address of a task that came to no node goes to another one only once the task is deleted in the store', () => {
  const world = new World();
  world.addNode();
  const { ID: network } = world.createNetwork(small);
  const leaving = world.createService(on(network, 4, 'leaving', 'nowhere'));
  const waiting = world.createService(on(network, 1, 'waiting', 'nowhere'));
  world.run(2);
  expect(newTasks(world, waiting.ID)).toHaveLength(1);
  const count = loseThrice(world, (change) => change.kind === 'remove' && change.table === 'task');
  world.updateService(leaving.ID, toReplicas(3));
  world.run(1);
  expect(count.lost).toBeGreaterThan(3);
  expect(newTasks(world, waiting.ID)).toEqual([]);
});

test('virtual addresses that two services give up at once rest both, also for a new leader', () => {
  const world = new World();
  const { ID: network } = world.createNetwork(small);
  const services = ['a', 'b'].map((name) => {
    const { EndpointSpec: _, ...spec } = on(network, 0, name, 'nowhere');
    return world.createService(spec).ID;
  });
  world.run(1);
  const had = services.flatMap((id) => world.service(id).Endpoint?.VirtualIPs?.map(({ Addr }) => Addr) ?? []);
  expect(had).toHaveLength(2);
  for (const id of services) world.updateService(id, (spec) => ({ ...spec, EndpointSpec: { Mode: 'dnsrr' } }));
  world.settle();
  expect(world.network(network).Internal.Resting?.map(({ Address }) => Address)).toEqual(had);
});

test('an address whose giving back waited long for the log rests from when that is written', () => {
  const world = new World();
  const { ID: network } = world.createNetwork(small);
  const { EndpointSpec: _, ...spec } = on(network, 0, 'leaving', 'nowhere');
  const { ID } = world.createService(spec);
  world.run(1);
  const [ip] = world.service(ID).Endpoint?.VirtualIPs ?? [];
  const rests = restOf(world.view, [{ Network: network, Addresses: [ip?.Addr ?? ''] }], world.clock.now());
  const waiting = world.createService(on(network, 5, 'waiting', 'nowhere'));
  world.run(15);
  expect(newTasks(world, waiting.ID)).toHaveLength(1);
  world.apply([{ preconditions: [], changes: [{ kind: 'remove', table: 'service', id: ID }, ...rests.changes] }]);
  world.run(4);
  expect(newTasks(world, waiting.ID)).toHaveLength(1);
  world.run(2);
  expect(newTasks(world, waiting.ID)).toEqual([]);
});

test('tasks leave addresses to the nodes that they come to, and take those that no node needs', () => {
  const world = new World();
  const nodes = world.addNodes(2);
  const { ID: network } = world.createNetwork(small);
  const addressed = () => nodes.filter(({ ID }) => world.node(ID).Internal.Attachments !== undefined).length;
  const spread = world.createService({
    ...web(6, { TaskTemplate: { Networks: [{ Target: network }] } }),
    EndpointSpec: { Mode: 'dnsrr' },
  });
  world.run(10);
  expect([addressed(), world.running(spread.ID).length, newTasks(world, spread.ID).length]).toEqual([2, 3, 3]);
  world.removeService(spread.ID);
  world.run(30);
  world.addNodes(5);
  const pinned = world.createService(on(network, 6, 'pinned', 'host1'));
  world.run(10);
  expect([addressed(), world.running(pinned.ID).length]).toEqual([1, 3]);
});

test('an address that the first in line can not use goes to the next', () => {
  const world = new World();
  world.addNode();
  const { ID: one } = world.createNetwork(small);
  const { ID: other } = world.createNetwork({ Name: 'other', IPAM: { Config: [{ Subnet: '10.2.0.0/29' }] } });
  const leaving = world.createService(on(one, 4, 'leaving', 'host1'));
  world.createService(on(other, 4, 'staying', 'host1'));
  world.run(10);
  const Networks = [{ Target: one }, { Target: other }];
  world.createService({ ...web(1, { TaskTemplate: { Networks } }), Name: 'both', EndpointSpec: { Mode: 'dnsrr' } });
  world.run(1);
  const next = world.createService(on(one, 1, 'next', 'host1'));
  world.run(10);
  expect(world.running(next.ID)).toEqual([]);
  world.updateService(leaving.ID, toReplicas(3));
  world.run(30);
  expect(world.running(next.ID)).toHaveLength(1);
});

test('a task that comes with its node takes the last address where that node has its own', () => {
  const world = new World();
  world.addNodes(3);
  const { ID: network } = world.createNetwork(small);
  world.createService(on(network, 3, 'pinned', 'host1'));
  world.run(10);
  const everywhere = world.createService({ ...on(network, 1, 'everywhere', 'host1'), Mode: { Global: {} } });
  world.run(10);
  expect(world.running(everywhere.ID)).toHaveLength(1);
});
