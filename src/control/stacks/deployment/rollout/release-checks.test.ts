// @slow

/** `src/control/operations.test.ts` has the table of good and broken releases. These are the rules around it. */
import { describe, expect, test } from 'vitest';
import { routed } from '../../../../../test/support/control/route-world.ts';
import { SiteWorld } from '../../../../../test/support/control/site-world.ts';
import { job, Labels, placeholder, service } from '../../../../../test/support/control/stack-world.ts';
import type { ServiceSpec } from '../../../../model/index.ts';
import { releaseCheckOf } from '../../../replicas/tasks/index.ts';

const publishing = (PublishedPort: number, TargetPort: number) => ({
  EndpointSpec: { Ports: [{ PublishedPort, TargetPort }] },
});
const STOP_FIRST = { UpdateConfig: { Order: 'stop-first' } } as const;
/** Each new image changes this volume, so a failed release stays in place. */
const WITH_DATA = {
  ...STOP_FIRST,
  container: { Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }] },
} as const;
const web = (image: string, options: Parameters<typeof service>[2] = {}) => routed('web', image, ['a.test/'], options);

/** Returns a cluster that runs these services. The image `bad:1` responds with status 500, and `db:1` is a server. */
function running(...services: Array<ReturnType<typeof service>>): SiteWorld {
  const world = new SiteWorld();
  world.agents.setBehavior('bad:1', { respond: () => 500 });
  for (const image of ['db:1', 'db:2']) world.agents.setBehavior(image, { exposes: [3306] });
  expect(world.deploy(services).State).toBe('succeeded');
  return world;
}

test('a plan has one line about how each changed service is judged', () => {
  const probed = { container: { Labels: { 'ruche.probe.readiness': 'tcp://:80' } } };
  const checked = { container: { Healthcheck: { Test: ['CMD', 'true'] } } };
  const stack = (version: number) => [
    web(`web:${version}`),
    service('db', `db:${version}`),
    service('worker', `worker:${version}`),
    service('probed', `db:${version}`, probed),
    service('checked', `db:${version}`, checked),
    service('unchanged', 'db:1'),
  ];
  const world = running(...stack(1));
  world.visits = ['/cart'];
  world.work(2);
  expect(Object.fromEntries(world.start(stack(2)).checks ?? [])).toEqual({
    shop_web:
      "a new task must listen on port 80, and a.test/ must keep working, and visitors' requests must not start to fail",
    shop_db: 'a new task must listen on a port',
    shop_worker: 'a new task must start and keep running',
    shop_probed: 'a new task must pass its readiness probe',
    shop_checked: 'a new task must pass its health check',
  });
});

test('a plan names the entry points that get no request', () => {
  const stack = (version: number) => [
    service('web', `web:${version}`, publishing(8000, 80)),
    service('tls', 'web:1', publishing(8443, 443)),
    routed('grpc', 'web:1', ['b.test/'], { Labels: { 'ruche.http.r0.protocol': 'h2c' } }),
  ];
  const world = running(...stack(1));
  expect(world.start(stack(2)).checks?.get('shop_web')).toMatch(
    /^a new task must listen on port 80, and port 8000 must keep working; no GET checks (?=.*port 8443)(?=.*b.test\/)/,
  );
  expect(world.finish().State).toBe('succeeded');
  expect([...world.requested]).toEqual(['/ on port 8000']);
});

