// @slow

import type { RequestOptions } from 'node:https';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../../test/support/access.ts';
import { type Grant, isInProgress, payloadOf } from '../../../model/index.ts';

const STACKS = '/ruche/v1/stacks';
const PREVIEW = 'shop--preview-a';
const Labels = inStack(PREVIEW);
const grant: Grant = { Role: 'operator', Stack: 'shop', PreviewsOnly: true, Allow: ['host:*.shop.test'] };

let api: AccessApi;
let admin: RequestOptions;
let ci: RequestOptions;

const route = (host: string) => ({ 'ruche.http.host': host, 'ruche.http.port': '80', 'ruche.http.tls': 'off' });
const withLabels = (spec: { readonly Labels: object }, labels: object) => ({
  ...spec,
  Labels: { ...spec.Labels, ...labels },
});
const web = (container = {}, task = {}, stack = PREVIEW) => stackService(`${stack}_web`, container, task);
const plan = (client: RequestOptions, Spec: object, stack = PREVIEW) =>
  api.send(client, 'POST', `${STACKS}/${stack}/deploy?dry-run=true&check-only=true`, { Services: [{ Spec }] });

/** Returns a request whose service mounts the untracked file `key.txt`. */
function withKey(stack: string, Data: string, labels = {}) {
  const Name = `${stack}_key`;
  const Secrets = [{ SecretName: Name, File: { Name: 'key', UID: '0', GID: '0', Mode: 0o444 } }];
  // The tasks of this cluster listen on no port, so those of a route would never be ready.
  const Mode = { Replicated: { Replicas: 0 } };
  return {
    Services: [{ Spec: { ...withLabels(web({ Secrets }, {}, stack), labels), Mode } }],
    Secrets: [{ Name, Labels: inStack(stack), Data }],
    Checkout: { PayloadFiles: { [`secret ${Name}`]: 'key.txt' } },
  };
}

async function finish(stack: string): Promise<string> {
  for (let step = 0; step < 200; step++) {
    const { Revision } = await api.root('GET', `${STACKS}/${stack}/deployment`);
    if (!isInProgress(Revision.State)) return Revision.State;
    api.clock.advance(1_000);
    await nextTurn();
  }
  return expect.unreachable('the deployment did not end');
}

beforeAll(async () => {
  api = await startAccessApi();
  admin = await api.user('ada', { Role: 'admin' });
  ci = await api.user('ci', grant);
  const operator = await api.user('olga', { Role: 'operator', Stack: 'shop', Allow: ['host:shop.test'] });
  await api.send(operator, 'POST', `${STACKS}/shop/variables`, { Variables: [{ Name: 'MODE', Value: 'staging' }] });
  await api.send(operator, 'POST', `${STACKS}/shop/deploy`, withKey('shop', btoa('the key'), route('shop.test')));
  expect(await finish('shop')).toBe('succeeded');
  expect((await api.send(operator, 'POST', `${STACKS}/shop/previews`, { Enabled: true })).status).toBe(403);
});
afterAll(() => api.stop());

/** Tries to create each kind of object that can precede a deployment, and returns the errors. */
async function prepare(stack: string): Promise<string[]> {
  const named = { Name: `${stack}_early`, Labels: inStack(stack) };
  const login = { Registry: 'registry.test', Username: 'ci', Password: 'secret', Stack: stack };
  const responses = [
    await api.send(ci, 'POST', '/networks/create', { ...named, Driver: 'overlay' }),
    await api.send(ci, 'POST', '/secrets/create', { ...named, Data: btoa('x') }),
    await api.send(ci, 'POST', '/configs/create', { ...named, Data: btoa('x') }),
    await api.send(ci, 'POST', '/ruche/v1/registries', login),
    await api.send(ci, 'POST', '/ruche/v1/images', { Name: 'web:1', Stack: stack, Configs: [btoa('{}')] }),
    await api.send(
      ci,
      'GET',
      `/ruche/v1/volume-operations/import/plan?name=${named.Name}&stack=${stack}&node=${await nodeId()}`,
    ),
  ];
  return responses.map(({ body }) => body.message);
}

const nodeId = async (): Promise<string> => (await api.root('GET', '/nodes'))[0].ID;

test('stores nothing under the name of a preview while previews are not enabled', async () => {
  for (const message of await prepare(PREVIEW)) expect(message).toContain('previews of shop are not enabled');
});

test('shares nothing until an administrator enables previews', async () => {
  for (const response of [await api.send(ci, 'GET', `${STACKS}/${PREVIEW}/checkout`), await plan(admin, web())])
    expect(response.body.message).toContain('previews of shop are not enabled');
  const settings = await api.root('POST', `${STACKS}/shop/previews`, { Enabled: true, Limit: 1 });
  expect(settings).toEqual({ Enabled: true, Limit: 1, TTLSeconds: 7 * 86_400 });
});

