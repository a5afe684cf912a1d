import type { RequestOptions } from 'node:https';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../../test/support/access.ts';
import { clusterObject, nodeObject, put, serviceObject, write } from '../../../../test/support/store/fixtures.ts';
import { type CopyReport, findUpload, recordCopy } from '../../../control/index.ts';
import { type NodeId, type StoredStack, stackId } from '../../../model/index.ts';
import { imageWarnings } from '../../../status/images.ts';
import { Store } from '../../../store/index.ts';
import { checkKeptUpload, uploadRejection } from '../../access/image-rules.ts';
import { invalid } from '../../http/errors.ts';

const ID = `sha256:${'1'.repeat(64)}`;
const image = { ID, Platform: 'linux/amd64', SizeBytes: 1 };

let api: AccessApi;
let shop: RequestOptions;
let blog: RequestOptions;
beforeAll(async () => {
  api = await startAccessApi(undefined, {
    imageCopies: () => ({
      changedPaths: async () => [],
      settingsOf: async () => ({ volumes: [] }),
      addLayer: async () => undefined,
      addImages: async () => ({ images: [image] }),
      exportImage: () => expect.unreachable(),
      importImage: () => expect.unreachable(),
      findBase: () => expect.unreachable(),
      loadBase: () => expect.unreachable(),
      replicate: async () => undefined,
    }),
    registries: {
      verifyLogin: async ({ password }) => {
        if (password === 'wrong') throw invalid('the registry rejected the password');
      },
      runCredentialHelper: async () => ({ username: 'AWS', password: 'confidential' }),
    },
  });
  shop = await api.user('ada', { Role: 'operator', Stack: 'shop' });
  blog = await api.user('bob', { Role: 'operator', Stack: 'blog' });
});
afterAll(() => api.stop());

const status = async (...request: Parameters<AccessApi['send']>) => (await api.send(...request)).status;
const upload = (client: RequestOptions, fields: object) =>
  status(client, 'POST', '/ruche/v1/images', { Name: 'postgres:17', Configs: [''], ...fields });

test('an operator uploads and removes images only in their own stack, and others do not see them', async () => {
  const attempts = [{ Stack: 'shop' }, { Stack: 'blog' }, {}, { stack: 'shop' }, { Stack: 'shop', Name: ID }];
  expect(await Promise.all(attempts.map((fields) => upload(shop, fields)))).toEqual([200, 403, 403, 400, 400]);
  for (const query of ['', '?stack=blog', '?stack=blog&stack=shop'])
    expect(await status(shop, 'PUT', `/ruche/v1/layers/${ID}${query}`, 'x')).toBe(403);
  expect((await api.send(shop, 'GET', '/ruche/v1/images')).body).toMatchObject([
    { Name: 'postgres:17', Stack: 'shop' },
  ]);
  expect((await api.send(blog, 'GET', '/ruche/v1/images')).body).toEqual([]);
  const remove = (client: RequestOptions) => status(client, 'DELETE', '/ruche/v1/images?name=postgres:17&stack=shop');
  expect([await remove(blog), await remove(shop), await remove(shop)]).toEqual([403, 200, 404]);
});

test("a service cannot run an upload if it has privileges that the upload's user lacks", async () => {
  const Mounts = [{ Type: 'bind', Source: '/', Target: '/host' }];
  const rejection = (container: object) => {
    const view = api.swarm.manager()?.view() ?? expect.unreachable();
    const stored = findUpload(view, 'shop', 'postgres:17') ?? expect.unreachable();
    return uploadRejection(view, stored, stackService('shop_db', container));
  };
  await upload(shop, { Stack: 'shop' });
  expect(rejection({})).toBeUndefined();
  expect(rejection({ Mounts })).toMatch(/^ada uploaded the image postgres:17, but lacked .*\(bind:\/\)/);
  await api.root('POST', '/ruche/v1/images', { Name: 'postgres:17', Stack: 'shop', Configs: [''] });
  expect(rejection({ Mounts })).toBeUndefined();
});

