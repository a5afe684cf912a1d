import { expect, test } from 'vitest';
import { RouteWorld, routed } from '../../test/support/control/route-world.ts';
import { ingressProblems } from './ingress.ts';

test('a route without a working task is a problem of its stack, but a route that is moving is not', () => {
  const world = new RouteWorld();
  world.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true' } });
  const problems = () => ingressProblems(world.view, world.view, { now: 0, sha256: (text) => text });
  world.deploy([routed('web', 'only:80', ['a.test/'])]);
  world.start([routed('web', 'only:80', ['a.test/', 'b.test/:81']), routed('api', 'slow:1', ['c.test/'])]);
  world.run(2);
  expect(problems()).toEqual([
    {
      Key: `route/${world.named('web').ID}`,
      Stack: 'shop',
      Message:
        'no task of shop_web serves b.test/: the proxy cannot connect: closed ports: 81; if the route still responds, it uses its previous port until the task or the proxy restarts',
    },
    { Key: `route/${world.named('api').ID}`, Stack: 'shop', Message: expect.stringContaining('no task is ready') },
  ]);
  world.finish();
  world.start([routed('site', 'slow:1', ['a.test/'])]);
  world.run(10);
  expect(problems()).toEqual([]);
});