describe.each([
  ['a route', (key: string, image: string) => routed(key, image, ['a.test/'], WITH_DATA)],
  ['a published port', (key: string, image: string) => service(key, image, { ...WITH_DATA, ...publishing(8000, 80) })],
])('the baseline of %s', (_name, site) => {
  test('passes to a renamed service', () => {
    const world = running(site('web', 'web:1'));
    expect(world.deploy([site('app', 'web:2')]).State).toBe('succeeded');
    expect(world.start([site('www', 'bad:1')]).checks?.get('shop_www')).toContain('must keep working');
    expect(world.finish()).toMatchObject({ State: 'failed', Failure: { Service: 'shop_www' } });
    expect(world.rollBack().State).toBe('succeeded');
  });

  test('outlasts fixes that do not work', () => {
    const world = running(site('web', 'web:1'));
    world.agents.setBehavior('bad:2', { respond: () => 500 });
    world.agents.setBehavior('bad:3', { respond: () => 404 });
    for (const release of [site('web', 'bad:1'), site('web', 'bad:2'), site('app', 'bad:3')])
      expect(world.deploy([release])).toMatchObject({ State: 'failed', RollbackTo: 1 });
    expect(world.deploy([site('app', 'web:2')])).toMatchObject({ State: 'succeeded' });
  });

  test('is that of an accepted status afterward', () => {
    const world = running(site('web', 'web:1'));
    for (const image of ['api:1', 'api:2']) world.agents.setBehavior(image, { respond: () => 404 });
    expect(world.deploy([site('web', 'api:1')]).Failure?.Message).toContain('--accept-status 404');
    expect(world.deploy([site('web', 'api:1')]).State).toBe('failed');
    expect(world.deploy([site('web', 'api:1')], { AcceptedStatus: 404 }).State).toBe('succeeded');
    expect(world.deploy([site('web', 'api:2')]).State).toBe('succeeded');
    expect(world.deploy([site('web', 'bad:1')]).State).toBe('failed');
  });

  test('fails a rollback that breaks the site, and does not undo it', () => {
    const world = running(site('web', 'web:1'));
    world.deploy([site('web', 'web:2')]);
    world.agents.setBehavior('web:1', { respond: () => 500 });
    expect(world.rollBack()).toMatchObject({
      State: 'failed',
      Notes: [expect.stringContaining('"ruche rollback shop 2"')],
    });
    expect(world.images.web).toBe('web:1');
    expect(world.rollBack().State).toBe('failed');
    expect(world.rollBack(2).State).toBe('succeeded');
  });

  test('fails a rollback that does not repair a failed release', () => {
    const world = running(site('web', 'web:1'));
    world.deploy([site('web', 'bad:1')]);
    world.agents.setBehavior('web:1', { respond: () => 500 });
    expect(world.rollBack()).toMatchObject({ State: 'failed', Notes: [expect.stringMatching(/Deploy a fix\.$/)] });
  });
});

test('a task that is held back gets the traffic once a repetition accepts its status', () => {
  const world = running(web('web:1'));
  world.agents.setBehavior('api:1', { respond: () => 404 });
  world.start([web('api:1')]);
  world.work(20);
  expect(world.get('a.test/')).toBe('web web:1');
  expect(world.deploy([web('api:1')], { AcceptedStatus: 404 }).State).toBe('succeeded');
  expect(world.get('a.test/')).toBe('web api:1');
});

test('a health check does not excuse a published port that is closed', () => {
  const options = { ...publishing(5432, 5432), container: { Healthcheck: { Test: ['CMD', 'true'] } } };
  const world = running(service('db', 'db:1', options));
  world.agents.setBehavior('db:2', { ports: [5433] });
  const { Failure } = world.deploy([service('db', 'db:2', options)], { TimeoutSeconds: 60 });
  expect(Failure?.Message).toContain('does not listen on port 5432');
});

test('a first release that responds with errors only gets a warning', () => {
  const world = running(web('bad:1'));
  expect(world.record.Notes).toEqual(['Warning: shop_web: GET a.test/ fails: HTTP status 500.']);
});

test('the check of new tasks is gone after the release, and cannot fail a rollback', () => {
  const world = running(service('db', 'db:1'));
  world.start([service('db', 'db:2')]);
  world.run(0.2);
  expect(world.named('db').Internal.ReleaseCheck).toEqual({ Listener: 'if-exposed' });
  world.finish();
  expect(world.named('db').Internal.ReleaseCheck).toBeUndefined();
  world.agents.setBehavior('db:1', { exposes: [3306], ports: [] });
  expect(world.rollBack().State).toBe('succeeded');
});

test('the task of an automatic rollback is not ready before it listens, and its check ends', () => {
  const world = running(service('db', 'db:1'));
  world.agents.setBehavior('db:2', { exitsAfterMs: 0, exitCode: 1 });
  world.start([service('db', 'db:2')]);
  const listeners = new Set<string | undefined>();
  const { State } = world.finish(() => listeners.add(world.named('db').Internal.ReleaseCheck?.Listener));
  expect(State).toBe('rolled-back');
  expect(listeners).toContain('briefly');
  expect(world.named('db').Internal.ReleaseCheck).toBeUndefined();
});

