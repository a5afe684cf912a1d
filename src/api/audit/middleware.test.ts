import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { type AccessApi, PASSWORD, stackService, startAccessApi } from '../../../test/support/access.ts';
import type { AuditRecord } from '../../contract/index.ts';
import { empty } from '../http/response.ts';
import { SLOW_UPLOAD_MS } from './middleware.ts';

let api: AccessApi;
beforeAll(async () => {
  api = await startAccessApi();
});
afterAll(() => api.stop());
const records = async (query = '') => (await api.root('GET', `/ruche/v1/audit?${query}`)).Records;

test('records who did what, from where and with which result, but not reads', async () => {
  const alice = await api.user('alice', { Role: 'operator', Stack: 'shop' });
  await api.send(alice, 'GET', '/services');
  const { body } = await api.send(alice, 'POST', '/services/create', stackService('shop_api'));
  await api.send(alice, 'POST', '/services/create', stackService('shop_api'));
  await api.send(alice, 'DELETE', `/services/${body.ID}`);
  await api.send(alice, 'POST', '/containers/shop_web.1/exec', { Cmd: ['psql', 'shop'] });
  await api.send(alice, 'GET', '/services/blog_web');
  expect(await records('user=alice&result=success')).toMatchObject([
    { Action: 'service.create', Object: 'shop_api', Via: 'https', Address: '127.0.0.1', Node: 'vm' },
    { Action: 'service.delete', Object: 'shop_api' },
    { Action: 'container.exec', Object: expect.stringMatching(/^shop_web\.1\./), Details: { program: 'psql' } },
  ]);
  expect(await records('user=alice&result=failure')).toMatchObject([{ Status: 409 }]);
  expect(await records('user=alice&result=denied')).toMatchObject([{ Action: 'service.read', Object: 'blog_web' }]);
  expect(await records('action=user&object=ali')).toMatchObject([
    { Via: 'socket', Details: { grants: 'operator of shop' } },
  ]);
  expect(await records('until=2020-01-01T00:00:00Z')).toEqual([]);
});

test('records logins, and never a secret, a password or an environment value', async () => {
  await api.root('POST', '/ruche/v1/users', { Name: 'bob', Grants: [], Password: PASSWORD });
  await api.send({}, 'POST', '/ruche/v1/login', { Username: 'bob', Password: PASSWORD });
  await api.send({}, 'POST', '/ruche/v1/login', { Username: 'confidential', Password: PASSWORD });
  const mounted = await api.socketFor('mounted');
  await mounted('POST', '/containers/solo/exec', { Cmd: ['A=confidential', 'confidential'], Env: ['A=confidential'] });
  await mounted('POST', '/services/create', stackService('shop_bad', { Env: ['A={{confidential'] }));
  await mounted('POST', '/build?buildargs=confidential');
  await mounted('DELETE', '/ruche/v1/credentials/confidential');
  expect(await records('action=login')).toMatchObject([{ User: 'bob', Result: 'success' }, { Result: 'denied' }]);
  expect(await records('action=build')).toMatchObject([{ Via: 'mounted-socket' }]);
  const text = JSON.stringify(await records());
  for (const secret of ['confidential', btoa('confidential'), PASSWORD]) expect(text).not.toContain(secret);
});

test('distinguishes the operations on a service from an update of its spec', async () => {
  const oscar = await api.user('oscar', { Role: 'operator', Stack: 'shop' });
  for (const path of ['runs', 'runs/stop', 'rollout/promote', 'rollout/abort', 'rebalance/cancel'])
    await api.send(oscar, 'POST', `/ruche/v1/services/shop_web/${path}`);
  expect(await records('user=oscar')).toMatchObject([
    { Details: { cron: 'run' } },
    { Details: { cron: 'stop' } },
    { Details: { canary: 'promote' } },
    { Details: { canary: 'abort' } },
    { Details: { rebalance: 'cancel' } },
  ]);
});

test('distinguishes the plan to give up a volume from carrying it out', async () => {
  const paula = await api.user('paula', { Role: 'admin' });
  const send = (action: string, body: object) =>
    api.send(paula, 'POST', `/ruche/v1/volume-records/${action}`, { Name: 'shop_data', ...body });
  for (const confirmation of [{}, { Plan: 'fingerprint' }]) {
    await send('remove', confirmation);
    await send('remove', { ...confirmation, Purge: true });
    await send('reset', confirmation);
  }
  expect((await records('user=paula')).map(({ Details }: AuditRecord) => Details)).toEqual([
    { dryRun: 'true' },
    { dryRun: 'true', purge: 'true' },
    { dryRun: 'true' },
    undefined,
    { purge: 'true' },
    undefined,
  ]);
});

