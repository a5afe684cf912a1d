import { expect, test } from 'vitest';
import { MemberWorld } from '../../../test/support/control/member-world.ts';
import { web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { volumeDataMetric } from './backup-metrics.ts';
import { routeMetric } from './ingress-metrics.ts';
import { RestartCounts, serviceMetrics } from './service-metrics.ts';

test("the loss of the primary's node shows as no primary and as missing data", () => {
  const world = new MemberWorld(1);
  const read = () => {
    const primary = serviceMetrics(world.view, new RestartCounts()).find(
      ({ name }) => name === 'ruche_service_has_primary',
    );
    return [primary, volumeDataMetric(world.view)];
  };
  const values = (...numbers: number[]) => numbers.map((value) => ({ samples: [{ value }] }));
  expect(read()).toMatchObject(values(1, 0));
  world.loseNode(world.nodeOf(1));
  expect(read()).toMatchObject(values(0, 1));
  world.claim(2, true);
  expect(read()).toMatchObject(values(1, 1));
});

test('a route without tasks has a sample', () => {
  const world = new World();
  world.createService(web(0, { Labels: { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80' } }));
  expect(routeMetric(world.view)).toMatchObject({ samples: [{ labels: { route: 'shop.test/' }, value: 0 }] });
});

test.each([
  [{ 'ruche.http.maintenance': 'true' }, []],
  [{ 'ruche.http.redirect-from': 'www.shop.test' }, ['shop.test/']],
])('a route that the proxy serves by itself has no sample: %j', (labels, routes) => {
  const world = new World();
  world.createService(web(0, { Labels: { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80', ...labels } }));
  expect(routeMetric(world.view)).toMatchObject({ samples: routes.map((route) => ({ labels: { route } })) });
});
