import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../test/support/control/stack-world.ts';
import { nameOf, type ServiceSpec } from '../../../../model/index.ts';

function database(spec: ServiceSpec = {}, image = 'db:1') {
  const container = { Mounts: [{ Type: 'bind', Source: '/srv/db', Target: '/data' }] } as const;
  return [service('db', image, { container, ...spec, Labels: { 'ruche.volume.affinity': 'require', ...spec.Labels } })];
}

/** Returns a cluster in which host5 does not respond. The path of the database has a state on host4. */
function withSilentNode(state: 'missing' | 'empty' | 'filled' = 'missing'): StackWorld {
  const world = new StackWorld();
  const [up, down] = [world.addNode(), world.addNode()];
  const volumes = state === 'missing' ? [] : [{ NodeID: up.ID, Name: '/srv/db', IsEmpty: state === 'empty' }];
  const inventory = { volumes, unreachable: [nameOf('node', down)] };
  world.volumeInputs = { images: new Map(), anonymous: [], inventory };
  return world;
}

test.each(['missing', 'empty'] as const)('refuses data that is %s unless it is on a silent node', (state) => {
  const world = withSilentNode(state);
  expect(() => world.start(database())).toThrow(/host5 did not respond.*--allow-empty-volumes/);
  expect([world.view.count('stack'), world.view.count('volumeRecord')]).toEqual([0, 0]);
  const { warnings } = world.start(database(), { AllowsEmptyVolumes: true });
  expect(warnings).toMatchObject([{ message: expect.stringContaining('starts empty, but host5 did not respond') }]);
});

test.each([
  ['another node has the data', 'filled', {}],
  ['a constraint excludes it', 'missing', { TaskTemplate: { Placement: { Constraints: ['node.hostname!=host5'] } } }],
  ['the service names another node', 'missing', { Labels: { 'ruche.volume.nodes': 'host1' } }],
] as const)('ignores a silent node if %s', (_case, state, spec) => {
  const { warnings } = withSilentNode(state).start(database(spec));
  expect(warnings.filter(({ message }) => message.includes('host5'))).toEqual([]);
});

test.each([0, 1])('a silent node does not block the next release of a service with %i replicas', (Replicas) => {
  const world = withSilentNode();
  const spec = { Mode: { Replicated: { Replicas } } };
  world.deploy(database(spec), { AllowsEmptyVolumes: true });
  expect(world.deploy(database(spec, 'db:2')).State).toBe('succeeded');
});

test.each([
  ['of Compose', {}, undefined, true],
  ['of Compose for a service with a hostname', { Hostname: 'queue' }, undefined, false],
  ['of the stack itself', {}, 'shop', false],
])('warns about the hostname and the owner only if needed when it adopts a volume %s', (_title, keys, Stack, advises) => {
  const world = new StackWorld();
  const VolumeOptions = { Labels: { 'com.docker.stack.namespace': 'shop' } };
  const container = {
    ...keys,
    Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions }],
  } as const;
  const Services = [service('queue', 'queue:1', { container, Labels: { 'ruche.volume.affinity': 'require' } })];
  const volumes = [{ NodeID: world.addNode().ID, Name: 'shop_data', ...(Stack && { Stack }) }];
  world.volumeInputs = { images: new Map(), anonymous: [], inventory: { volumes, unreachable: [] } };
  const { warnings } = world.start(Services);
  expect(warnings.some(({ message }) => message.includes('set the service\'s "hostname"'))).toBe(advises);
  const isAboutOwner = ({ message }: { readonly message: string }) => message.includes('belongs to no stack');
  expect(warnings.some(isAboutOwner)).toBe(Stack === undefined);
  world.finish();
  expect(world.start(Services).warnings.some(isAboutOwner)).toBe(false);
});
