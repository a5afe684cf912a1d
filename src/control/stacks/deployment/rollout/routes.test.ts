// @slow

import { describe, expect, test } from 'vitest';
import { RouteWorld, routed } from '../../../../../test/support/control/route-world.ts';
import type { RequestedService } from '../../../../../test/support/control/stack-world.ts';
import { serviceCreation } from '../../../services/writes/index.ts';

const [A, API, B] = ['a.test/', 'a.test/api', 'b.test/'];
const TWO_REPLICAS = { Mode: { Replicated: { Replicas: 2 } } };
const isFailure = (response: string) => response === '503' || response === '404';

function running(...services: RequestedService[]): RouteWorld {
  const world = new RouteWorld();
  expect(world.deploy(services).State).toBe('succeeded');
  world.watch(A, API, B);
  return world;
}

function expectNoTransfer(world: RouteWorld): void {
  expect([...world.view.find('service', 'has', 'routeTransfer')]).toEqual([]);
  expect(world.quarantined).toEqual([]);
}

describe('a change of the mode', () => {
  const GLOBAL = { Mode: { Global: {} } };

  test('lets requests wait until the new tasks serve', () => {
    const world = running(routed('web', 'app:1', [A]));
    expect(world.deploy([routed('web', 'app:2', [A], GLOBAL)]).State).toBe('succeeded');
    expect(world.responses(A)).toEqual(['web app:1', 'waits', 'web app:2']);
  });

  test('keeps the route while a failed release is rolled back', () => {
    const world = running(routed('web', 'app:1', [A]));
    expect(world.deploy([routed('web', 'only:81', [A], GLOBAL)], { TimeoutSeconds: 30 }).State).toBe('rolled-back');
    expect(world.responses(A)).not.toContain('404');
    expect(world.responses(A).slice(-2)).toEqual(['waits', 'web app:1']);
  });

  test('gives up a route that the new version does not have', () => {
    const world = running(routed('web', 'app:1', [A, B]));
    expect(world.deploy([routed('web', 'app:2', [A], GLOBAL)]).State).toBe('succeeded');
    expect(world.responses(B).at(-1)).toBe('404');
  });
});

describe('the port of a route', () => {
  test('stays with the old tasks while a release moves to a new one', () => {
    const world = running(routed('web', 'only:80', [A], TWO_REPLICAS));
    expect(world.deploy([routed('web', 'only:81', [`${A}:81`], TWO_REPLICAS)]).State).toBe('succeeded');
    expect(world.responses(A)).toEqual(['web only:80', 'web only:80+only:81', 'web only:81']);
  });

  test('applies to a task that has outlived a change of the placement, and stays with it in the next release', () => {
    const world = new RouteWorld();
    const TaskTemplate = { Placement: { Constraints: ['node.labels.x!=y'] } };
    expect(world.deploy([routed('web', 'only:81', [A])], { TimeoutSeconds: 20 }).State).toBe('failed');
    const tasks = world.taskIds('web');
    expect(world.deploy([routed('web', 'only:81', [`${A}:81`], { TaskTemplate })]).State).toBe('succeeded');
    expect(world.taskIds('web')).toEqual(tasks);
    world.watch(A);
    world.deploy([routed('web', 'only:80', [A], { TaskTemplate })]);
    expect(world.responses(A).filter(isFailure)).toEqual([]);
  });

  test('fails a release whose tasks do not open it, while the old ones serve', () => {
    const world = running(routed('web', 'only:80', [A]));
    const { State, Failure } = world.deploy([routed('web', 'only:81', [A])], { TimeoutSeconds: 30 });
    expect([State, Failure?.Message]).toEqual(['rolled-back', expect.stringContaining('closed ports: 80')]);
    expect(world.responses(A)).toEqual(['web only:80']);
  });

  test('is restored within seconds, on the same tasks, if only the port changes and it is wrong', () => {
    const world = running(routed('web', 'only:80', [A]));
    const tasks = world.taskIds('web');
    world.start([routed('web', 'only:80', [`${A}:81`])]);
    world.run(12);
    expect(world.responses(A)).toEqual(['web only:80', '503', 'web only:80']);
    expect([world.finish().State, world.taskIds('web')]).toEqual(['rolled-back', tasks]);
  });

  test('fails a release that changes only the protocol, if the tasks do not speak it', () => {
    const world = running(routed('web', 'only:80', [A]));
    const Labels = { 'ruche.http.r0.protocol': 'h2c' };
    expect(world.deploy([routed('web', 'only:80', [A], { Labels })]).State).toBe('rolled-back');
    expect(world.get(A)).toBe('web only:80');
  });

  test('fails a release that adds a dead route, without affecting the other one', () => {
    const world = running(routed('web', 'only:80', [A]));
    expect(world.deploy([routed('web', 'only:80', [A, `${B}:81`])]).State).toBe('rolled-back');
    expect(world.responses(A)).toEqual(['web only:80']);
  });
});

