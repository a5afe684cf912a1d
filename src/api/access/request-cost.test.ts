import { once } from 'node:events';
import { type RequestOptions, request } from 'node:https';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../test/support/access.ts';
import { gateOnly } from '../../../test/support/skip.ts';

let api: AccessApi;
let operator: RequestOptions;
let viewer: RequestOptions;
beforeAll(async () => {
  api = await startAccessApi();
  operator = await api.user('olivia', { Role: 'operator', Stack: 'shop' });
  viewer = await api.user('victor', { Role: 'viewer' });
});
afterAll(() => api.stop());

/** Announces a body and never sends it, so that only a request that is decided without its body gets a response. */
async function statusWithoutBody({ headers }: RequestOptions, method: string, path: string): Promise<number> {
  const target = { host: '127.0.0.1', port: api.port, rejectUnauthorized: false, agent: false };
  const outgoing = request({ ...target, method, path, headers: { ...headers, 'content-length': 1_000 } });
  outgoing.flushHeaders();
  const [response] = await once(outgoing, 'response');
  response.destroy();
  return response.statusCode;
}

test('denies the changes of viewers and strangers before it reads their bodies', gateOnly, async () => {
  const names: Record<string, string> = { service: 'shop_web', container: 'shop_web.1', network: 'shop_net' };
  const changes = api.state.routes.filter(
    ({ method, resource, verb }) =>
      (method === 'POST' || method === 'PUT') &&
      verb !== 'read' &&
      verb !== 'unknown' &&
      resource !== 'session' &&
      resource !== 'credential',
  );
  expect(changes.length).toBeGreaterThan(30);
  for (const { method, path, resource } of changes) {
    const target = path.replaceAll(/\{.*?\}/g, names[resource] ?? 'shop_data');
    expect([403, 404], path).toContain(await statusWithoutBody(viewer, method, target));
    expect(await statusWithoutBody({}, method, target), path).toBe(401);
  }
});

test.each(['/services/blog_web/update', '/secrets/blog_data/update', '/containers/blog_web.1/exec'])(
  "denies %s to another stack's operator before it reads the body",
  async (path) => expect(await statusWithoutBody(operator, 'POST', path)).toBe(404),
);

test('reassembles a body that arrives in many small chunks', async () => {
  const target = { host: '127.0.0.1', port: api.port, rejectUnauthorized: false, agent: false };
  const outgoing = request({ ...target, ...operator, method: 'POST', path: '/services/create' });
  const spec = stackService('shop_chunks');
  for (const piece of JSON.stringify(spec).match(/.{1,3}/g) ?? []) outgoing.write(piece);
  const [response] = await once(outgoing.end(), 'response');
  expect(response.resume().statusCode).toBe(201);
  expect((await api.root('GET', '/services/shop_chunks')).Spec).toMatchObject(spec);
});

test('limits the values of a filter', async () => {
  const filters = encodeURIComponent(JSON.stringify({ name: Array.from({ length: 1_001 }, (_, at) => `${at}`) }));
  const { status, body } = await api.send(viewer, 'GET', `/tasks?filters=${filters}`);
  expect([status, body.message]).toEqual([400, expect.stringContaining('more than 1000 values')]);
});
