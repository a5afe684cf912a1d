import { expect, test } from 'vitest';
import { Labels, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import type { ServiceSpec } from '../../../model/index.ts';

const mountsOf = (name: string) =>
  [{ Type: 'volume', Source: `shop_${name}`, Target: '/data', VolumeOptions: { Labels } }] as const;

function stateful(key: string, spec: ServiceSpec = {}) {
  const labels = { 'ruche.volume.affinity': 'require', ...spec.Labels };
  return service(key, 'db:1', { ...spec, Labels: labels, container: { Mounts: mountsOf(key) } });
}

const nodesOf = (world: StackWorld, ...keys: string[]) =>
  new Set(keys.map((key) => world.assignedTask(world.named(key).ID).NodeID));

test('the data of a stack goes to one node, also with a later deployment and in a group', () => {
  const world = new StackWorld();
  world.addNodes(3);
  const first = [stateful('db'), stateful('cms')];
  world.deploy(first);
  const reader = service('reader', 'web:1', { Labels: { 'ruche.placement.with': 'uploads' } });
  world.deploy([...first, reader, stateful('uploads', { Labels: { 'ruche.placement.with': 'reader' } })]);
  expect(nodesOf(world, 'db', 'cms', 'uploads').size).toBe(1);
});

const LARGE = { TaskTemplate: { Resources: { Reservations: { MemoryBytes: 3 * 2 ** 30 } } } };

test.each([
  ['the file keeps them apart', { Labels: { 'ruche.placement.apart': 'db' } }],
  ['it may run on any node', { Labels: { 'ruche.placement.node': 'any' } }],
  ['it does not fit', LARGE],
])('new data goes to another node if %s', (_reason, spec) => {
  const world = new StackWorld();
  world.deploy([stateful('db', LARGE)]);
  world.deploy([stateful('db', LARGE), stateful('other', spec)]);
  expect(nodesOf(world, 'db', 'other').size).toBe(2);
});

test('a stack of the docker CLI is spread, but a renamed service finds the volume of the old one', () => {
  const world = new StackWorld();
  const create = (key: string, volume: string) => {
    const ContainerSpec = { Image: 'db:1', Mounts: mountsOf(volume) };
    world.createService({ Name: `shop_${key}`, Labels, TaskTemplate: { ContainerSpec } });
    world.run(10);
  };
  create('db', 'rows');
  create('cms', 'uploads');
  create('postgres', 'rows');
  expect(nodesOf(world, 'db', 'cms').size).toBe(2);
  expect(nodesOf(world, 'db', 'postgres').size).toBe(1);
});