test('records a request whose body is invalid or deeply nested', async () => {
  const admin = await api.user('admin', { Role: 'admin' });
  for (const body of ['{', 'null', `{"Image":${'['.repeat(50_000)}${']'.repeat(50_000)}}`])
    await api.send(admin, 'POST', '/containers/solo/exec', body);
  expect(await records('user=admin')).toHaveLength(3);
});

test('records the values that the handler has decoded, and no decoys', async () => {
  const eve = await api.user('eve', { Role: 'operator', Stack: 'shop' });
  const labels = '"Labels":{"com.docker.stack.namespace":"shop"}';
  const image = (name: string) => `{"ContainerSpec":{"Image":"${name}"}}`;
  const { body } = await api.send(
    eve,
    'POST',
    '/services/create?path=decoy&fromImage=decoy',
    `{"Name":"shop_decoy","TaskTemplate":${image('decoy')},"name":"shop_real","tasktemplate":${image('first')},${labels}}`,
  );
  const update = async (query: string, Image: string) => {
    const path = `/services/${body.ID.slice(0, 8)}/update?version=${(await api.root('GET', '/services/shop_real')).Version.Index}`;
    await api.send(eve, 'POST', path + query, stackService('shop_real', { Image }));
  };
  await update('', 'second');
  await update('&rollback=previous&rollback=decoy', 'decoy');
  const exec = '{"Cmd":["decoy"],"User":"decoy","cmd":["id"],"user":"0","Image":"decoy","Uſer":"decoy"}';
  await api.send(eve, 'POST', '/containers/shop_web.1/exec', exec);
  // Go's decoder would take the last key for `User`.
  expect(JSON.parse(String(await api.state.last?.readBody(100)))).toEqual({ Cmd: ['id'], User: '0' });
  await api.send(eve, 'GET', '/containers/shop_web.1/export?path=decoy');

  const found = await records('user=eve');
  const service = { Object: 'shop_real', ObjectID: body.ID };
  expect(found).toMatchObject([
    { ...service, Details: { image: 'first' } },
    { ...service, Details: { image: 'second' } },
    { ...service, Details: { image: 'first', rollback: 'previous' } },
    { Details: { program: 'id', user: '0' } },
    { Request: 'GET /containers/{id}/export' },
  ]);
  expect(JSON.stringify(found)).not.toContain('decoy');
});

test("records every access to a container's files, with the whole path", async () => {
  const mallory = await api.user('mallory', { Role: 'admin' });
  const padding = './'.repeat(1_500);
  for (const method of ['HEAD', 'GET', 'PUT'])
    await api.send(mallory, method, `/containers/solo/archive?%70ath=/${padding}secret/${padding}&path=/decoy`);
  for (const action of ['export', 'changes']) await api.send(mallory, 'GET', `/containers/solo/${action}`);
  await api.send(mallory, 'POST', '/commit?container=solo');
  expect(await records('user=mallory')).toMatchObject([
    ...Array(3).fill({ Object: 'solo', Details: { path: '/secret/' } }),
    ...Array(2).fill({ Object: 'solo', ObjectID: 'solo' }),
    { Details: { container: 'solo' } },
  ]);
});

test('records an upload that has not ended', async () => {
  const [started, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const handle = async () => {
    started.resolve();
    await mayEnd.promise;
    return empty();
  };
  const slow = await startAccessApi((route) => (route.path.endsWith('/archive') ? { ...route, handle } : route));
  onTestFinished(() => slow.stop());
  const eve = await slow.user('eve', { Role: 'operator', Stack: 'shop' });
  const recordsOfEve = async () => (await slow.root('GET', '/ruche/v1/audit?user=eve')).Records;
  const upload = slow.send(eve, 'PUT', '/containers/shop_web.1/archive?path=/etc');
  await started.promise;
  slow.clock.advance(SLOW_UPLOAD_MS);
  const whileOpen = await recordsOfEve();
  mayEnd.resolve();
  await upload;
  expect(whileOpen).toMatchObject([{ Result: 'started', Details: { path: '/etc' } }]);
  expect(await recordsOfEve()).toMatchObject([{ Result: 'started' }, { Result: 'success' }]);
});

test('records all grants in an unambiguous form', async () => {
  const padding = Array.from({ length: 150 }, (_, n) => ({ Stack: `${'s'.repeat(50)}${n}`, Role: 'viewer' }));
  const Grants = padding.toSpliced(75, 0, { Stack: 'viewer', Role: 'operator' });
  await api.root('POST', '/ruche/v1/users', { Name: 'padded', Grants });
  expect((await records('object=padded'))[0].Details.grants).toContain(', operator of viewer,');
});

test.each(['limit=0', 'since=yesterday', 'result=ok'])('rejects the query %s', async (query) => {
  await expect(records(query)).rejects.toThrow();
});
