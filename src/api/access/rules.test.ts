// @slow

import type { RequestOptions } from 'node:https';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../test/support/access.ts';
import { json } from '../http/response.ts';
import type { Route } from '../http/route.ts';
import { byEndpoint, ruleFor } from './rules.ts';

/** With this header, a request that passes access control gets this status instead of running its handler. */
const PROBE = 'x-probe';
const REACHED = 418;

let api: AccessApi;
beforeAll(async () => {
  api = await startAccessApi((route) => ({
    ...route,
    handle: (exchange) => (exchange.header(PROBE) ? json({}, REACHED) : route.handle(exchange)),
  }));
});
afterAll(() => api.stop());

const nameOf = ({ method, path }: Route) => `${method} ${path}`;

test('every route has a rule in rules.ts, and every rule for one endpoint has a route', () => {
  expect(api.state.routes.filter((route) => ruleFor(route) === undefined).map(nameOf)).toEqual([]);
  expect(api.state.routes.map(nameOf)).toEqual(expect.arrayContaining(Object.keys(byEndpoint)));
});

const levels = ['anonymous', 'viewer', 'operator', 'admin'] as const;
const stackKinds = ['stack', 'service', 'secret', 'config', 'network'];

/** States the documented policy independently of the rules. Whatever it does not name is for administrators. */
function lowestLevel(route: Route): (typeof levels)[number] {
  const { path, resource, verb } = route;
  if (path === '/' || path.startsWith('/ui') || path.startsWith('/ruche/v1/login')) return 'anonymous';
  if (verb === 'unknown' || resource === 'session' || resource === 'credential' || path === '/swarm') return 'viewer';
  if (path === '/ruche/v1/history') return 'viewer';
  if (/\/(df|history|prune|connect|disconnect|previews)$/.test(path)) return 'admin';
  if (path.startsWith('/ruche/v1/trashed-payloads')) return 'admin';
  if (resource === 'volumeRecord' || resource === 'imageUpload' || resource === 'registryLogin')
    return verb === 'list' ? 'viewer' : 'operator';
  if (resource === 'backupRecord') return 'viewer';
  if (resource === 'snapshot') return 'operator';
  if (['volumeOperation', 'operation', 'clone'].includes(resource))
    return verb === 'list' || verb === 'read' ? 'viewer' : 'operator';
  const readable = [
    ...stackKinds,
    'system',
    'event',
    'cluster',
    'node',
    'task',
    'container',
    'volume',
    'image',
    'plugin',
  ];
  if (['list', 'read', 'logs'].includes(verb) && readable.includes(resource)) return 'viewer';
  const isOperation = verb === 'exec' || resource === 'registry' || /^\/containers.*\/(stop|kill|restart)$/.test(path);
  return isOperation || stackKinds.includes(resource) ? 'operator' : 'admin';
}

/** These resources name their stack in the body or the query, and not in a label. */
const scopedBodies: Record<string, object> = {
  imageUpload: { Name: 'app', Stack: 'shop', Configs: [''] },
  registryLogin: { Registry: 'example.com', Stack: 'shop' },
};

/** Sends a valid request for an object of the stack `shop`, and reports whether it reaches its handler. */
async function reaches(client: RequestOptions, { method, path, resource }: Route): Promise<boolean> {
  const ids: Record<string, string> = {
    stack: 'shop',
    service: 'shop_web',
    task: 'shop_web.1',
    container: 'shop_web.1',
    network: 'shop_net',
  };
  let id = ids[resource] ?? 'shop_data';
  // Docker's own routes do not resolve the name of a slot.
  if (path.startsWith('/tasks/'))
    id = (await api.root('GET', `/tasks?filters=${encodeURIComponent('{"service":["shop_web"]}')}`))[0].ID;
  if (path.startsWith('/exec/{id}')) {
    const create = ['POST', `/containers/${id}/exec`, {}] as const;
    id = (await api.send(client, ...create)).body.Id ?? (await api.root(...create)).Id;
  }
  const isUpdate = /\/(update|restart|promote|abort|force)$/.test(path) && stackKinds.includes(resource);
  const scopedBody = scopedBodies[resource];
  let query = scopedBody === undefined ? '' : '?stack=shop';
  if (isUpdate) query = `?version=${(await api.root('GET', `/${resource}s/${id}`)).Version.Index}`;
  const object = { Name: id, Labels: inStack('shop'), ...(resource === 'network' && { Driver: 'overlay' }) };
  const body = method === 'POST' ? (resource === 'service' ? stackService(id) : (scopedBody ?? object)) : undefined;
  const target = path.replace('{path:.*}', 'no/such').replace(/\{.*?\}/g, id) + query;
  const { status, denial } = await api.send({ headers: { ...client.headers, [PROBE]: '1' } }, method, target, body);
  expect(api.state.last?.route.path).toBe(path);
  expect(denial === undefined, `${method} ${path}: ${status}`).toBe(status === REACHED);
  return status === REACHED;
}

async function reachedRoutes(client: RequestOptions, routes: readonly Route[]): Promise<string[]> {
  const reached: string[] = [];
  for (const route of routes) if (await reaches(client, route)) reached.push(nameOf(route));
  return reached;
}

test.each([
  ['anonymous', undefined],
  ['viewer', undefined],
  ['viewer', 'shop'],
  ['operator', undefined],
  ['operator', 'shop'],
  ['admin', undefined],
] as const)('%s (stack: %s) reaches exactly the routes of that role', async (Role, Stack) => {
  const client = Role === 'anonymous' ? {} : await api.user(`${Role}-${Stack}`, { Role, ...(Stack && { Stack }) });
  // Images belong to no stack.
  const isHidden = (route: Route) => Stack !== undefined && route.resource === 'image' && route.verb === 'read';
  const expected = api.state.routes.filter(
    (route) => levels.indexOf(lowestLevel(route)) <= levels.indexOf(Role) && !isHidden(route),
  );
  expect(await reachedRoutes(client, api.state.routes)).toEqual(expected.map(nameOf));
});

test('an operator of another stack reaches no route for an object', async () => {
  const routes = api.state.routes.filter(
    ({ resource, verb }) =>
      [...stackKinds, 'task', 'container'].includes(resource) && verb !== 'list' && verb !== 'unknown',
  );
  const reached = await reachedRoutes(await api.user('blogger', { Role: 'operator', Stack: 'blog' }), routes);
  // This route can name several services, so its handler does the check.
  expect(reached).toEqual(['GET /ruche/v1/logs']);
});

test("a log search finds the services of the user's stacks, and no others", async () => {
  const client = await api.user('searcher', { Role: 'viewer', Stack: 'blog' });
  const search = (query: string) => api.send(client, 'GET', `/ruche/v1/logs?${query}`);
  expect((await search('service=shop_web')).body.message).toMatch(/^service shop_web not found/);
  expect((await search('service=blog_web&service=shop_web')).status).toBe(404);
  const own = await api.open(client, 'GET', '/ruche/v1/logs?service=blog_web');
  expect(own.resume().statusCode).toBe(200);
});

test('a user without a grant reaches only their own session', async () => {
  const reached = await reachedRoutes(await api.user('nobody'), api.state.routes);
  expect(reached).toEqual(api.state.routes.filter(({ resource }) => resource === 'session').map(nameOf));
});
