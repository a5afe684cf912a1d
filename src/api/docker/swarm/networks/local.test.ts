import { expect, test } from 'vitest';
import { networkRoutes } from './routes.ts';

/**
 * Calls a network route on a node that is not a manager. Returns the response and the requests that the engine
 * received.
 */
async function call(method: string, path: string, id: string, body = '') {
  const requests: { method: string; path: string; body: string | undefined }[] = [];
  const requestNetworks = async ({ method, path, body }: (typeof requests)[number]) => {
    requests.push({ method, path, body });
    return {};
  };
  const ports = {
    swarm: { manager: () => undefined, membership: () => ({ kind: 'inactive' }) },
    engine: { requestNetworks },
  };
  const exchange = {
    apiMinor: 41,
    query: new URLSearchParams(),
    signal: new AbortController().signal,
    param: () => id,
    readBody: async () => Buffer.from(body),
  };
  const route = networkRoutes(ports as never).find((item) => item.method === method && item.path === path);
  const response = await Promise.resolve(route?.handle(exchange as never)).catch((error: unknown) => error);
  return { requests, response };
}

test.each(['.', '..'])('reports the name %j as not found without calling the engine', async (id) => {
  for (const [method, path] of [
    ['GET', '/networks/{id}'],
    ['DELETE', '/networks/{id}'],
    ['POST', '/networks/{id}/connect'],
  ] as const)
    expect(await call(method, path, id, '{}')).toMatchObject({ requests: [], response: { code: 'object-not-found' } });
});

test('escapes special characters in a network name', async () => {
  const { requests } = await call('DELETE', '/networks/{id}', '../x?y');
  const path = '/networks/..%2Fx%3Fy';
  expect(requests.map((item) => [item.method, item.path])).toEqual([
    ['GET', path],
    ['DELETE', path],
  ]);
});

test('requires a valid JSON body to connect a container', async () => {
  for (const body of ['', '{', '{}x'])
    expect(await call('POST', '/networks/{id}/connect', 'a', body)).toMatchObject({
      requests: [],
      response: { kind: 'invalid' },
    });
  const { requests } = await call('POST', '/networks/{id}/connect', 'a', '{"Container":"c"}');
  expect(requests).toEqual([{ method: 'POST', path: '/networks/a/connect', body: '{"Container":"c"}' }]);
});
