import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../test/support/control/compose-world.ts';
import { databaseOf, hasDump, PROJECT_DIRECTORIES_LABEL, type ServiceSpec, STACK_LABEL } from '../../../model/index.ts';

const PROTECTION = { 'ruche.volume.snapshots': '24h', 'ruche.backup.schedule': '@daily' };

/** Replaces all labels, as `docker stack deploy` does. */
const withLabels = (labels: object) => (spec: ServiceSpec) => ({
  ...spec,
  Labels: { [STACK_LABEL]: 'shop', ...labels },
});

function protectedWorld(): ComposeWorld {
  const world = new ComposeWorld();
  const services = { app: { volumes: ['files:/files'] }, db: { volumes: ['data:/data'] } };
  world.up(services, { top: { 'x-ruche': { snapshots: '24h', backup: '@daily' } } });
  return world;
}

test('an update without the labels keeps the protection and the group, and says so', () => {
  const world = protectedWorld();
  const warnings = world.updateByHand('db', withLabels({}));
  expect(world.named('db').Spec.Labels).toMatchObject({ ...PROTECTION, 'ruche.placement.with': 'app,db' });
  expect(warnings).toContainEqual(expect.stringContaining('keeps its label ruche.backup.schedule'));
});

test('off ends only the protection that it names', () => {
  const world = protectedWorld();
  world.updateByHand('db', withLabels({ 'ruche.backup.schedule': 'off' }));
  expect(world.named('db').Spec.Labels).toMatchObject({ ...PROTECTION, 'ruche.backup.schedule': 'off' });
});

test('a service without its volumes has nothing left to protect', () => {
  const world = protectedWorld();
  world.updateByHand('db', (spec) => ({
    ...withLabels({})(spec),
    TaskTemplate: { ContainerSpec: { Image: 'app:1' } },
  }));
  expect(world.named('db').Spec.Labels).toEqual({ [STACK_LABEL]: 'shop' });
});

function databaseWorld(): ComposeWorld {
  const world = new ComposeWorld({ db: { ...POSTGRES, databaseVersion: '15' } });
  world.up({ db: { volumes: [`data:${POSTGRES.dataDirectory}`] } });
  return world;
}

const withContainer = (spec: ServiceSpec, container: object) => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...spec.TaskTemplate?.ContainerSpec, ...container } },
});

test('a database stays recognized without its labels, so its dumps continue', () => {
  const world = databaseWorld();
  world.updateByHand('db', withLabels({ 'ruche.backup.dump': 'true' }));
  const { Spec } = world.named('db');
  expect(databaseOf(Spec)).toEqual({ name: 'PostgreSQL', version: '15', directory: POSTGRES.dataDirectory });
  expect(hasDump(Spec)).toBe(true);
});

test('with another image, it is a database of an unknown version', () => {
  const world = databaseWorld();
  world.updateByHand('db', (spec) => withContainer(withLabels({})(spec), { Image: 'app:2' }));
  expect(databaseOf(world.named('db').Spec)).toEqual({ name: 'PostgreSQL', directory: POSTGRES.dataDirectory });
});

test('a host path does not replace the data of a project directory, unless a label says so', () => {
  const world = new ComposeWorld();
  world.up({ app: { volumes: ['files:/uploads'] } });
  // The CLI adds this label when it uploads the directory.
  const directories = JSON.stringify([{ Path: './uploads', Volume: 'shop_files', Kind: 'data' }]);
  world.updateByHand('app', (spec) => withContainer(spec, { Labels: { [PROJECT_DIRECTORIES_LABEL]: directories } }));
  const Mounts = [{ Type: 'bind', Source: '/root/shop/uploads', Target: '/uploads' }];
  const update = (labels: object) =>
    world.updateByHand('app', (spec) => withContainer(withLabels(labels)(spec), { Mounts, Labels: {} }));
  expect(() => update({})).toThrow('changes from the volume shop_files on host1 to the host path');
  update({ 'ruche.volume.ignore': '/uploads' });
  expect(world.containerOf('app').Mounts).toEqual(Mounts);
});
