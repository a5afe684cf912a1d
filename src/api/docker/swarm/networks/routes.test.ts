import { expect, test } from 'vitest';
import { World } from '../../../../../test/support/control/world.ts';
import { baseError } from '../../../../base/index.ts';
import { storeError } from '../../../../store/index.ts';
import { networkRoutes } from './routes.ts';

/** Sends a GET request to a manager whose read barrier fails, and returns the text of the response. */
async function get(path: string, id: string, barrierError: Error): Promise<string> {
  const world = new World();
  world.createNetwork({ Name: 'backend', Driver: 'overlay' });
  const manager = { view: () => world.view, readBarrier: () => Promise.reject(barrierError) };
  const local = { Name: 'host' };
  const ports = {
    swarm: { manager: () => manager, membership: () => ({ kind: 'active', nodeId: 'node1' }) },
    engine: { requestNetworks: async (request: { path: string }) => (request.path === '/networks' ? [local] : local) },
  };
  const exchange = {
    apiMinor: 41,
    query: new URLSearchParams(),
    signal: new AbortController().signal,
    param: () => id,
  };
  const route = networkRoutes(ports as never).find((item) => item.method === 'GET' && item.path === path);
  return JSON.stringify(await route?.handle(exchange as never));
}

test('lists and inspects networks while the swarm has no leader', async () => {
  const error = storeError('no-leader', {});
  expect(await get('/networks', '', error)).toMatch(/backend.*host/);
  for (const name of ['backend', 'host']) expect(await get('/networks/{id}', name, error)).toContain(name);
});

test('reports any other failure of the read barrier', async () => {
  const error = baseError('not-implemented', { what: 'reading' });
  await expect(get('/networks', '', error)).rejects.toBe(error);
});
