import { expect, test } from 'vitest';
import { toReplicas, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import type { NetworkId, ServiceId, ServiceSpec } from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import { cooldownWrites } from './address-cooldown.ts';

/**
 * A network with six usable addresses, one of which is the gateway. The invariant checks verify on every commit that no
 * address has two owners.
 */
const small = { Name: 'small', IPAM: { Config: [{ Subnet: '10.1.0.0/29' }] } };

function pinnedService(network: NetworkId, replicas: number, Name: string, host: string): ServiceSpec {
  const Placement = { Constraints: [`node.hostname==${host}`] };
  const spec = web(replicas, { TaskTemplate: { Networks: [{ Target: network }], Placement } });
  return { ...spec, Name, EndpointSpec: { Mode: 'dnsrr' } };
}

const newTasks = (world: World, id: ServiceId) => world.live(id).filter(({ Status }) => Status.State === 'new');

/** Drops the first three transactions that contain a matching change, as a concurrent write to the object would. */
function dropThreeTimes(world: World, matches: (change: Transaction['changes'][number]) => boolean): { lost: number } {
  const count = { lost: 0 };
  world.shouldDrop = ({ changes }) => changes.some(matches) && count.lost++ < 3;
  return count;
}

// Found by the simulator, seed 191.
test("reuses a node's address only after its release is committed", () => {
  const world = new World();
  const from = world.addNode().ID;
  const { ID: network } = world.createNetwork(small);
  const leaving = world.createService(pinnedService(network, 1, 'leaving', 'host1'));
  world.run(2);
  const TaskTemplate = { Networks: [{ Target: network }] };
  const waiting = ['a', 'b', 'c', 'd', 'e'].map((Name) => world.createService({ ...web(0, { TaskTemplate }), Name }));
  const served = () => waiting.filter(({ ID }) => world.service(ID).Endpoint?.VirtualIPs?.length === 1);
  world.run(5);
  expect(served()).toHaveLength(3);
  const count = dropThreeTimes(world, (change) => {
    const node = change.kind === 'put' && change.table === 'node' ? change.object : undefined;
    return node?.ID === from && node.Internal.Attachments === undefined;
  });
  world.updateService(leaving.ID, toReplicas(0));
  world.run(30);
  expect(count.lost).toBeGreaterThan(3);
  expect(world.node(from).Internal.Attachments).toBeUndefined();
  expect(served()).toHaveLength(5);
});

test("reuses an unassigned task's address only after the task's deletion is committed", () => {
  const world = new World();
  world.addNode();
  const { ID: network } = world.createNetwork(small);
  const leaving = world.createService(pinnedService(network, 4, 'leaving', 'nowhere'));
  const waiting = world.createService(pinnedService(network, 1, 'waiting', 'nowhere'));
  world.run(2);
  expect(newTasks(world, waiting.ID)).toHaveLength(1);
  const count = dropThreeTimes(world, (change) => change.kind === 'remove' && change.table === 'task');
  world.updateService(leaving.ID, toReplicas(3));
  world.run(1);
  expect(count.lost).toBeGreaterThan(3);
  expect(newTasks(world, waiting.ID)).toEqual([]);
});

test('stores a cooldown for both VIPs when two services release them in the same pass', () => {
  const world = new World();
  const { ID: network } = world.createNetwork(small);
  const services = ['a', 'b'].map((name) => {
    const { EndpointSpec: _, ...spec } = pinnedService(network, 0, name, 'nowhere');
    return world.createService(spec).ID;
  });
  world.run(1);
  const vips = services.flatMap((id) => world.service(id).Endpoint?.VirtualIPs?.map(({ Addr }) => Addr) ?? []);
  expect(vips).toHaveLength(2);
  for (const id of services) world.updateService(id, (spec) => ({ ...spec, EndpointSpec: { Mode: 'dnsrr' } }));
  world.settle();
  expect(world.network(network).Internal.Cooldowns?.map(({ Address }) => Address)).toEqual(vips);
});

test("starts an address's cooldown when its release commits, even if the commit was delayed", () => {
  const world = new World();
  const { ID: network } = world.createNetwork(small);
  const { EndpointSpec: _, ...spec } = pinnedService(network, 0, 'leaving', 'nowhere');
  const { ID } = world.createService(spec);
  world.run(1);
  const [ip] = world.service(ID).Endpoint?.VirtualIPs ?? [];
  const cooldowns = cooldownWrites(world.view, [{ Network: network, Addresses: [ip?.Addr ?? ''] }], world.clock.now());
  const waiting = world.createService(pinnedService(network, 5, 'waiting', 'nowhere'));
  world.run(15);
  expect(newTasks(world, waiting.ID)).toHaveLength(1);
  world.apply([{ preconditions: [], changes: [{ kind: 'remove', table: 'service', id: ID }, ...cooldowns.changes] }]);
  world.run(4);
  expect(newTasks(world, waiting.ID)).toHaveLength(1);
  world.run(2);
  expect(newTasks(world, waiting.ID)).toEqual([]);
});

test('reserves addresses for the nodes that tasks will be assigned to, and gives the rest to tasks', () => {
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
  const pinned = world.createService(pinnedService(network, 6, 'pinned', 'host1'));
  world.run(10);
  expect([addressed(), world.running(pinned.ID).length]).toEqual([1, 3]);
});

test('gives a freed address to the next waiter if the first cannot use it', () => {
  const world = new World();
  world.addNode();
  const { ID: one } = world.createNetwork(small);
  const { ID: other } = world.createNetwork({ Name: 'other', IPAM: { Config: [{ Subnet: '10.2.0.0/29' }] } });
  const leaving = world.createService(pinnedService(one, 4, 'leaving', 'host1'));
  world.createService(pinnedService(other, 4, 'staying', 'host1'));
  world.run(10);
  const Networks = [{ Target: one }, { Target: other }];
  world.createService({ ...web(1, { TaskTemplate: { Networks } }), Name: 'both', EndpointSpec: { Mode: 'dnsrr' } });
  world.run(1);
  const next = world.createService(pinnedService(one, 1, 'next', 'host1'));
  world.run(10);
  expect(world.running(next.ID)).toEqual([]);
  world.updateService(leaving.ID, toReplicas(3));
  world.run(30);
  expect(world.running(next.ID)).toHaveLength(1);
});

test('gives the last address to a preassigned task whose node already has an address', () => {
  const world = new World();
  world.addNodes(3);
  const { ID: network } = world.createNetwork(small);
  world.createService(pinnedService(network, 3, 'pinned', 'host1'));
  world.run(10);
  const everywhere = world.createService({ ...pinnedService(network, 1, 'everywhere', 'host1'), Mode: { Global: {} } });
  world.run(10);
  expect(world.running(everywhere.ID)).toHaveLength(1);
});