test("an update cannot add privileges to a service that keeps an operator's upload", async () => {
  const specWith = (container: object) => stackService('shop_db', { Image: 'postgres:17', ...container });
  const stored = serviceObject({ spec: specWith({}) });
  const pinTo = (id: string) => ({ Source: 'cluster', Images: [{ ID: id }] }) as const;
  const otherId = `sha256:${'2'.repeat(64)}`;
  const privileged = { CapabilityAdd: ['SYS_ADMIN'] };
  function update(runningId: string, container: object, next: Parameters<typeof checkKeptUpload>[3] = {}): void {
    const view = api.swarm.manager()?.view() ?? expect.unreachable();
    const Internal = { ...stored.Internal, Image: { State: 'pinned', Pin: pinTo(runningId) } } as const;
    checkKeptUpload(view, { ...stored, Spec: specWith({}), Internal }, specWith(container), next);
  }
  await upload(shop, { Stack: 'shop' });
  expect(() => update(ID, { Env: ['A=1'] })).not.toThrow();
  for (const next of [{}, { resolvesTag: true }, { pin: pinTo(ID) }])
    expect(() => update(ID, privileged, next)).toThrow(/capability:SYS_ADMIN.*ada uploaded/);
  expect(() => update(ID, privileged, { pin: pinTo(otherId) })).not.toThrow();

  // The operator must not be able to hide the origin of the image by removing its name.
  await status(shop, 'DELETE', '/ruche/v1/images?name=postgres:17&stack=shop');
  expect(() => update(ID, privileged, { resolvesTag: true })).toThrow('an earlier upload');

  await api.root('POST', '/ruche/v1/images', { Name: 'postgres:17', Stack: 'shop', Configs: [''] });
  expect(() => update(ID, privileged)).not.toThrow();
  expect(() => update(otherId, privileged)).toThrow('an earlier upload');
  expect(() => update(otherId, privileged, { resolvesTag: true })).not.toThrow();
});

test('an operator cannot search for images by the start of their IDs', async () => {
  const create = (Image: string) => status(shop, 'POST', '/services/create', stackService('shop_guess', { Image }));
  for (const image of ['sha256:a', 'docker.io/library/sha256:a1']) expect(await create(image)).toBe(403);
  expect(await create(ID)).toBe(201);
});

test('an operator manages only the registry logins of their stack, and no response has a secret', async () => {
  const account = { Username: 'ada', Password: 'confidential' };
  const login = (fields: object) => status(shop, 'POST', '/ruche/v1/registries', { Registry: 'ghcr.io', ...fields });
  expect(await login({ Stack: 'shop', ...account })).toBe(200);
  expect(await login({ Stack: 'shop', Username: 'eve', Password: 'wrong' })).toBe(400);
  for (const fields of [account, { Stack: 'blog', ...account }, { Stack: 'shop', Helper: 'ecr-login' }])
    expect(await login(fields)).toBe(403);
  await api.root('POST', '/ruche/v1/registries', { Registry: 'ecr.example', Helper: 'ecr-login' });
  const list = async (client: RequestOptions) => (await api.send(client, 'GET', '/ruche/v1/registries')).body;
  const UpdatedAt = expect.any(String);
  const shared = { Registry: 'ecr.example', Username: 'AWS', Helper: 'ecr-login', UpdatedAt };
  expect(await list(shop)).toEqual([shared, { Registry: 'ghcr.io', Stack: 'shop', Username: 'ada', UpdatedAt }]);
  expect(await list(blog)).toEqual([shared]);
  const logout = (client: RequestOptions, path: string) => status(client, 'DELETE', `/ruche/v1/registries/${path}`);
  expect([await logout(shop, 'ecr.example'), await logout(blog, 'ghcr.io?stack=shop')]).toEqual([403, 403]);
  expect(await logout(shop, 'ghcr.io?stack=shop')).toBe(200);
  const audit = JSON.stringify(await api.root('GET', '/ruche/v1/audit'));
  expect([audit.includes('registryLogin.create'), audit.includes('confidential')]).toEqual([true, false]);
});