test('limits the number of names that own objects without a deployment', async () => {
  const create = (stack: string, key = 'early') =>
    api.send(ci, 'POST', '/configs/create', { Name: `${stack}_${key}`, Labels: inStack(stack), Data: btoa('x') });
  const ids: string[] = [];
  for (let count = 0; count < 20; count++) ids.push((await create(`shop--preview-n${count}`)).body.ID);
  for (const message of await prepare(PREVIEW)) expect(message).toContain('were never deployed');
  ids.push((await create('shop--preview-n0', 'second')).body.ID);
  for (const id of ids) expect((await api.send(ci, 'DELETE', `/configs/${id}`)).status).toBe(204);
});

const volume = (Source: string, options = {}) => ({
  Mounts: [{ Type: 'volume', Source, Target: '/data', VolumeOptions: { Labels, ...options } }],
});

test.each<[string, object]>([
  ['only its own volumes', web(volume('shop_data'))],
  ['only its own volumes', web(volume(`${PREVIEW}_data`, { Labels: inStack('shop') }))],
  ['driver options', web(volume(`${PREVIEW}_data`, { DriverConfig: { Options: { type: 'nfs', device: ':/srv' } } }))],
  ['cannot mount /srv', web({ Mounts: [{ Type: 'bind', Source: '/srv', Target: '/srv', ReadOnly: true }] })],
  ['not shop_net', web({}, { Networks: [{ Target: 'shop_net' }] })],
  ['not host', web({}, { Networks: [{ Target: 'host' }] })],
  ['EndpointSpec.Ports', { ...web(), EndpointSpec: { Ports: [{ TargetPort: 80 }] } }],
  ['start with "a."', withLabels(web(), route('shop.test'))],
  ['traefik.enable', web({ Labels: { 'traefik.enable': 'true' } })],
  ['ruche.backup.schedule', withLabels(web(volume(`${PREVIEW}_data`)), { 'ruche.backup.schedule': '@daily' })],
  ['runs no schedules', { ...withLabels(web(), { 'ruche.cron.schedule': '@daily' }), Mode: { ReplicatedJob: {} } }],
  [`must start with ${PREVIEW}_`, { ...web(), Name: 'shop_other' }],
])("refuses even an administrator's preview with the error: %s", async (message, spec) => {
  expect((await plan(admin, spec)).body.message).toContain(message);
});

test('never takes a host name that another stack serves, exactly or with a wildcard', async () => {
  await api.root('POST', '/services/create', withLabels(stackService('blog_site'), route('*.blog.test,a.news.test')));
  await api.root('POST', `${STACKS}/shop/previews`, { Enabled: true, Allow: ['host'] });
  expect((await plan(admin, withLabels(web(), route('a.blog.test')))).body.message).toContain('a wildcard route');
  expect((await plan(admin, withLabels(web(), route('a.news.test')))).body.message).toContain('another stack');
  expect((await plan(ci, withLabels(web(), route('a.other.test')))).body.message).toContain(
    "ruche user grant ci --role operator --stack shop --previews-only --allow 'host:*.shop.test' --allow host:a.other.test",
  );
});

test('reserves the names of previews', async () => {
  for (const stack of ['shop--preview-A', 'shop--PREVIEW-a'])
    expect((await plan(admin, web({}, {}, stack), stack)).body.message).toContain('not a valid name for a preview');
  expect((await api.send(admin, 'POST', '/services/create', web())).body.message).toContain('reserved for a preview');
});

test("gets the variables and the untracked secrets of its stack, whose authors lack the preview's host names", async () => {
  const { Revision, Variables } = (await api.send(ci, 'GET', `${STACKS}/${PREVIEW}/checkout`)).body;
  expect(Variables.Values).toEqual({ MODE: 'staging' });
  const request = {
    ...withKey(PREVIEW, '', route('a.shop.test')),
    BaseRevision: Revision,
    Variables: { Generation: Variables.Generation, Names: ['MODE'] },
  };
  const partial = { ...request, Partial: true };
  expect((await api.send(ci, 'POST', `${STACKS}/${PREVIEW}/deploy`, partial)).body).toMatchObject({ Revision: 1 });
  expect(await finish(PREVIEW)).toBe('succeeded');
  const [copy] = api.swarm.manager()?.view().byName('secret', `${PREVIEW}_key`) ?? [];
  expect(copy && atob(payloadOf(copy).Data)).toBe('the key');

  const state = async () => (await api.root('GET', `${STACKS}/${PREVIEW}`)).Preview;
  const first = await state();
  api.clock.advance(60_000);
  await api.send(ci, 'POST', `${STACKS}/${PREVIEW}/deploy`, request);
  expect(await finish(PREVIEW)).toBe('succeeded');
  const second = await state();
  expect(Date.parse(second.ExpiresAt)).toBeGreaterThan(Date.parse(first.ExpiresAt));
  expect([first.IsComplete, second.IsComplete]).toEqual([false, true]);
});

