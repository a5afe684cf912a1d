// @slow

import { expect, test } from 'vitest';
import { ReleaseWorld } from '../../../../../test/support/control/release-world.ts';
import { routed } from '../../../../../test/support/control/route-world.ts';
import { job, service } from '../../../../../test/support/control/stack-world.ts';

type Services = Array<ReturnType<typeof service>>;

const withVolume = (Source: string) => ({
  container: { Mounts: [{ Type: 'volume', Source, Target: '/data' } as const] },
  Labels: { 'ruche.volume.affinity': 'require' },
});
const withPort = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } };
const afterA = { after: { a: 'healthy' } } as const;

/** Returns a line such as `a waits for b` for each wait in the plan, and for each one in the progress. */
function deploy(before: Services, after: Services) {
  const world = new ReleaseWorld();
  world.deploy(before);
  const describe = (name: string, others: readonly string[] = []) =>
    others.map((other) => `${name} waits for ${other}`.replaceAll('shop_', ''));
  const { waits = [] } = world.start(after);
  const seen = new Set<string>();
  const record = () => {
    for (const { Name, WaitsFor } of world.stack.Deployment.Services)
      for (const line of describe(Name, WaitsFor)) seen.add(line);
  };
  record();
  expect(world.finish(record).State).toBe('succeeded');
  return { planned: [...waits].flatMap(([name, others]) => describe(name, others)), seen: [...seen] };
}

test.each<[string, Services, Services]>([
  ['a dependency', [service('a', 'app:1')], [service('a', 'app:2'), service('b', 'app:1', afterA)]],
  [
    'the new owner of a route',
    [routed('b', 'app:1', ['a.test/', 'b.test/'])],
    [routed('a', 'app:1', ['a.test/']), routed('b', 'app:2', ['b.test/'])],
  ],
  ['a volume', [service('a', 'db:1', withVolume('shop_x'))], [service('b', 'db:1', withVolume('shop_x'))]],
  ['a port', [service('a', 'app:1', withPort)], [service('b', 'app:1', withPort)]],
])('the plan names the wait for %s, and the progress names no other', (_name, before, after) => {
  const { planned, seen } = deploy(before, after);
  expect(planned).toEqual(['b waits for a']);
  expect(planned).toEqual(expect.arrayContaining(seen));
});

test('a service that gives a volume to its dependency goes first', () => {
  const after = [service('a', 'db:1', withVolume('shop_x')), service('b', 'db:1', afterA)];
  expect(deploy([service('b', 'db:1', withVolume('shop_x'))], after).planned).toEqual(['a waits for b']);
});

test.each([2, 3])('%i services that exchange their volumes do not wait for each other', (count) => {
  const ring = (shift: number) =>
    ['a', 'b', 'c']
      .slice(0, count)
      .map((key, index) =>
        service(key, 'db:1', { ...withVolume(`shop_${(index + shift) % count}`), ...(index > 0 && afterA) }),
      );
  expect(deploy(ring(0), ring(1)).planned).toEqual([]);
});

test.each([
  ['waits until a recognized database is ready', {}, 0],
  ['does not wait for another server', { 'ruche.database': 'off' }, 1],
])('a job with a plain dependency %s', (_name, labels, jobs) => {
  const world = new ReleaseWorld();
  world.agents.setBehavior('db:1', { readiness: 'pending' });
  const Labels = { 'ruche.database.server': 'PostgreSQL 18', 'ruche.database.directory': '/data', ...labels };
  world.start([service('db', 'db:1', { Labels }), job('migrate', 'job:1', { after: { db: 'started' } })]);
  world.run(20);
  expect(world.view.byName('service', 'shop_migrate')).toHaveLength(jobs);
});