test('the rollback of a release with more replicas keeps the only ready task', () => {
  const world = running(routed('web', 'app:1', [A]));
  expect(world.deploy([routed('web', 'only:81', [A], TWO_REPLICAS)], { TimeoutSeconds: 20 }).State).toBe('rolled-back');
  expect(world.responses(A)).toEqual(['web app:1']);
});

describe('a host name or a path', () => {
  test('follows a renamed service and its rollback, through changes of the leader', () => {
    const world = running(routed('web', 'app:1', [A]));
    world.start([routed('site', 'slow:1', [A])]);
    expect(world.finish(() => world.changeLeader()).State).toBe('succeeded');
    expect(world.rollBack().State).toBe('succeeded');
    expect(world.responses(A)).toEqual(['web app:1', 'site slow:1', 'web app:1']);
    expectNoTransfer(world);
  });

  test('never goes to a service that crashes', () => {
    const world = running(routed('web', 'app:1', [A]));
    expect(world.deploy([routed('site', 'crash:1', [A])]).State).toBe('rolled-back');
    expect(world.responses(A)).toEqual(['web app:1']);
    expectNoTransfer(world);
  });

  test('returns to its service if the deployment is canceled after the move', () => {
    const world = running(routed('web', 'app:1', [A]));
    world.start([routed('site', 'app:2', [A]), routed('worker', 'slow:1', [])]);
    world.run(20);
    world.cancel();
    expect(world.finish().State).toBe('rolled-back');
    expect(world.responses(A)).toEqual(['web app:1', 'site app:2', 'web app:1']);
    expectNoTransfer(world);
  });

  test('stays with the old version of its service until the next service is ready', () => {
    const world = running(routed('web', 'app:1', [A]));
    world.deploy([routed('web', 'app:2', [A]), routed('api', 'slow:1', [API])]);
    expect(world.responses(API)).toEqual(['web app:1', 'api slow:1']);
  });

  test.each([{}, { front: 'healthy' }] as const)(
    'takes no detour when a service is split, with the dependencies %j',
    (after) => {
      const world = running(routed('web', 'app:1', [A]));
      const parts = [routed('front', 'app:2', [A]), routed('api', 'slow:1', [API], { after })];
      expect(world.deploy(parts).State).toBe('succeeded');
      expect(world.responses(API)).toEqual(['web app:1', 'api slow:1']);
      expect(world.responses(A)).toEqual(['web app:1', 'front app:2']);
      expectNoTransfer(world);
    },
  );

  test.each([{}, { front: 'healthy' }, { web: 'healthy' }] as const)(
    'takes no detour when the split service stays, with the dependencies %j',
    (after) => {
      const world = running(routed('web', 'app:1', [A]));
      const parts = [
        routed('web', 'app:1', [B]),
        routed('front', 'app:2', [A]),
        routed('api', 'slow:1', [API], { after }),
      ];
      expect(world.deploy(parts).State).toBe('succeeded');
      expect(world.responses(API)).toEqual(['web app:1', 'api slow:1']);
      expectNoTransfer(world);
    },
  );

  test('stays with a service that keeps only this part of its route', () => {
    const world = running(routed('web', 'app:1', [A]));
    expect(world.deploy([routed('web', 'slow:1', [API]), routed('front', 'app:2', [A])]).State).toBe('succeeded');
    expect(world.responses(API).filter((response) => !response.startsWith('web'))).toEqual([]);
    expectNoTransfer(world);
  });

  test('takes no detour when a split is canceled halfway', () => {
    const world = running(routed('web', 'app:1', [A]));
    world.start([routed('web', 'app:1', [B]), routed('front', 'app:2', [A]), routed('api', 'slow:1', [API])]);
    world.run(20);
    world.cancel();
    expect([world.finish().State, ...world.responses(API)]).toEqual(['rolled-back', 'web app:1']);
    expectNoTransfer(world);
  });

  test('gets a warning if the new version of its service must serve it for a while', () => {
    const world = running(routed('web', 'app:1', [A]));
    const { warnings } = world.start([
      routed('web', 'app:2', [A]),
      routed('api', 'slow:1', [API], { after: { web: 'healthy' } }),
    ]);
    expect(warnings.map(({ message }) => message).join()).toContain(
      'shop_web: its new version gets the requests for a.test/api',
    );
  });

  test('goes to a new proxy that depends on its service', () => {
    const world = running(routed('web', 'app:1', [A]));
    const proxy = routed('proxy', 'slow:1', [A], { after: { web: 'healthy' } });
    expect(world.deploy([routed('web', 'app:1', []), proxy]).State).toBe('succeeded');
    expect(world.responses(A)).toEqual(['web app:1', 'proxy slow:1']);
  });

  test('gets a warning if its service must be updated first and cannot keep it', () => {
    const world = running(routed('web', 'app:1', [A]));
    const { warnings } = world.start([
      routed('web', 'app:2', []),
      routed('proxy', 'slow:1', [A], { after: { web: 'healthy' } }),
    ]);
    expect(warnings.map(({ message }) => message).join()).toContain(
      'requests for a.test/ can fail until shop_proxy is ready',
    );
    expect([world.finish().State, world.get(A)]).toEqual(['succeeded', 'proxy slow:1']);
  });

  test('is exchanged between two services, of which one changes its port', () => {
    const world = running(routed('x', 'app:1', [A]), routed('y', 'only:80', [B]));
    expect(world.deploy([routed('y', 'only:81', [`${A}:81`]), routed('x', 'slow:1', [B])]).State).toBe('succeeded');
    expect([A, B].flatMap((url) => world.responses(url)).filter(isFailure)).toEqual([]);
    expect([world.get(A), world.get(B)]).toEqual(['y only:81', 'x slow:1']);
  });

  test('does not keep a service running beside the one that takes over its volume', () => {
    const container = { Mounts: [{ Type: 'volume', Source: 'shop_data', Target: '/data' }] } as const;
    const Labels = { 'ruche.update.overlap': 'always' };
    const world = running(routed('web', 'app:1', [A], { container, Labels }));
    world.start([routed('site', 'app:1', [A], { container, Labels })]);
    const writers = () => [...world.view.list('task')].filter(({ Status }) => Status.State === 'running');
    expect(world.finish(() => expect(writers().length).toBeLessThan(2)).State).toBe('succeeded');
    expect(world.get(A)).toBe('site app:1');
  });

  test('waits for a service that is created without a deployment', () => {
    const world = running(routed('web', 'app:1', [A]));
    const pin = { Source: 'registry', Digest: `sha256:${'a'.repeat(64)}` } as const;
    const create = (route: string) => {
      const request = {
        spec: routed('api', 'slow:1', [route]).Spec ?? {},
        pin,
        credentials: undefined,
        permissions: undefined,
      };
      world.apply([serviceCreation(world.view, request, { now: world.clock.now(), random: world.random }).transaction]);
    };
    expect(() => create(A)).toThrow('shop_web already has a route');
    create(API);
    world.run(70);
    expect(world.responses(API)).toEqual(['web app:1', 'api slow:1']);
  });

  test('cannot belong to two services of a revision', () => {
    const world = running(routed('web', 'app:1', [A]));
    expect(() => world.start([routed('web', 'app:1', [A]), routed('site', 'app:1', [A])])).toThrow(
      'already has a route',
    );
  });
});
