import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../test/support/access.ts';

let api: AccessApi;
let viewer: Awaited<ReturnType<AccessApi['socketFor']>>;
beforeAll(async () => {
  api = await startAccessApi();
  viewer = await api.socketFor('viewer');
});
afterAll(() => api.stop());

test('denies every route except those for discovery', async () => {
  const reached: string[] = [];
  // The ping is left out, because its response is not JSON.
  for (const { method, path } of api.state.routes)
    if (path !== '/_ping' && (await viewer(method, `${path.replace(/\{.*?\}/g, 'x')}?until=invalid`)).status !== 403)
      reached.push(`${method} ${path}`);
  const objects = ['nodes', 'services', 'tasks', 'networks'].flatMap((kind) => [kind, `${kind}/{id}`]);
  expect(reached.sort()).toEqual(['version', 'info', 'events', ...objects].map((path) => `GET /${path}`).sort());
});

test('omits the parts of current and previous specs that can contain passwords', async () => {
  const { Version } = await api.root('GET', '/services/shop_web');
  const spec = stackService('shop_web', { Args: ['confidential'], Healthcheck: { Test: ['CMD', 'confidential'] } });
  await api.root('POST', `/services/shop_web/update?version=${Version.Index}`, spec);
  const [{ ID }] = await api.root('GET', '/tasks');
  for (const path of ['/services', '/services/shop_web', '/tasks', `/tasks/${ID}`]) {
    const text = JSON.stringify((await viewer('GET', path)).body);
    expect(text).toContain('busybox:latest');
    expect(text).not.toContain('confidential');
  }
});
