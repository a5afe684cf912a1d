import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../../test/support/control/stack-world.ts';
import { type Mount, STACK_LABEL } from '../../../../../model/index.ts';
import { secondWriterFindings } from './second-writers.ts';

const REQUIRED = { 'ruche.volume.affinity': 'require' };
const DATABASE = { 'ruche.database.directory': '/data', 'ruche.database.server': 'PostgreSQL 17' };
const SHARED = { 'ruche.volume.shared': '/data' };
const hostPath: Mount = { Type: 'bind', Source: '/srv/files', Target: '/data' };
const volume: Mount = { Type: 'volume', Source: 'files', Target: '/data' };

/** Returns a cluster in which the service `live_app` of another stack writes to a mount. */
function withProduction(mount: Mount, labels = {}): StackWorld {
  const world = new StackWorld();
  world.createService({
    Name: 'live_app',
    Labels: { [STACK_LABEL]: 'live', ...REQUIRED, ...labels },
    TaskTemplate: { ContainerSpec: { Image: 'live-app:1', Mounts: [mount] } },
  });
  world.run(10);
  return world;
}

const writer = (key: string, image: string, mount: Mount, labels = {}) =>
  service(key, image, { container: { Mounts: [mount] }, Labels: { ...REQUIRED, ...labels } });

test.each([
  ['name', 'app', 'shop-app:1', hostPath],
  ['name', 'app', 'shop-app:1', volume],
  ['image', 'web', 'live-app:2', hostPath],
  ['image', 'web', 'live-app:2', volume],
])('refuses a second writer with the same %s, until it has the label (%#)', (_likeness, key, image, mount) => {
  const world = withProduction(mount);
  expect(() => world.start([writer(key, image, mount)])).toThrow('ruche.volume.shared: "/data"');
  expect(world.deploy([writer(key, image, mount, SHARED)]).State).toBe('succeeded');
});

test('lets another program write to the data, and a counterpart read it', () => {
  const reader = writer('app', 'live-app:1', { ...volume, ReadOnly: true });
  expect(withProduction(volume).deploy([reader, writer('importer', 'importer:1', volume)]).State).toBe('succeeded');
});

test('keeps releasing a service that already shares the data', () => {
  const world = withProduction(hostPath);
  world.deploy([writer('app', 'shop-app:1', hostPath, SHARED)]);
  expect(world.deploy([writer('app', 'shop-app:2', hostPath)]).State).toBe('succeeded');
});

test.each([
  ['deploy', 'refusal'],
  ['rollback', 'question'],
] as const)('a %s that starts a second database server gets a %s, whatever its name and label', (origin, severity) => {
  const world = withProduction(volume, DATABASE);
  world.deploy([service('web', 'web:1')]);
  const { view } = world;
  const { changes } = new StackWorld().start([writer('db', 'postgis:17', volume)]);
  const { Spec = {} } = writer('db', 'postgis:17', volume, { ...DATABASE, ...SHARED });
  const asDatabase = changes.map((change) => ({ ...change, desired: change.desired && { ...change.desired, Spec } }));
  expect(secondWriterFindings({ view, stack: 'shop', origin }, asDatabase)).toMatchObject([{ severity }]);
});

test('a removed stack does not return while its successor has the volume', () => {
  const world = new StackWorld();
  world.deploy([writer('app', 'app:1', { ...volume, VolumeOptions: { Labels: { [STACK_LABEL]: 'shop' } } })]);
  world.remove();
  const successor = world.createService({
    Name: 'store_app',
    Labels: { [STACK_LABEL]: 'store', ...REQUIRED },
    TaskTemplate: { ContainerSpec: { Image: 'app:1', Mounts: [volume] } },
  });
  world.run(10);
  expect(() => world.rollBack(1)).toThrow('Remove that service first');
  world.removeService(successor.ID);
  world.run(30);
  expect(world.rollBack(1).State).toBe('succeeded');
});
