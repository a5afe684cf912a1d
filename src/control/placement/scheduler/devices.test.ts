import { expect, test } from 'vitest';
import { globalWeb, web } from '../../../../test/support/control/specs.ts';
import { World } from '../../../../test/support/control/world.ts';
import {
  cdiDeviceNames,
  MAX_REPORTED_DEVICES,
  type NodeDescription,
  type NodeId,
  type ServiceId,
  type ServiceSpec,
} from '../../../model/index.ts';

function withOption(name: string, value: string): Partial<ServiceSpec> {
  const label = `ruche.container.${name}`;
  return { TaskTemplate: { ContainerSpec: { Image: 'web', Labels: { [label]: value }, EnabledLabels: [label] } } };
}

function report(
  world: World,
  id: NodeId,
  Internal: NodeDescription['Internal'] & object,
  gpus: readonly string[] = [],
) {
  const GenericResources = gpus.map((Value) => ({ NamedResourceSpec: { Kind: 'cdi/a.com/gpu', Value } }));
  world.changeNode(id, ({ Description, ...node }) => ({
    ...node,
    Description: {
      ...Description,
      Resources: { ...Description?.Resources, GenericResources },
      Internal: { ...Description?.Internal, ...Internal },
    },
  }));
}

const nodesOf = (world: World, id: ServiceId) => world.running(id).map(({ NodeID }) => NodeID);
const gpusOf = (world: World, id: ServiceId) =>
  world.running(id).map(({ GenericResources = [] }) => cdiDeviceNames(GenericResources).join(' '));

test('a task waits until a node has all of its devices', () => {
  const world = new World();
  const [first, second] = [world.addNode().ID, world.addNode().ID];
  report(world, first, { Devices: ['/dev/fuse'] });
  const { ID } = world.createService(web(2, withOption('devices', '/dev/fuse,/dev/ttyUSB0,/dev/tty1')));
  world.run(5);
  expect(world.tasks(ID)[0]?.Status.Err).toBe(
    'no suitable node (missing device /dev/fuse or device /dev/ttyUSB0 on 2 nodes)',
  );
  report(world, second, { Devices: ['/dev/fuse', '/dev/ttyUSB0'] });
  world.run(5);
  expect(nodesOf(world, ID)).toEqual([second, second]);
});

test('a node whose list of devices was cut off may have any device', () => {
  const world = new World();
  const Devices = Array.from({ length: MAX_REPORTED_DEVICES }, (_, index) => `/dev/loop${index}`);
  report(world, world.addNode().ID, { Devices });
  const { ID } = world.createService(web(1, withOption('devices', '/dev/zfs')));
  world.run(5);
  expect(world.running(ID)).toHaveLength(1);
});

test('a global service runs only on the nodes that have its device', () => {
  const world = new World();
  const [first, second] = [world.addNode().ID, world.addNode().ID];
  report(world, first, { Devices: ['/dev/kvm'] });
  const { ID } = world.createService(globalWeb(withOption('devices', '/dev/kvm')));
  world.run(5);
  expect(world.live(ID).map(({ NodeID }) => NodeID)).toEqual([first]);
  report(world, second, { Devices: ['/dev/kvm'] });
  world.run(5);
  expect(world.running(ID)).toHaveLength(2);
});

test('a task runs only on the node that has the address of its port', () => {
  const world = new World();
  const [first, second] = [world.addNode().ID, world.addNode().ID];
  report(world, first, { Ranges: [{ Prefix: '192.0.2.7/32', Kind: 'route', Interface: 'eth0' }] });
  report(world, second, { Ranges: [{ Prefix: '192.0.2.7/32', Kind: 'address', Interface: 'eth0' }] });
  const { ID } = world.createService(web(2, withOption('publish-addresses', '192.0.2.7,127.0.0.1')));
  world.run(5);
  expect(nodesOf(world, ID)).toEqual([second, second]);
});

test('no two tasks get the same GPU, whether they ask by count, by alias or for all', () => {
  const world = new World();
  const CdiAliases = [{ Kind: 'cdi/a.com/gpu', Value: '0', Alias: 'GPU-zero' }];
  report(world, world.addNode().ID, { CdiAliases }, ['0', '1']);
  const create = (Name: string, replicas: number, gpus: string) => {
    const { ID } = world.createService(web(replicas, { ...withOption('gpus', gpus), Name }));
    world.run(5);
    return ID;
  };
  const named = create('named', 1, 'device=GPU-zero');
  const counted = create('counted', 2, '1');
  const all = create('all', 1, 'a.com/gpu=all');
  expect([named, counted, all].map((id) => gpusOf(world, id))).toEqual([['a.com/gpu=0'], ['a.com/gpu=1'], []]);
  expect(world.tasks(all)[0]?.Status.Err).toBe('no suitable node (insufficient resources on 1 node)');
  world.removeService(counted);
  world.removeService(named);
  world.run(15);
  expect(gpusOf(world, all)).toEqual(['a.com/gpu=0 a.com/gpu=1']);
});

test('a count does not take the GPU that the same task names, and another vendor does not match', () => {
  const world = new World();
  report(world, world.addNode().ID, {}, ['0', '1']);
  const other = world.createService(web(1, { ...withOption('gpus', 'b.com/gpu:1'), Name: 'other' }));
  const both = world.createService(web(1, withOption('gpus', '1,device=0')));
  world.run(5);
  expect(gpusOf(world, both.ID)).toEqual(['a.com/gpu=0 a.com/gpu=1']);
  expect(world.tasks(other.ID)[0]?.Status.Err).toContain('missing GPUs (b.com/gpu:1) on 1 node');
});
