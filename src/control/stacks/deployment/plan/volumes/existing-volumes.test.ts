import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import { type Mount, nameOf, type ServiceSpec } from '../../../../../model/index.ts';
import { RecordWrites } from '../../../../volumes/records/index.ts';
import type { FoundVolume } from './existing-volumes.ts';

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
])(
  'warns about the hostname and the owner only if needed when it adopts a volume %s',
  (_title, keys, Stack, advises) => {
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
  },
);

const mountOf = (Source: string, Labels: Record<string, string> = { 'com.docker.stack.namespace': 'shop' }) =>
  ({ Type: 'volume', Source, Target: `/${Source}`, VolumeOptions: { Labels } }) as const;

function writer(Mounts: readonly Mount[], spec: ServiceSpec = {}) {
  const Labels = { 'ruche.volume.affinity': 'require', ...spec.Labels };
  return [service('db', 'db:1', { container: { Mounts }, ...spec, Labels })];
}

function report(world: StackWorld, ...volumes: FoundVolume[]): void {
  world.volumeInputs = { images: new Map(), anonymous: [], inventory: { volumes, unreachable: [] } };
}

test.each([
  ['a worker', 'worker', writer([mountOf('shop_data')]), true],
  ['a manager', 'manager', writer([mountOf('shop_data')]), false],
  ['a named worker', 'worker', writer([mountOf('shop_data')], { Labels: { 'ruche.volume.nodes': 'host4' } }), false],
  ['the only node with an external volume', 'worker', writer([mountOf('shop_data', {})]), false],
] as const)(
  'asks before a service starts on an unrecorded volume only if needed: %s',
  (_case, role, services, asks) => {
    const world = new StackWorld();
    report(world, { NodeID: world.addNode({ role }).ID, Name: 'shop_data', Stack: 'shop' });
    const expected = { message: expect.stringContaining('exists already on host4, but the cluster has no record') };
    expect(world.start(services).questions).toMatchObject(asks ? [expected] : []);
  },
);

test("a worker's report of a shared volume does not hide the data on another node", () => {
  const world = new StackWorld();
  const [real, other] = [world.addNode(), world.addNode()];
  report(world, { NodeID: real.ID, Name: 'shop_data' }, { NodeID: other.ID, Name: 'shop_data', IsShared: true });
  world.deploy(writer([mountOf('shop_data')]));
  expect([...world.view.list('volumeRecord')]).toMatchObject([{ NodeID: real.ID }]);
});

test('does not advise moving recorded data to a volume that a worker has reported', () => {
  const world = new StackWorld();
  world.deploy(writer([mountOf('shop_data')]));
  const [{ Hostname } = expect.unreachable()] = world.view.list('volumeRecord');
  report(world, { NodeID: world.addNode().ID, Name: 'shop_files', Stack: 'shop' });
  const deploy = () => world.start(writer([mountOf('shop_data'), mountOf('shop_files')]));
  expect(deploy).toThrow(new RegExp(`ruche volume move SERVICE ${Hostname}; .*ruche volume rm shop_files`));
});

test.each(['exists', 'was removed', 'is forgotten'])(
  'never adopts the volume of a former primary silently if its record %s',
  (state) => {
    const world = new StackWorld();
    const former = world.addNode({ role: 'manager' });
    const writes = new RecordWrites(world.view, { now: world.clock.now(), random: world.random });
    const place = { NodeID: world.addNode().ID, Hostname: 'host5' };
    const record = writes.create({ Name: 'shop_data', ...place, State: 'marked', IsRequired: true, Generation: 2 });
    if (state === 'was removed') writes.remove(record);
    if (state !== 'is forgotten') world.apply(writes.transactions());
    report(world, { NodeID: former.ID, Name: 'shop_data', Stack: 'shop', Mark: { ID: record.ID, Generation: 1 } });
    const deploy = () => world.start(writer([mountOf('shop_data')]));
    if (state === 'was removed') expect(deploy).toThrow(/on host4 is an outdated copy.*--from-trash/);
    else expect(deploy().questions).toHaveLength(state === 'is forgotten' ? 1 : 0);
    const isAdopted = [...world.view.find('volumeRecord', 'node', former.ID)].length > 0;
    expect(isAdopted).toBe(state === 'is forgotten');
  },
);