test('applies the isolation to the Docker API too, and limits the number of previews', async () => {
  const { Spec, Version } = await api.root('GET', `/services/${PREVIEW}_web`);
  const path = `/services/${PREVIEW}_web/update?version=${Version.Index}`;
  const published = { ...Spec, EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } };
  expect((await api.send(ci, 'POST', path, published)).body.message).toContain('cannot publish ports');
  const moved = withLabels(Spec, inStack('shop'));
  expect((await api.send(ci, 'POST', path, moved)).status).toBe(403);
  const second = await plan(ci, web({}, {}, 'shop--preview-b'), 'shop--preview-b');
  expect(second.body.message).toContain('limit of previews (1)');
  for (const message of await prepare('shop--preview-b')) expect(message).toContain('limit of previews (1)');
});

test.each([
  ['its name', volume(`${PREVIEW}_data`, { Labels: {} })],
  ['its label', volume('blog_data')],
])('keeps other stacks from mounting a volume that belongs to a preview by %s', async (_reason, container) => {
  const response = await api.send(admin, 'POST', '/services/create', stackService('blog_keep', container));
  expect(response.body.message).toContain(`is deleted with the preview ${PREVIEW}`);
});

test('refuses a backup, which would outlast the preview', async () => {
  const response = await api.send(admin, 'POST', `/ruche/v1/services/${PREVIEW}_web/backup`, {});
  expect(response.body.message).toContain('a preview has no backups');
});

test('loses its service when another stack adds a wildcard for its host name', async () => {
  const { ID } = await api.root('POST', '/services/create', withLabels(stackService('blog_all'), route('*.shop.test')));
  const inspect = () => api.send(ci, 'GET', `/services/${PREVIEW}_web`);
  await expect.poll(async () => (await inspect()).status).toBe(404);
  await api.root('DELETE', `/services/${ID}`);
});

test("a grant for previews can change neither their stack nor another stack's previews, also through a scoped token", async () => {
  const scoped = { Name: 'scoped', User: 'ci', TTLSeconds: 600, Scope: { Stack: 'shop' } };
  const { Token } = await api.root('POST', '/ruche/v1/credentials', scoped);
  for (const client of [ci, { headers: { authorization: `Bearer ${Token}` } }]) {
    for (const stack of ['shop', 'blog--preview-a']) {
      expect((await plan(client, web({}, {}, stack), stack)).status).toBe(403);
      expect((await api.send(client, 'DELETE', `${STACKS}/${stack}`)).status).toBe(403);
      expect((await api.send(client, 'GET', `${STACKS}/${stack}/checkout`)).status).toBe(403);
    }
    expect((await api.send(client, 'DELETE', '/services/shop_web')).status).toBe(404);
    const variables = { Variables: [{ Name: 'MODE', Value: 'changed' }] };
    expect((await api.send(client, 'POST', `${STACKS}/shop/variables`, variables)).status).toBe(403);
    expect((await api.send(client, 'POST', `${STACKS}/${PREVIEW}/variables`, variables)).status).toBe(400);
    expect((await api.send(client, 'GET', STACKS)).body).toMatchObject([{ Name: PREVIEW }]);
  }
});

test.each([{ Allow: ['images'] }, { Allow: ['secret'] }, { Allow: ['volume:shop_data'] }, { Stack: undefined }])(
  'refuses a grant for previews with %o',
  async (fields) => {
    const response = await api.send(admin, 'POST', '/ruche/v1/users', {
      Name: 'wide',
      Grants: [{ ...grant, ...fields }],
    });
    expect(response.body.message).toContain('a grant for previews');
  },
);

test('keeps the settings across deployments of the stack, and disables previews with its removal', async () => {
  await api.root('POST', `${STACKS}/shop/deploy`, withKey('shop', btoa('another key')));
  await finish('shop');
  expect((await api.root('GET', `${STACKS}/shop`)).Previews).toMatchObject({ Enabled: true, Limit: 1 });
  await api.root('DELETE', `${STACKS}/shop`);
  expect((await plan(ci, web())).body.message).toContain('not enabled');
});

test('a plan warns when a stack with previews starts to publish a port', async () => {
  await api.root('POST', `${STACKS}/blog/deploy`, withKey('blog', btoa('key')));
  await finish('blog');
  const Spec = { ...web({}, {}, 'blog'), EndpointSpec: { Ports: [{ TargetPort: 5_432, PublishedPort: 5_432 }] } };
  const warnings = async () =>
    (await api.root('POST', `${STACKS}/blog/deploy?dry-run=true`, { Services: [{ Spec }] })).Warnings.join();
  expect(await warnings()).not.toContain('previews');
  await api.root('POST', `${STACKS}/blog/previews`, { Enabled: true });
  expect(await warnings()).toContain('previews of blog have its passwords');
});