test('a server with other options is not ready before it listens, but need not do so', () => {
  const world = running(service('db', 'db:1'));
  world.agents.setBehavior('db:2', { exposes: [3306], ports: [] });
  world.start([service('db', 'db:2', { container: { Args: ['--verbose'] } })]);
  world.run(10);
  expect(world.stack.Deployment.Services).toMatchObject([{ State: 'rolling', Ready: 0 }]);
  expect(world.finish().State).toBe('succeeded');
});

test('a new task gets traffic in spite of its errors once the old task has stopped', () => {
  const world = running(web('web:1'));
  const old = world.assignedTask(world.named('web').ID);
  world.start([web('bad:1')]);
  world.work(5);
  expect(world.get('a.test/')).toBe('web web:1');
  world.agents.exit(old, 1);
  world.work(3);
  expect(world.get('a.test/')).toBe('web bad:1');
  expect(world.finish().State).toBe('rolled-back');
});

test('a task that fails its check does not become ready when its service changes again', () => {
  const world = running(web('web:1'));
  world.start([web('bad:1')]);
  world.work(5);
  const held = world.tasks(world.named('web').ID).at(-1) ?? expect.unreachable();
  world.rollBackService(held.ServiceID);
  expect(releaseCheckOf(world.view, held)).toEqual({ IsSuperseded: true });
});

test('a server that requests wait for must listen first, even if no release has replaced it', () => {
  const world = running(service('db', 'db:1', STOP_FIRST));
  const [task = expect.unreachable()] = world.tasks(world.named('db').ID);
  const starting = { ...task, Status: { ...task.Status, State: 'starting' } } as const;
  const checkOf = (IsPlanned: true | undefined) =>
    releaseCheckOf(world.view, { ...starting, Internal: { ...task.Internal, IsPlanned } } as typeof task);
  expect([checkOf(true), checkOf(undefined)]).toEqual([{ Listener: 'briefly' }, undefined]);
});

test('the routes are judged after all services are updated', () => {
  const stack = (version: number) => [
    web(`web:${version}`),
    service('db', `db:${version}`, { after: { web: 'healthy' }, ...STOP_FIRST }),
  ];
  const world = running(...stack(1));
  world.agents.setBehavior('web:2', { respond: () => (world.images.db === 'db:2' ? 500 : 200) });
  expect(world.deploy(stack(2))).toMatchObject({ State: 'rolled-back', Failure: { Service: 'shop_web' } });
});

test('a stranger cannot fail a release through a page that works for others', () => {
  const world = running(web('web:1'));
  world.visits = ['/search'];
  world.work(5);
  // Only one request in each second has no malicious query.
  let count = 0;
  world.agents.setBehavior('web:2', { respond: (path) => (path === '/search' && ++count % 30 > 0 ? 500 : 200) });
  world.visits = Array(30).fill('/search');
  expect(world.deploy([web('web:2')]).State).toBe('succeeded');
});

test('a client that keeps breaking a page with its query cannot fail a release when the other visitors leave', () => {
  const world = running(web('web:1'));
  let isMalicious = true;
  const respond = (path: string) => (path === '/search' && isMalicious ? 500 : 200);
  for (const image of ['web:1', 'web:2']) world.agents.setBehavior(image, { respond });
  world.visits = ['/search'];
  world.work(10);
  isMalicious = false;
  world.work(1);
  world.start([web('web:2')]);
  isMalicious = true;
  world.visits = ['/search', '/search'];
  expect(world.finish().State).toBe('succeeded');
});

describe('on a quiet site, a release that breaks its other pages', () => {
  /** A visitor requests one page every `intervalSeconds`, before and during the release. */
  function release(intervalSeconds: number) {
    const world = running(web('web:1'));
    world.agents.setBehavior('web:2', { respond: (path) => (path === '/' ? 200 : 500) });
    world.visits = ['/issues'];
    world.work(2);
    world.start([web('web:2')]);
    let second = 0;
    return world.finish(() => {
      world.visits = ++second % intervalSeconds === 0 ? ['/issues'] : [];
    });
  }

  test('is watched until there are enough errors to fail it', () => {
    expect(release(3).State).toBe('rolled-back');
  });

  test('names the errors if they stay too few', () => {
    const Notes = [expect.stringContaining('although those pages worked')];
    const world = running(web('web:1'));
    world.agents.setBehavior('web:2', { respond: (path) => (path === '/rare' ? 500 : 200) });
    world.visits = ['/rare', '/a', '/b'];
    world.work(2);
    expect(world.deploy([web('web:2')])).toMatchObject({ State: 'succeeded', Notes });
  });
});

