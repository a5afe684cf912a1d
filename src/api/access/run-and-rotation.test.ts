// @slow

import type { RequestOptions } from 'node:https';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../test/support/access.ts';

const hostRoot = { Mounts: [{ Type: 'bind', Source: '/', Target: '/host' }] };

let api: AccessApi;
let operator: RequestOptions;
beforeEach(async () => {
  api = await startAccessApi();
  operator = await api.user('olga', { Role: 'operator', Stack: 'shop', Allow: ['secret:shared'] });
});
afterEach(() => api.stop());

const run = (service: string, body: object = {}) =>
  api.send(operator, 'POST', `/ruche/v1/services/${service}/run`, body);
const rotate = (name: string) =>
  api.send(operator, 'POST', `/ruche/v1/secrets/${name}/rotate`, { Data: btoa('hunter2') });

async function withSecret(name: string) {
  const { ID } = await api.root('GET', `/secrets/${name}`);
  return { Secrets: [{ SecretID: ID, SecretName: name, File: { Name: 'key' } }] };
}

test('an operator cannot run a privileged or foreign service, add fields to a run, or update one', async () => {
  await api.deploy(stackService('shop_root', hostRoot));
  expect((await run('shop_root')).raw).toContain('bind:/');
  expect((await run('blog_web')).status).toBe(404);
  expect((await run('shop_web', hostRoot)).status).toBe(400);
  const foreign = await api.root('POST', '/ruche/v1/services/shop_root/run', {});
  expect((await api.send(operator, 'POST', `/ruche/v1/runs/${foreign.ID}/start?task=${foreign.TaskID}`)).status).toBe(
    403,
  );

  const { ID } = (await run('shop_web')).body;
  const { Spec, Version } = await api.root('GET', `/services/${ID}`);
  const update = await api.send(operator, 'POST', `/services/${ID}/update?version=${Version.Index}`, Spec);
  expect([update.raw, (await run(ID)).raw]).toEqual([
    expect.stringContaining('cannot be updated'),
    expect.stringContaining('itself a one-off task'),
  ]);
  expect((await api.send(operator, 'POST', '/ruche/v1/runs/shop_web/renew')).status).toBe(404);
});

test('an operator cannot rotate content into a privileged service or into another stack', async () => {
  await api.deploy(stackService('shop_root', { ...hostRoot, ...(await withSecret('shop_data')) }));
  expect((await rotate('shop_data')).raw).toContain('bind:/');
  await api.root('DELETE', '/services/shop_root');
  await api.deploy(stackService('blog_reader', await withSecret('shop_data')));
  const { status, raw } = await rotate('shop_data');
  expect([status, raw.includes('blog')]).toEqual([403, false]);
  expect((await rotate('blog_data')).status).toBe(404);
  expect(await api.root('GET', '/secrets')).toHaveLength(2);
});

test('the privilege for a secret covers its rotated versions, but not their rotation', async () => {
  await api.root('POST', '/secrets/create', { Name: 'shared', Data: btoa('one') });
  await api.deploy(stackService('shop_reader', await withSecret('shared')));
  expect((await rotate('shared')).status).toBe(403);
  expect(await api.root('POST', '/ruche/v1/secrets/shared/rotate', { Data: btoa('two') })).toMatchObject({
    Name: 'shared.v2',
    Services: [{ Name: 'shop_reader' }],
  });
  expect((await api.send(operator, 'GET', '/secrets/shared.v2')).status).toBe(200);
  expect((await run('shop_reader')).status).toBe(200);
});

test('the audit log has runs and rotations, but neither their values nor the renewals', async () => {
  await api.deploy(stackService('shop_reader', await withSecret('shop_data')));
  const { ID, Name } = (await run('shop_web', { Command: ['login', 'hunter2'], Env: ['KEY=hunter2'] })).body;
  expect((await api.send(operator, 'POST', `/ruche/v1/runs/${ID}/renew`)).status).toBe(200);
  expect((await rotate('shop_data')).status).toBe(200);
  const audit = JSON.stringify(await api.root('GET', '/ruche/v1/audit'));
  expect(audit).toContain(`"Details":{"run":"${Name}","program":"login"}`);
  expect(audit).toMatch(/"Object":"shop_data.v2"[^}]*"Details":\{"services":"shop_reader"\}/);
  for (const text of ['hunter2', btoa('hunter2'), 'renew']) expect(audit).not.toContain(text);
});

test('an operator cannot rotate content into a privileged spec that a rollback would restore', async () => {
  await api.deploy(stackService('shop_root', { ...hostRoot, ...(await withSecret('shop_data')) }));
  const { Version } = await api.root('GET', '/services/shop_root');
  await api.root('POST', `/services/shop_root/update?version=${Version.Index}`, stackService('shop_root'));
  expect((await rotate('shop_data')).raw).toMatch(/an earlier spec of service shop_root.*bind:/);
});
