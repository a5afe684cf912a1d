import { expect, test } from 'vitest';
import { routeLabels } from '../../../test/support/ingress/records.ts';
import {
  followWithinRoute,
  formatRouteRequest,
  routeRequestOf,
  taskPathOf,
  urlOfRouteRequest,
} from './route-request.ts';
import { httpRoutes } from './routes.ts';

function requestOf(options: Record<string, string>) {
  const entries = Object.entries({ host: 'a.test', port: '80', ...options });
  const [route] = httpRoutes(Object.fromEntries(entries.map(([name, value]) => [`ruche.http.${name}`, value])));
  const nested = httpRoutes({ 'ruche.http.host': 'a.test', 'ruche.http.port': '80', 'ruche.http.path': '/auth' });
  return routeRequestOf(route ?? expect.unreachable(), nested);
}

test.each([
  [{}, { Host: 'a.test', Scheme: 'https', Path: '/' }, 'a.test/'],
  [{ 'basic-auth': 'secret:users' }, { Path: '/' }, 'a.test/'],
  [{ tls: 'off', path: '/api' }, { Scheme: 'http', Path: '/api' }, 'a.test/api'],
  [{ path: '/api', 'strip-path': 'true' }, { Path: '/', Prefix: '/api' }, 'a.test/api'],
  [{ host: '*.a.test,b.test', 'redirect-from': 'www.b.test' }, { Host: 'b.test' }, 'b.test/'],
])('a route with %j gets the request that the proxy would send', (options, expected, address) => {
  const request = requestOf(options) ?? expect.unreachable();
  expect(request).toMatchObject(expected);
  expect(formatRouteRequest(request)).toBe(address);
});

test.each([{ protocol: 'h2c' }, { maintenance: 'true' }])('a route with %j gets no request', (options) => {
  expect(requestOf(options)).toBeUndefined();
});

const stripped = { path: '/api', 'strip-path': 'true' };

test.each([
  [{}, '/login?next=/', 'a.test /login?next=/'],
  [{}, 'http://a.test/login', 'a.test /login'],
  [{}, '/a b\r\nX: y', 'a.test /a%20bX:%20y'],
  [{}, '/authors', 'a.test /authors'],
  [{}, '/auth/login', undefined],
  [{}, '//b.test/', undefined],
  [{}, 'https://a.test:8443/', undefined],
  [{}, 'ftp://a.test/', undefined],
  [{}, 'https://[', undefined],
  [{ tls: 'off' }, 'https://a.test/', undefined],
  [{ host: 'a.test,b.test' }, 'https://b.test/x', 'b.test /x'],
  [{ 'redirect-from': 'www.a.test' }, 'https://www.a.test/', 'a.test /'],
  [stripped, '/api/docs', 'a.test /docs'],
  [stripped, '/api?x', 'a.test /?x'],
  [stripped, '/docs', undefined],
])('with %j, a redirect to %j leads to the request %s', (options, location, expected) => {
  const request = requestOf(options) ?? expect.unreachable();
  const url = followWithinRoute(request, urlOfRouteRequest(request), location);
  expect(url && `${url.hostname} ${taskPathOf(request, url)}`).toBe(expected);
});

test('a passthrough route and the plain HTTP of its host name take no path from each other', () => {
  const plain = { 'plain.host': 'a.test', 'plain.port': 80, 'plain.tls': 'off' };
  const routes = httpRoutes(routeLabels({ host: 'a.test', port: 443, tls: 'passthrough', ...plain }));
  expect(routes.map((route) => routeRequestOf(route, routes))).toEqual([
    { Host: 'a.test', Path: '/', Port: 443, Scheme: 'https', UsesTls: true },
    { Host: 'a.test', Path: '/', Port: 80, Scheme: 'http' },
  ]);
});
