import { expect, test } from 'vitest';
import { formatRouteRequest, routeRequestOf } from './route-request.ts';
import { httpRoutes } from './routes.ts';

function requestOf(options: Record<string, string>) {
  const entries = Object.entries({ host: 'a.test', port: '80', ...options });
  const [route] = httpRoutes(Object.fromEntries(entries.map(([name, value]) => [`ruche.http.${name}`, value])));
  return routeRequestOf(route ?? expect.unreachable());
}

test.each([
  [{}, { Host: 'a.test', Scheme: 'https', Path: '/' }, 'a.test/'],
  [{ tls: 'off', path: '/api' }, { Scheme: 'http', Path: '/api' }, 'a.test/api'],
  [{ path: '/api', 'strip-path': 'true' }, { Path: '/', Prefix: '/api' }, 'a.test/api'],
  [{ host: '*.a.test,b.test', 'redirect-from': 'www.b.test' }, { Host: 'b.test' }, 'b.test/'],
])('a route with %j gets the request that the proxy would send', (options, expected, address) => {
  const request = requestOf(options) ?? expect.unreachable();
  expect(request).toMatchObject(expected);
  expect(formatRouteRequest(request)).toBe(address);
});

test.each([
  { 'basic-auth': 'secret:users' },
  { protocol: 'h2c' },
  { maintenance: 'true' },
])('a route with %j gets no request', (options) => {
  expect(requestOf(options)).toBeUndefined();
});
