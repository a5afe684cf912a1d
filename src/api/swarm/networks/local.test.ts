import { expect, test } from 'vitest';
import { networkRoutes } from './routes.ts';

/** Calls a route of networks where this node is no manager; with what the engine was asked. */
async function call(method: string, path: string, id: string, body = '') {
  const asked: { method: string; path: string; body: string | undefined }[] = [];
  const askNetworks = async ({ method, path, body }: (typeof asked)[number]) => {
    asked.push({ method, path, body });
    return {};
  };
  const ports = {
    swarm: { manager: () => undefined, membership: () => ({ kind: 'inactive' }) },
    engine: { askNetworks },
  };
  const exchange = {
    apiMinor: 41,
    query: new URLSearchParams(),
    signal: new AbortController().signal,
    param: () => id,
    readBody: async () => Buffer.from(body),
  };
  const route = networkRoutes(ports as never).find((one) => one.method === method && one.path === path);
  const answer = await Promise.resolve(route?.handle(exchange as never)).catch((error: unknown) => error);
  return { asked, answer };
}

test.each([
  '.',
  '..',
])('a name %j would lead the engine elsewhere: it is asked nothing, and none is found', async (id) => {
  for (const [method, path] of [
    ['GET', '/networks/{id}'],
    ['DELETE', '/networks/{id}'],
    ['POST', '/networks/{id}/connect'],
  ] as const)
    expect(await call(method, path, id, '{}')).toMatchObject({ asked: [], answer: { code: 'object-not-found' } });
});

test('what a name contains is part of it', async () => {
  const { asked } = await call('DELETE', '/networks/{id}', '../x?y');
  const path = '/networks/..%2Fx%3Fy';
  expect(asked.map((one) => [one.method, one.path])).toEqual([
    ['GET', path],
    ['DELETE', path],
  ]);
});

test('who connects a container by hand must send JSON', async () => {
  for (const body of ['', '{', '{}x'])
    expect(await call('POST', '/networks/{id}/connect', 'a', body)).toMatchObject({
      asked: [],
      answer: { kind: 'invalid' },
    });
  const { asked } = await call('POST', '/networks/{id}/connect', 'a', '{"Container":"c"}');
  expect(asked).toEqual([{ method: 'POST', path: '/networks/a/connect', body: '{"Container":"c"}' }]);
});