test('a server that listens only on its hostname causes a warning, and fails a release if its port has worked', () => {
  const stack = (version: number) => [service('web', `web:${version}`, publishing(8000, 80))];
  const advice = expect.stringContaining('HOSTNAME=0.0.0.0');
  const first = new SiteWorld();
  first.listensOnHostname = true;
  expect(first.deploy(stack(1))).toMatchObject({ State: 'succeeded', Notes: [advice] });

  const later = running(...stack(1));
  later.start(stack(2), { TimeoutSeconds: 60 });
  later.listensOnHostname = true;
  const record = later.finish(() => {
    // The older version listens on all addresses.
    if (later.record.Failure !== undefined) later.listensOnHostname = false;
  });
  expect(record).toMatchObject({ State: 'rolled-back', Failure: { Message: advice } });
});

describe('an unchanged site in front of a changed service', () => {
  /** The site responds with status 500 at `path` unless its application server has one of the images `db:1` and `db:2`. */
  function site(path: string): SiteWorld {
    const world = running(web('web:1'), service('app', 'db:1', WITH_DATA));
    const works = () => ['db:1', 'db:2'].includes(world.images.app ?? '');
    world.agents.setBehavior('web:1', { respond: (requested) => (requested !== path || works() ? 200 : 500) });
    world.visits = path === '/' ? [] : [path, path];
    world.work(2);
    return world;
  }
  const release = (image: string) => [web('web:1'), service('app', image, WITH_DATA)];

  test('is named in the plan, and passes a good release', () => {
    const world = site('/');
    expect([...(world.start(release('db:2')).checks ?? [])]).toEqual([
      ['shop_app', 'a new task must listen on a port, and a.test/ must keep working'],
    ]);
    expect(world.finish().State).toBe('succeeded');
  });

  test.each(['/', '/cart'])('fails a release that breaks %s, until that is rolled back', (path) => {
    const world = site(path);
    expect(world.deploy(release('typo:1'))).toMatchObject({
      State: 'failed',
      Failure: { Service: 'shop_web' },
      Notes: expect.arrayContaining([expect.stringContaining('look for the cause in shop_app')]),
    });
    expect(world.deploy(release('typo:1')).State).toBe('failed');
    expect(world.deploy(release('typo:2')).State).toBe('failed');
    expect(world.deploy(release('db:1')).State).toBe('succeeded');
  });

  test('fails a release that removes what it needs', () => {
    expect(site('/').deploy([web('web:1')])).toMatchObject({ State: 'rolled-back', Failure: { Service: 'shop_web' } });
  });

  test('fails a rollback that removes what it needs', () => {
    const world = running(web('web:1'));
    world.deploy(release('db:1'));
    world.agents.setBehavior('web:1', { respond: () => ('app' in world.images ? 200 : 500) });
    expect(world.rollBack().State).toBe('failed');
  });

  test.each(['rollback', 'fix'])('passes a %s that removes what has broken it', (repair) => {
    const world = running(web('web:1'));
    world.agents.setBehavior('web:1', { respond: () => ('app' in world.images ? 500 : 200) });
    world.start(release('db:1'));
    world.work(4);
    expect((repair === 'fix' ? world.deploy([web('web:1')]) : world.rollBack()).State).toBe('succeeded');
  });

  test('only causes a warning if it was broken before', () => {
    const world = running(web('bad:1'), service('app', 'db:1'));
    expect(world.deploy([web('bad:1'), service('app', 'db:2')])).toMatchObject({
      State: 'succeeded',
      Notes: [expect.stringContaining('as it did before the release')],
    });
  });
});

test('a job fails at the timeout, and gets no monitor period on top of it', () => {
  const world = running(web('web:1'));
  world.start([web('web:1'), job('migrate', 'endless:1')], { TimeoutSeconds: 10 });
  world.work(13);
  expect(world.record.Failure?.Message).toContain('no progress for 10');
});

