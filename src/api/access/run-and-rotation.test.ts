// @slow

import type { RequestOptions } from 'node:https';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../test/support/access.ts';
import { routeLabels } from '../../../test/support/ingress/records.ts';
import { createRoot, newSigningRequest, signEndpointCertificate } from '../../ca/index.ts';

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

test('an operator cannot copy the rotated secrets of another stack', async () => {
  const body = { Variables: [], RotatedSecretsOf: 'blog' };
  const { status, raw } = await api.send(operator, 'POST', '/ruche/v1/stacks/shop/variables', body);
  expect([status, raw]).toEqual([403, expect.stringContaining('not an operator of stack blog')]);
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

test('a repeated request for a rotation makes no other version', async () => {
  const { body } = await rotate('shop_data');
  expect((await rotate('shop_data')).body).toMatchObject({ ID: body.ID, Name: 'shop_data.v2' });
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

test('neither a deployment nor a rotation gives a route a certificate that it cannot serve', async () => {
  const now = api.clock.now();
  const root = await createRoot(now, 'test');
  const issue = async (host: string) => {
    const { request, privateKey } = await newSigningRequest();
    const validity = { now, expiresAt: now + 86_400_000 };
    return { chain: await signEndpointCertificate(root, request, { hosts: [host] }, validity), privateKey };
  };
  const [first, second, other] = [await issue('shop.test'), await issue('shop.test'), await issue('other.test')];
  const bundle = ({ chain, privateKey }: typeof first) => `${chain}\n${privateKey}`;
  const unusable = [first.chain, bundle({ ...first, privateKey: second.privateKey }), bundle(other)];
  const Labels = { ...inStack('shop'), ...routeLabels({ host: 'shop.test', port: '80', tls: 'secret:shop_tls' }) };
  const Spec = { ...stackService('shop_site'), Labels };
  const secret = (pem: string) => ({ Name: 'shop_tls', Labels: inStack('shop'), Data: btoa(pem) });
  const plan = (pem: string) =>
    api.root('POST', '/ruche/v1/stacks/shop/deploy?dry-run=true', { Services: [{ Spec }], Secrets: [secret(pem)] });
  const rotateTo = (pem: string) => api.root('POST', '/ruche/v1/secrets/shop_tls/rotate', { Data: btoa(pem) });

  for (const pem of unusable) await expect(plan(pem)).rejects.toThrow('cannot use the secret shop_tls for shop.test');
  await plan(bundle(first));
  await api.root('POST', '/secrets/create', secret(bundle(first)));
  await api.root('POST', '/services/create', Spec);
  for (const pem of unusable) await expect(rotateTo(pem)).rejects.toThrow('cannot use the new content for shop.test');
  expect(await rotateTo(bundle(second))).toMatchObject({ Name: 'shop_tls.v2', Services: [{ IsMounted: false }] });
});

test('an operator cannot send requests to the tasks of another stack', async () => {
  const responsesOf = (name: string) => api.send(operator, 'GET', `/ruche/v1/services/${name}/responses`);
  expect([(await responsesOf('shop_web')).status, (await responsesOf('blog_web')).status]).toEqual([200, 404]);
});