test('the status reports a needed image with fewer than two copies on available managers', () => {
  const store = new Store();
  const manager = (id: string, Reachability: 'reachable' | 'unreachable' = 'reachable') =>
    put('node', { ...nodeObject({ id, role: 'manager' }), ManagerStatus: { Reachability, Addr: '' } });
  const report = (node: string, outcome: CopyReport) =>
    write(store, recordCopy(store, ID, node as NodeId, outcome, 0)?.changes ?? []);
  const messages = () => Object.values(imageWarnings(store)).map((list) => list.map(({ Message }) => Message));
  write(store, [
    put('cluster', clusterObject()),
    manager('m1'),
    manager('m2'),
    put('service', serviceObject({ image: ID })),
  ]);
  report('m1', { kind: 'stored', image });
  expect(messages()).toEqual([[], [expect.stringContaining('has only one copy, on m1')]]);
  report('m2', { kind: 'failed', reason: 'the disk is full' });
  expect(messages()).toEqual([[expect.stringContaining('only one copy, on m1 (m2: the disk is full)')], []]);
  write(store, [manager('m1', 'unreachable')]);
  expect(messages()).toEqual([[expect.stringContaining('of service1 has no copy on an available manager')], []]);
  write(store, [manager('m1')]);
  report('m2', { kind: 'stored', image });
  expect(messages()).toEqual([[], []]);
});

test('the status has one line for the images with one copy, or one for each stack if copies have failed', () => {
  const store = new Store();
  const managers = ['m1', 'm2'].map((id) => nodeObject({ id, role: 'manager' }));
  const ManagerStatus = { Reachability: 'reachable', Addr: '' } as const;
  write(store, [put('cluster', clusterObject()), ...managers.map((node) => put('node', { ...node, ManagerStatus }))]);
  const ids = ['shop', 'shop', 'blog'].map((stack, index) => {
    const id = `sha256:${String(index).repeat(64)}`;
    const service = serviceObject({ id: `service${index}`, image: id });
    write(store, [put('service', { ...service, Spec: { ...service.Spec, Labels: inStack(stack) } })]);
    write(store, recordCopy(store, id, 'm1' as NodeId, { kind: 'stored', image }, 0)?.changes ?? []);
    return id;
  });
  expect(imageWarnings(store).warnings).toMatchObject([
    { Message: expect.stringContaining('have only one copy, on m1') },
  ]);
  const failure = { kind: 'failed', reason: 'the disk is full' } as const;
  for (const id of ids) write(store, recordCopy(store, id, 'm2' as NodeId, failure, 0)?.changes ?? []);
  expect(imageWarnings(store).problems).toMatchObject([
    { Stack: 'blog', Message: expect.stringContaining('has only one copy, on m1 (m2: the disk is full)') },
    { Stack: 'shop', Message: expect.stringContaining('have only one copy, on m1 (m2: the disk is full)') },
  ]);
});

test('the status does not report the images of previews', () => {
  const store = new Store();
  const Name = 'shop--preview-a';
  const web = serviceObject({ image: ID });
  const preview = { ...web, ID: stackId(Name), Spec: { Name }, History: [], Preview: { ExpiresAt: 0 } };
  write(store, [
    put('cluster', clusterObject()),
    put('node', {
      ...nodeObject({ id: 'm1', role: 'manager' }),
      ManagerStatus: { Reachability: 'reachable', Addr: '' },
    }),
    put('service', { ...web, Spec: { ...web.Spec, Labels: inStack(Name) } }),
  ]);
  write(store, recordCopy(store, ID, 'm1' as NodeId, { kind: 'stored', image }, 0)?.changes ?? []);
  expect(imageWarnings(store).warnings).toHaveLength(1);
  write(store, [put('stack', preview as unknown as StoredStack)]);
  expect(imageWarnings(store)).toEqual({ problems: [], warnings: [] });
});

test('a missing image that only a rollback needs does not degrade the cluster', () => {
  const store = new Store();
  const manager = nodeObject({ id: 'm1', role: 'manager' });
  write(store, [put('cluster', clusterObject()), put('node', manager), put('service', serviceObject({ image: ID }))]);
  write(store, recordCopy(store, ID, manager.ID, { kind: 'failed', reason: 'not found' }, 0)?.changes ?? []);
  expect(imageWarnings(store).problems).toHaveLength(1);
  const stored = store.get('service', 'service1') ?? expect.unreachable();
  const object = { ...stored, Spec: serviceObject({ image: 'app:2' }).Spec, PreviousSpec: stored.Spec };
  write(store, [{ kind: 'put', table: 'service', object, newVersion: true }]);
  expect(imageWarnings(store)).toEqual({ problems: [], warnings: [{ Message: expect.stringContaining(ID) }] });
});
