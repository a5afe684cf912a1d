// @slow

/** How soon a bad release fails, and when its code returns. `test/e2e/ingress/bad-releases.test.ts` has real servers. */
import { describe, expect, test, vi } from 'vitest';
import { routed } from '../../../../../test/support/control/route-world.ts';
import { SiteWorld } from '../../../../../test/support/control/site-world.ts';
import { job, Labels, service } from '../../../../../test/support/control/stack-world.ts';
import type { NodeId, ServiceSpec, VolumeComparison } from '../../../../model/index.ts';
import { dataComparisonJob } from './data-comparison.ts';

const PROBE = { Labels: { 'ruche.probe.readiness': 'http://:80/' } };
const HEALTH_CHECK = { Healthcheck: { Test: ['CMD', 'true'] } };
const mounting = (Source: string) =>
  ({ Mounts: [{ Type: 'volume', Source, Target: '/data', VolumeOptions: { Labels } }] }) as const;
const VOLUME = mounting('shop_files');

const web = (image: string, container: object = {}, spec: ServiceSpec = {}) =>
  routed('web', image, ['a.test/'], { UpdateConfig: { Order: 'stop-first' }, container, ...spec });

function running(...services: Array<ReturnType<typeof service>>): SiteWorld {
  const world = new SiteWorld();
  world.comparedData = 'unchanged';
  world.agents.setBehavior('bad:1', { respond: () => 500 });
  world.agents.setBehavior('unready:1', { respond: () => 500, readiness: 'pending' });
  expect(world.deploy(services).State).toBe('succeeded');
  return world;
}

/** Finishes a deployment, and returns the number of seconds until it has failed. */
function secondsUntilFailure(world: SiteWorld): number {
  let seconds = 0;
  world.finish(() => {
    if (world.record.Failure === undefined) seconds++;
  });
  return seconds;
}

describe.each([
  ['no check', 'bad:1', {}],
  ['a probe', 'unready:1', PROBE],
  ['a health check', 'unready:1', HEALTH_CHECK],
])('a release with %s', (_name, image, check) => {
  test('fails within seconds if it responds with 500 and nothing else serves, and returns', () => {
    const world = running(web('web:1', { ...check, ...VOLUME }));
    world.start([web(image, { ...check, ...VOLUME })]);
    expect(secondsUntilFailure(world)).toBeLessThan(12);
    expect(world.record).toMatchObject({ State: 'rolled-back', Failure: { Message: expect.stringContaining('500') } });
    expect(world.get('a.test/')).toBe('web web:1');
  });

  test('gets 30 seconds while the old task serves', () => {
    const startFirst = { UpdateConfig: { Order: 'start-first' } } as const;
    const world = running(web('web:1', check, startFirst));
    world.start([web(image, check, startFirst)]);
    expect(secondsUntilFailure(world)).toBeCloseTo(32, -1);
    expect(world.record.State).toBe('rolled-back');
  });

  test.each([502, 503, 504])('may respond with %d for two minutes', (status) => {
    const world = running(web('web:1', check));
    world.agents.setBehavior(image, { respond: () => status, ...(image !== 'bad:1' && { readiness: 'pending' }) });
    world.start([web(image, check)]);
    world.work(120);
    expect(world.record.Failure).toBeUndefined();
  });
});

test('a task may respond with 500 during the start period of its health check', () => {
  const check = { Healthcheck: { ...HEALTH_CHECK.Healthcheck, StartPeriod: 60e9 } };
  const world = running(web('web:1', check));
  world.start([web('unready:1', check)]);
  expect(secondsUntilFailure(world)).toBeCloseTo(69, -1);
});

test('a few seconds of errors after a start fail no release', () => {
  const world = running(web('web:1'));
  world.visits = ['/cart', '/cart', '/cart'];
  world.agents.setBehavior('web:2', { respond: (_path, ageMs) => (ageMs < 6_000 ? 500 : 200) });
  expect(world.deploy([web('web:2')]).State).toBe('succeeded');
});

test.each([
  ['a database', (image: string) => service('db', image), { startMs: 40_000 }],
  ['a migration', (image: string) => job('db', image), { exitsAfterMs: 40_000, exitCode: 0 }],
])('errors do not count while the release still waits for %s', (_name, other, behavior) => {
  const world = running(web('web:1'));
  world.agents.setBehavior('slow:1', behavior);
  world.agents.setBehavior('web:2', { respond: (_path, ageMs) => (ageMs < 40_000 ? 500 : 200) });
  expect(world.deploy([web('web:2'), other('slow:1')]).State).toBe('succeeded');
});

test.each([
  ['works', 'web:2'],
  ['crashes too', 'crash:2'],
])('a crash fails within seconds beside an updated worker with data that %s', (_name, image) => {
  const compose = { Labels: { 'ruche.startup': 'compose', 'ruche.volume.affinity': 'require' } };
  const site = (version: string) => {
    const { Spec, ...rest } = web(version, VOLUME);
    return { ...rest, Spec: { ...Spec, Labels: { ...Spec?.Labels, ...compose.Labels } } };
  };
  const worker = (version: string) => service('worker', version, { container: VOLUME, ...compose });
  const world = running(site('web:1'), worker('web:1'));
  world.agents.setBehavior('crash:2', { exitsAfterMs: 0, exitCode: 1 });
  world.start([site('crash:2'), worker(image)]);
  world.run(0.2);
  expect(world.stack.Deployment.Services.some(({ RetriesUntil }) => RetriesUntil !== undefined)).toBe(true);
  expect(secondsUntilFailure(world)).toBeLessThan(12);
  expect(world.record.State).toBe('rolled-back');
});

