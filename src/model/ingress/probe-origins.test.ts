import { expect, test } from 'vitest';
import { routeLabels } from '../../../test/support/ingress/records.ts';
import { probeOrigins } from './probe-origins.ts';
import { httpRoutes } from './routes.ts';

test.each<[Record<string, string | number>, string[]]>([
  [{ host: 'b.test,a.test' }, ['https://b.test']],
  [{ host: 'a.test', tls: 'off' }, ['http://a.test']],
  [{ host: '*.shop.test,shop.test' }, ['https://shop.test']],
  [{ host: '*.shop.test' }, ['https://a.shop.test']],
  [{ host: 'a.test', path: '/api', 'web.host': 'b.test', 'web.port': 80 }, ['https://b.test']],
  [{ host: 'a.test', port: 81 }, []],
])('with the routes %j, a probe of port 80 uses %j', (options, expected) => {
  const routes = httpRoutes(routeLabels({ port: 80, ...options }));
  const origins = probeOrigins(routes, [
    { protocol: 'http', port: 80, path: '/' },
    { protocol: 'tcp', port: 81 },
  ]);
  expect(origins.map(({ Scheme, Host }) => `${Scheme}://${Host}`)).toEqual(expected);
});
