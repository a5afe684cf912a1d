// @slow

import { expect, test } from 'vitest';
import { StackWorld, service } from '../../../../../test/support/control/stack-world.ts';

const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }] as const;
const db = (key: string, image = 'db:1') =>
  service(key, image, {
    container: { Mounts },
    Labels: { 'ruche.volume.affinity': 'require' },
    EndpointSpec: { Ports: [{ TargetPort: 5432, PublishedPort: 5432, PublishMode: 'host' }] },
  });

/** Deploys a database that is slow to stop. `finish` checks that it never runs twice, or on another node. */
function deployed(first = db('db')) {
  const world = new StackWorld();
  world.agents.setBehavior('db:1', { stopMs: 8_000 });
  world.deploy([first]);
  const home = world.assignedTask(world.named('db').ID).NodeID;
  const finish = () =>
    world.finish(() => {
      const running = [...world.view.list('task')].filter(({ Status }) => Status.State === 'running');
      expect([[], [home]]).toContainEqual(running.map(({ NodeID }) => NodeID));
    });
  return { world, finish };
}

test('a rename stops the old service first, and announces the outage', () => {
  const { world, finish } = deployed();
  expect(world.start([db('postgres')]).warnings.map(({ message }) => message)).toEqual([
    expect.stringContaining('shop_postgres takes over volume shop_data from shop_db, which stops first'),
  ]);
  expect([finish().State, world.images]).toEqual(['succeeded', { postgres: 'db:1' }]);
});

test('a failed rename brings the old service back', () => {
  const { world, finish } = deployed();
  world.start([db('postgres', 'missing:1')]);
  expect([finish().State, world.images]).toEqual(['rolled-back', { db: 'db:1' }]);
});

test.each([1, 9])('a rename that is canceled after %i s never has two writers', (seconds) => {
  const { world, finish } = deployed();
  world.start([db('postgres'), service('web', 'slow:1')]);
  world.run(seconds);
  world.cancel();
  expect([finish().State, world.images]).toEqual(['rolled-back', { db: 'db:1' }]);
});

test('a rename is not rolled back after another image has opened the data', () => {
  const { world, finish } = deployed();
  world.start([db('postgres', 'crash:1')]);
  expect(finish()).toMatchObject({
    State: 'failed',
    Notes: [expect.stringContaining('has already run'), expect.stringContaining('ruche rollback shop 1')],
  });
});

test('a partial deployment refuses a rename, but adds a service that shares a volume', () => {
  const { world } = deployed();
  const added = [service('postgres', 'db:1', { container: { Mounts } })];
  expect(() => world.start(added, { Partial: true })).toThrow('takes over the data of shop_db');
  expect(world.deploy(added, { Partial: true, Unselected: ['shop_db'] }).State).toBe('succeeded');
});

test.each(['/srv', '/srv/db/files'])('a rename that mounts %s instead of /srv/db is a handover', (path) => {
  const mounting = (key: string, Source: string) =>
    service(key, 'db:1', {
      container: { Mounts: [{ Type: 'bind', Source, Target: Source }] },
      Labels: { 'ruche.volume.affinity': 'require' },
    });
  const { world, finish } = deployed(mounting('db', '/srv/db'));
  world.start([mounting('postgres', path)]);
  expect(finish().State).toBe('succeeded');
});