describe('the way back', () => {
  test('needs no comparison if the image is the same', () => {
    const world = running(web('web:1', VOLUME));
    world.comparedData = 'changed';
    world.start([web('web:1', { ...VOLUME, Env: ['MODE=typo'] })]);
    world.agents.setBehavior('web:1', { respond: () => (world.record.Failure === undefined ? 500 : 200) });
    expect(world.finish().State).toBe('rolled-back');
  });

  test('does not restart a release that has changed its volume', () => {
    const world = running(web('web:1', VOLUME));
    world.comparedData = 'changed';
    world.start([web('bad:1', VOLUME)]);
    world.work(4);
    const tasks = world.taskIds('web');
    expect(world.finish().Notes).toEqual([
      expect.stringContaining('has changed volume shop_files'),
      'Deploy a fix, or roll back only the code with "ruche rollback shop 1".',
    ]);
    expect([world.record.State, world.taskIds('web')]).toEqual(['failed', tasks]);
  });

  test('is closed if the task writes until it has stopped', () => {
    const world = running(web('web:1', VOLUME));
    world.start([web('bad:1', VOLUME)]);
    const { State } = world.finish(() => {
      if (world.stack.Deployment.Data?.Phase === 'requested') world.comparedData = 'changed';
    });
    world.run(10);
    expect([State, world.get('a.test/')]).toEqual(['failed', 'web bad:1']);
  });

  test('is closed if an earlier failed release has changed the volume', () => {
    const world = running(web('web:1', VOLUME));
    world.comparedData = 'changed';
    world.deploy([web('bad:1', VOLUME)]);
    world.comparedData = 'unchanged';
    world.agents.setBehavior('bad:2', { respond: () => 500 });
    expect(world.deploy([web('bad:2', VOLUME)])).toMatchObject({ State: 'failed', RollbackTo: 1 });
  });

  test('is closed if the release has served from another volume', () => {
    const world = running(web('web:1', VOLUME));
    const { State, Notes } = world.deploy([web('bad:1', mounting('shop_other'))], { AllowsEmptyVolumes: true });
    expect([State, Notes?.[0]]).toEqual(['failed', expect.stringContaining('runs on other volumes')]);
  });

  test('compares from the end of the old task, and requests wait from then on', () => {
    const world = running(web('web:1', VOLUME));
    const old = world.assignedTask(world.named('web').ID);
    world.agents.setBehavior('crash:2', { exitsAfterMs: 0, exitCode: 1 });
    world.watch('a.test/');
    world.start([web('crash:2', VOLUME)]);
    let compared: readonly VolumeComparison[] | undefined;
    let stoppedAt = '';
    world.finish(() => {
      compared ??= world.stack.Deployment.Data?.Compared;
      stoppedAt = world.view.get('task', old.ID)?.Status.Timestamp ?? stoppedAt;
    });
    expect(compared).toMatchObject([{ NodeID: old.NodeID, Volumes: ['shop_files'], SinceMs: Date.parse(stoppedAt) }]);
    expect(world.responses('a.test/')).toEqual(['web web:1', 'waits', 'web web:1']);
  });
});

describe('a rollback', () => {
  /** Starts a release after which the older image responds with a status, as if a migration had dropped its column. */
  function migrated(status: number, ...services: Array<ReturnType<typeof service>>): SiteWorld {
    const world = running(web('web:1'));
    world.agents.setBehavior('crash:2', { exitsAfterMs: 0, exitCode: 1 });
    world.start(services);
    world.agents.setBehavior('web:1', { respond: () => status });
    return world;
  }

  test.each([
    ['has restored the site', [web('bad:1')]],
    ['has left the site alone', [web('web:1'), job('migrate', 'crash:2')]],
    ['has removed a service', [web('bad:1'), service('worker', 'worker:1')]],
  ])('fails if it %s, and the older code responds with errors', (_name, services) => {
    const world = migrated(500, ...services);
    const { State, Notes } = world.finish();
    expect([State, world.get('a.test/')]).toEqual(['rollback-failed', 'web web:1']);
    expect(Notes?.slice(-2)).toEqual([
      expect.stringMatching(/^The rollback failed: shop_web: .*500/),
      expect.stringMatching(/^The code of revision 1 runs.* Deploy a fix\.$/),
    ]);
    expect(world.deploy([web('web:3')]).State).toBe('succeeded');
  });

  test('is judged only after it has removed the service that has broken the site', () => {
    const world = migrated(500, web('web:1'), service('worker', 'worker:1'));
    const { State } = world.finish(() => {
      if (world.view.byName('service', 'shop_worker').length === 0 && world.record.Failure !== undefined)
        world.agents.setBehavior('web:1', { respond: () => 200 });
    });
    expect(State).toBe('rolled-back');
  });

  test('waits for older code that may still be starting, and gives way to a fix', () => {
    const world = migrated(503, web('bad:1'));
    world.work(120);
    expect(world.record.State).toBe('rolling-back');
    expect(world.deploy([web('web:3')]).State).toBe('succeeded');
  });
});

test.each([
  [false, []],
  [true, ['b']],
])('files are examined only if the snapshots differ: %s', async (differs, changed) => {
  const hasWritesSince = vi.fn(async (_node, { Name }) => Name === 'b');
  const comparison = dataComparisonJob({ compareSnapshots: async () => differs, hasWritesSince });
  const Compared = [
    { Service: 'web', NodeID: 'n' as NodeId, Volumes: ['a', 'b'], SinceMs: 1, SnapshotIDs: ['1', '2'] },
  ];
  const data = { Phase: 'checking', Services: [], Remaining: [], Compared } as const;
  expect(await comparison.perform({ revision: 2, data }, new AbortController().signal)).toEqual(changed);
  expect(hasWritesSince).toHaveBeenCalledTimes(differs ? 2 : 0);
});