describe('a release that has replaced the old task, and responds with errors', () => {
  function failing(spec: ServiceSpec = {}) {
    const world = running(web('web:1', WITH_DATA));
    world.start([web('bad:1', { ...WITH_DATA, ...spec })]);
    world.work(7);
    return world;
  }

  test('shows them while it waits, and fails after a change of the leader', () => {
    const world = failing();
    expect(world.stack.Deployment.Verdict).toMatchObject({
      Regressions: [{ Message: expect.stringContaining('HTTP status 500') }],
    });
    world.changeLeader();
    world.finish();
    expect(world.record).toMatchObject({
      State: 'failed',
      Failure: { Message: expect.stringContaining('ruche.update.deadline'), TaskID: expect.any(String) },
    });
    expect(world.rollBack().State).toBe('succeeded');
    expect(world.get('a.test/')).toBe('web web:1');
  });

  test('gets the time in ruche.update.deadline to recover', () => {
    const world = failing({ Labels: { 'ruche.update.deadline': '2m' } });
    world.work(80);
    world.agents.setBehavior('bad:1', {});
    expect(world.finish().State).toBe('succeeded');
  });

  test('does not succeed because its node stops responding', () => {
    const world = failing();
    world.areNodesSilent = true;
    expect(world.finish().State).toBe('failed');
  });

  test('can be replaced with a fix without a wait', () => {
    expect(failing().deploy([web('web:2', WITH_DATA)]).State).toBe('succeeded');
  });

  test('can be rolled back without a wait', () => {
    expect(failing().rollBack().State).toBe('succeeded');
  });

  test.each(['has failed', 'is still failing'])('is never the revision to roll back to if it %s', (state) => {
    const world = failing();
    if (state === 'has failed') world.finish();
    expect(world.deploy([web('bad:1', WITH_DATA)])).toMatchObject({
      Number: 3,
      RollbackTo: 1,
      Notes: expect.arrayContaining([expect.stringContaining('"ruche rollback shop 1"')]),
    });
  });

  test('fails again after deployments that leave it alone, and does not fail those', () => {
    const world = failing();
    world.finish();
    world.agents.setBehavior('bad:2', { respond: () => 500 });
    const others = [service('worker', 'worker:1')];
    const setUp = (round: number) =>
      world.deploy([placeholder('tool', { Labels: { round: `${round}` } })], { Partial: true });
    expect(world.deploy(others, { Partial: true }).State).toBe('succeeded');
    for (const [round, image] of ['bad:1', 'bad:1', 'bad:2', 'bad:2'].entries()) {
      expect(setUp(round).State).toBe('succeeded');
      expect(world.deploy([web(image, WITH_DATA), ...others]).State).not.toBe('succeeded');
      expect(world.deploy([web(image, WITH_DATA), ...others]).State).not.toBe('succeeded');
    }
    const { Number: fix, State } = world.deploy([web('web:2', WITH_DATA), ...others]);
    expect(State).toBe('succeeded');
    expect(world.deploy([web('web:2', WITH_DATA), ...others]).Number).toBe(fix);
  });

  test('fails again if it is repeated, unless the comparison is turned off', () => {
    const world = failing();
    world.finish();
    expect(world.deploy([web('bad:1', WITH_DATA)]).State).toBe('failed');
    expect(world.deploy([web('bad:1', { ...WITH_DATA, Labels: { team: 'a' } })]).State).toBe('failed');
    const off = { 'ruche.update.compare': 'false' };
    expect(world.deploy([web('bad:1', { ...WITH_DATA, Labels: off })]).State).toBe('succeeded');
  });
});

test('nodes that do not respond cause warnings in the plan and in the result, but no failure', () => {
  const world = running(web('web:1'));
  world.areNodesSilent = true;
  expect(world.start([web('web:2')]).warnings).toMatchObject([
    { message: expect.stringContaining('not fully compared') },
  ]);
  expect(world.finish()).toMatchObject({
    State: 'succeeded',
    Notes: [expect.stringContaining('was not checked completely')],
  });
});

test('a deployment that changes nothing fails if a service has no working replica', () => {
  const world = running(service('worker', 'worker:1'));
  world.agents.setBehavior('worker:1', { missing: true });
  world.agents.exit(world.assignedTask(world.named('worker').ID), 1);
  world.run(10);
  const { State, Failure } = world.deploy([service('worker', 'worker:1')], { TimeoutSeconds: 60 });
  expect([State, Failure?.Service]).toEqual(['rolled-back', 'shop_worker']);
});

test('a deployment that changes nothing warns of a service that runs between two crashes', () => {
  const worker = service('worker', 'worker:1');
  const world = running(worker);
  expect(world.start([worker]).warnings).toEqual([]);
  for (let crashes = 0; crashes < 3; crashes++) {
    world.agents.exit(world.assignedTask(world.named('worker').ID), 1);
    world.run(15);
  }
  expect(world.start([worker]).warnings).toMatchObject([
    { message: expect.stringContaining('shop_worker keeps failing') },
  ]);
});

