import { expect, test } from 'vitest';
import { World } from '../../../../test/support/control/world.ts';
import { ADDRESS_COOLDOWN_MS, type NodeId, type TaskId } from '../../../model/index.ts';
import { attach, describeAttachment, detach } from './attachment.ts';

function setUp(Attachable = true) {
  const world = new World();
  const { ID: nodeId } = world.addNode();
  const network = world.createNetwork({ Name: 'open', Attachable, IPAM: { Config: [{ Subnet: '10.50.0.0/24' }] } });
  world.settle();
  const context = () => ({ now: world.clock.now(), random: world.random });
  const start = (address?: string, on: NodeId = nodeId) => {
    const addresses = address === undefined ? [] : [address];
    const request = { nodeId: on, network: network.ID, addresses };
    const { taskId, transaction } = attach(world.view, request, context());
    world.apply([transaction]);
    world.settle();
    return taskId;
  };
  const stop = (id: TaskId, by: NodeId = nodeId) => {
    const transaction = detach(world.view, id, by, world.clock.now());
    if (transaction !== undefined) world.apply([transaction]);
    world.settle();
  };
  return { world, start, stop };
}

test('a standalone container keeps its address until it detaches, and the address then cools down', () => {
  const { world, start, stop } = setUp();
  const [any, chosen] = [start(), start('10.50.0.77')];
  const task = (id: TaskId) => world.view.get('task', id);
  expect(task(any)).toMatchObject({
    Status: { State: 'running' },
    NetworksAttachments: [{ Addresses: [expect.any(String)] }],
  });
  expect(task(chosen)?.NetworksAttachments?.[0]?.Addresses).toEqual(['10.50.0.77/24']);
  const waiting = start('10.50.0.77');
  expect(task(waiting)?.Status.State).toBe('new');
  stop(chosen, 'other' as NodeId);
  expect(task(chosen)?.Status.State).toBe('running');
  stop(chosen);
  expect(task(waiting)?.Status.State).toBe('new');
  world.run(ADDRESS_COOLDOWN_MS / 1000 + 1);
  expect(task(chosen)).toBeUndefined();
  expect(task(waiting)?.NetworksAttachments?.[0]?.Addresses).toEqual(['10.50.0.77/24']);
});

test('only the node of an attachment can record its names and name servers', () => {
  const { world, start } = setUp();
  const taskId = start();
  const NodeID = world.view.get('task', taskId)?.NodeID ?? ('' as NodeId);
  const container = { taskId, containerId: '0123456789abcdef', names: ['web'], nameServers: ['192.0.2.53'] };
  expect(describeAttachment(world.view, container, 'other' as NodeId)).toBeUndefined();
  const transaction = describeAttachment(world.view, container, NodeID);
  if (transaction !== undefined) world.apply([transaction]);
  const Attachment = { ContainerID: '0123456789abcdef', Names: ['web'], NameServers: ['192.0.2.53'] };
  expect(world.view.get('task', taskId)?.Internal).toMatchObject({ Attachment });
  expect(describeAttachment(world.view, container, NodeID)).toBeUndefined();
});

test('a released address can be reused immediately on the same node but not on another', () => {
  const { world, start, stop } = setUp();
  const task = (id: TaskId) => world.view.get('task', id);
  const first = start('10.50.0.77');
  stop(first);
  const second = start('10.50.0.77');
  expect(task(second)?.Status.State).toBe('running');
  stop(second);
  const third = start('10.50.0.77');
  expect(task(third)?.NetworksAttachments?.[0]?.Addresses).toEqual(['10.50.0.77/24']);
  stop(third);
  const { ID: other } = world.addNode();
  const elsewhere = start('10.50.0.77', other);
  expect(task(elsewhere)?.Status.State).toBe('new');
});

test('rejects a network that is not attachable with Docker’s error message', () => {
  expect(() => setUp(false).start()).toThrow('desc = network open not manually attachable');
});

test('rejects an address outside the subnets of the network', () => {
  const { start } = setUp();
  for (const address of ['10.51.0.9', 'fd00::1', 'x'])
    expect(() => start(address)).toThrow(`no configured subnet contains IP address ${address}`);
});

test('a task that waits for one address does not block a later task that waits for another', () => {
  const { world, start, stop } = setUp();
  const [occupied, freed] = [start('10.50.0.5'), start('10.50.0.6')];
  const [first, second] = [start('10.50.0.5'), start('10.50.0.6')];
  stop(freed);
  world.run(ADDRESS_COOLDOWN_MS / 1000 + 1);
  const state = (id: TaskId) => world.view.get('task', id)?.Status.State;
  expect([state(occupied), state(first), state(second)]).toEqual(['running', 'new', 'running']);
});

test('a new leader keeps an attachment task although it belongs to no service', () => {
  const { world, start } = setUp();
  const id = start();
  world.changeLeader();
  world.run(5);
  expect(world.view.get('task', id)?.DesiredState).toBe('running');
});
