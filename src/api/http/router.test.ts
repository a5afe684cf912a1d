import { expect, test } from 'vitest';
import { empty } from './response.ts';
import { type Endpoint, route } from './route.ts';
import { Router } from './router.ts';

const stub = (endpoint: Endpoint) => route(endpoint, 'system', 'read', () => empty());

const router = new Router([
  stub('GET /services'),
  stub('POST /services/create'),
  stub('GET /services/{id}'),
  stub('GET /services/{id}/logs'),
  stub('GET /images/json'),
  stub('GET /images/{name:.*}/json'),
  stub('GET /_ping'),
]);

test.each([
  ['GET', '/services', '/services', {}],
  ['POST', '/services/create', '/services/create', {}],
  ['GET', '/services/create', '/services/{id}', { id: 'create' }],
  ['GET', '/services/web/logs', '/services/{id}/logs', { id: 'web' }],
  ['GET', '/images/json', '/images/json', {}],
  ['GET', '/images/host:5000/a/b/json', '/images/{name:.*}/json', { name: 'host:5000/a/b' }],
  ['GET', '/_ping', '/_ping', {}],
])('%s %s matches %s', (method, path, expected, params) => {
  const match = router.find(method, path);
  expect(match?.route.path).toBe(expected);
  expect(match?.params).toEqual(params);
});

test.each([
  ['GET', '/'],
  ['GET', '/services/'],
  ['GET', '/services/a/b/c'],
  ['PUT', '/services'],
  ['HEAD', '/services'],
  ['GET', '/service'],
  ['GET', '/_pingx'],
])('%s %s matches no route', (method, path) => {
  expect(router.find(method, path)).toBeUndefined();
});