describe.each([
  ['no restart policy', {}],
  ['restart: on-failure', { TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } }],
  ['a stop-first update', STOP_FIRST],
] as const)('a service with %s whose new version exits immediately with code 0', (_, options) => {
  const ONE_SHOT = { exitsAfterMs: 500, exitCode: 0, completes: true } as const;

  function release(world: SiteWorld, Labels = {}) {
    world.run(10);
    world.agents.setBehavior('worker:2', ONE_SHOT);
    return world.deploy([service('worker', 'worker:2', { ...options, Labels })]);
  }

  test('fails if the old one kept running, which then runs again', () => {
    const world = running(service('worker', 'worker:1', options));
    const { State, Failure } = release(world);
    expect([State, Failure?.Message]).toEqual(['rolled-back', expect.stringContaining('exited immediately')]);
    world.run(10);
    expect(world.assignedTask(world.named('worker').ID).Status.State).toBe('running');
  });

  test('succeeds if the comparison is off', () => {
    const world = running(service('worker', 'worker:1', options));
    expect(release(world, { 'ruche.update.compare': 'false' }).State).toBe('succeeded');
  });

  test('succeeds if the old one has completed too', () => {
    const world = new SiteWorld();
    world.agents.setBehavior('worker:1', { ...ONE_SHOT, exitsAfterMs: 20_000 });
    world.deploy([service('worker', 'worker:1', options)]);
    world.run(30);
    expect(release(world).State).toBe('succeeded');
  });
});

test.each([
  ['job', job],
  ['one-shot service', service],
])('a deployment runs a %s that a rollback has skipped, and only once', (_, create) => {
  const world = new SiteWorld();
  const stack = (version: number) => [create('assets', `assets:${version}`), web('web:1')];
  for (const version of [1, 2]) {
    world.agents.setBehavior(`assets:${version}`, { exitsAfterMs: 500, exitCode: 0, completes: true });
    expect(world.deploy(stack(version)).State).toBe('succeeded');
  }
  expect(world.rollBack().State).toBe('succeeded');
  world.run(600);

  expect(world.start(stack(1)).changes[0]).toMatchObject({
    startsTasks: true,
    reason: 'it has not run since its rollback',
  });
  expect(world.finish().State).toBe('succeeded');
  expect(world.start(stack(1)).changes[0]).toMatchObject({ action: 'none' });
});

test('the repetition of a failed deployment fails if another service has no working replica', () => {
  const worker = service('worker', 'worker:1');
  const world = running(web('web:1', WITH_DATA), worker);
  const release = [web('bad:1', WITH_DATA), worker];
  expect(world.deploy(release).State).toBe('failed');
  world.agents.setBehavior('bad:1', {});
  world.agents.setBehavior('worker:1', { missing: true });
  world.agents.exit(world.assignedTask(world.named('worker').ID), 1);
  world.run(10);
  expect(world.deploy(release, { TimeoutSeconds: 60 }).Failure?.Service).toBe('shop_worker');
});

test.each([
  ['MySQL 8.4', 3306],
  ['PostgreSQL 18', 5432],
])('a release of %s fails if other services can no longer reach port %d', (server, port) => {
  const database = (image: string, labels = {}) =>
    service('db', image, {
      ...STOP_FIRST,
      Labels: { 'ruche.database.server': server, 'ruche.database.directory': '/data', ...labels },
      container: { Healthcheck: { Test: ['CMD', 'true'] } },
    });
  const world = running(database('db:1'));
  // MySQL keeps the port of its X protocol open, whatever bind-address is.
  for (const image of ['local:1', 'local:2']) world.agents.setBehavior(image, { ports: [33060] });
  for (const image of ['local:1', 'local:2'])
    expect(world.deploy([database(image)])).toMatchObject({
      State: 'rolled-back',
      Failure: { Service: 'shop_db', Message: expect.stringContaining(`no longer listens on port ${port}`) },
    });
  expect(world.deploy([database('db:2')]).State).toBe('succeeded');
  expect(world.deploy([database('local:1', { 'ruche.update.compare': 'false' })]).State).toBe('succeeded');
  expect(world.deploy([database('local:2')]).State).toBe('succeeded');
});
