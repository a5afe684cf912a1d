import { expect, test } from 'vitest';
import { RouteWorld, routed } from '../../test/support/control/route-world.ts';
import { STACK_LABEL } from '../model/index.ts';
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
      Key: `outage/${world.named('web').ID}`,
      Stack: 'shop',
      Message:
        'no task of shop_web serves b.test/: the proxy cannot connect: closed ports: 81; if the route still responds, it uses its previous port until the task or the proxy restarts',
    },
    { Key: `outage/${world.named('api').ID}`, Stack: 'shop', Message: expect.stringContaining('no task is ready') },
  ]);
  world.finish();
  world.start([routed('site', 'slow:1', ['a.test/'])]);
  world.run(10);
  expect(problems()).toEqual([]);
});

test('a route that a proxy has left out is one problem of its stack', () => {
  const world = new RouteWorld();
  world.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true' } });
  world.deploy([routed('web', 'only:80', ['a.test/', 'b.test/'])]);
  const [node = expect.unreachable('no node')] = world.view.list('node');
  const Routes = [{ ServiceID: world.named('web').ID, Name: 'r1' }];
  const report = { Ports: [80, 443], OmittedRoutes: [{ Reason: 'it is too large', Count: 1, Routes }] };
  const Description = {
    ...node.Description,
    Hostname: 'edge',
    Internal: { ...node.Description?.Internal, Proxy: report },
  };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'node', object: { ...node, Description } }] }]);
  expect(ingressProblems(world.view, world.view, { now: 0, sha256: (text) => text })).toEqual([
    {
      Key: 'outage/omitted/shop',
      Stack: 'shop',
      Message: 'requests for b.test/ fail, because the proxy on edge leaves out 1 route: it is too large',
    },
  ]);
});

test('a deployment needs the authentication service of a route, and its later removal is an outage', () => {
  const world = new RouteWorld();
  world.changeSettings({ Labels: { 'ruche.ingress.enabled': 'true' } });
  const problems = () => ingressProblems(world.view, world.view, { now: 0, sha256: (text) => text });
  const web = routed('web', 'only:80', ['a.test/'], { Labels: { 'ruche.http.r0.forward-auth': 'http://auth/' } });
  const reason = 'needs a service auth in the same stack that has a route to port 80';
  expect(() => world.start([web, routed('auth', 'only:81', ['b.test/:81'])])).toThrow(reason);
  world.deploy([web, routed('auth', 'only:80', ['b.test/'])]);
  expect(problems()).toEqual([]);
  const auth = world.named('auth');
  const moved = { ...auth, Spec: { ...auth.Spec, Labels: { ...auth.Spec.Labels, [STACK_LABEL]: 'blog' } } };
  world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'service', object: moved }] }]);
  expect(problems()).toMatchObject([
    { Key: `outage/${world.named('web').ID}`, Message: expect.stringContaining(reason) },
  ]);
});
