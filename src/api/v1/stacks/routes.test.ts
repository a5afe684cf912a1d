// @slow

import type { RequestOptions } from 'node:https';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../../test/support/access.ts';
import { routeLabels } from '../../../../test/support/ingress/records.ts';
import { nodeObject, put } from '../../../../test/support/store/fixtures.ts';
import { withoutUserNamespaces } from '../../../../test/support/store/older-specs.ts';
import { isInProgress } from '../../../model/index.ts';

const SHOP = '/ruche/v1/stacks/shop';
const Labels = inStack('shop');
const hostRoot = { Mounts: [{ Type: 'bind', Source: '/', Target: '/host' }] };
const web = (container = {}, task = {}) => ({ Services: [{ Spec: stackService('shop_web', container, task) }] });

let api: AccessApi;
let operator: RequestOptions;
beforeEach(async () => {
  api = await startAccessApi();
  operator = await api.user('olga', { Role: 'operator', Stack: 'shop' });
});
afterEach(() => api.stop());

const storeIndex = () => api.swarm.manager()?.view().index;

/** Advances the clock until the deployment ends, and returns its revision. */
async function finish() {
  for (let step = 0; step < 200; step++) {
    const { Revision } = await api.root('GET', `${SHOP}/deployment`);
    if (!isInProgress(Revision.State)) return Revision;
    api.clock.advance(1_000);
    await nextTurn();
  }
  return expect.unreachable('the deployment did not end');
}

/** Advances the clock until no operation is in progress. */
async function finishOperations() {
  for (let step = 0; step < 200; step++) {
    if ((await api.root('GET', '/ruche/v1/operations')).length === 0) return;
    api.clock.advance(1_000);
    await nextTurn();
  }
  expect.unreachable('the operation did not end');
}

async function deployAsRoot(body: object) {
  await api.root('POST', `${SHOP}/deploy`, body);
  expect(await finish()).toMatchObject({ State: 'succeeded' });
}

test('an operator cannot leave the user namespace by a rollback to a spec from before version 0.5', async () => {
  const revision = (container = {}) => ({ Services: [{ Spec: stackService('shop_older', container) }] });
  await deployAsRoot(revision());
  await deployAsRoot(revision({ User: 'nobody' }));
  await api.swarm.manager()?.update((view) => withoutUserNamespaces(view, 'shop'), new AbortController().signal);
  const rollBackStack = (client: RequestOptions) => api.send(client, 'POST', `${SHOP}/rollback?dry-run=true`, {});
  const rollBackService = async (client: RequestOptions) => {
    const { Version } = await api.root('GET', '/services/shop_older');
    const path = `/services/shop_older/update?version=${Version.Index}&rollback=previous`;
    return api.send(client, 'POST', path, stackService('shop_older'));
  };
  expect((await rollBackStack(operator)).status).toBe(200);

  await deployAsRoot(revision({ Labels: { 'ruche.container.userns': 'auto' } }));
  const trusted = await api.user('tina', { Role: 'operator', Stack: 'shop', Allow: ['host-namespace:user'] });
  for (const rollBack of [rollBackStack, rollBackService]) {
    expect((await rollBack(operator)).body.message).toContain('(host-namespace:user)');
    expect((await rollBack(trusted)).status).toBe(200);
  }
});

test('an operator deploys, follows and rolls back a stack, and the audit log has each step', async () => {
  const body = { ...web({ User: 'nobody' }), Secrets: [{ Name: 'shop_key', Labels, Data: btoa('hunter2') }] };
  const index = storeIndex();
  const plan = await api.send(operator, 'POST', `${SHOP}/deploy?dry-run=true`, body);
  const { Fit: _onlyInDryRun, ...decided } = plan.body;
  expect([decided.Changes, storeIndex()]).toMatchObject([
    [{ Name: 'shop_web', Action: 'update', StartsTasks: true }],
    index,
  ]);
  expect((await api.send(operator, 'POST', `${SHOP}/deploy?dry-run=yes`, body)).status).toBe(400);
  expect((await api.send(operator, 'POST', `${SHOP}/deploy`, body)).body).toEqual(decided);
  expect((await api.send(operator, 'POST', `${SHOP}/deploy`, body)).status).toBe(409);
  expect(await finish()).toMatchObject({ Number: 2, User: 'olga', State: 'succeeded' });
  expect((await api.send(operator, 'POST', `${SHOP}/deploy`, body)).body).toMatchObject({ Unchanged: true });
  expect((await api.send(operator, 'POST', `${SHOP}/rollback`, { Revision: 9 })).raw).toContain('revisions are 1, 2');
  expect((await api.send(operator, 'POST', `${SHOP}/rollback`, {})).body).toMatchObject({ Revision: 3, CopyOf: 1 });
  await finish();
  const audit = JSON.stringify(await api.root('GET', '/ruche/v1/audit'));
  expect(audit).toContain('"Details":{"revision":"3","copyOf":"1","services":"shop_web","images":"busybox:latest"}');
  expect(audit).not.toContain(btoa('hunter2'));
});

test('the changes of a revision show the values of variables only to operators who ask for them', async () => {
  await deployAsRoot(web({ Env: ['KEY=old'] }));
  await deployAsRoot(web({ Env: ['KEY=hunter2'], User: 'nobody' }));
  const viewer = await api.user('vera', { Role: 'viewer', Stack: 'shop' });
  const outsider = await api.user('otto', { Role: 'operator', Stack: 'blog' });
  const read = (user: RequestOptions, query = '') => api.send(user, 'GET', `${SHOP}/revisions/3/changes${query}`);
  const user = { Field: 'user', Action: 'add', After: 'nobody' };
  const hidden = { Field: 'environment.KEY', Action: 'change', Redacted: true };
  const expected = {
    From: 2,
    Services: [{ Name: 'shop_web', Action: 'update', Fields: expect.arrayContaining([user, hidden]) }],
  };
  expect((await read(operator)).body).toEqual(expected);
  expect((await read(viewer, '?show-values=true')).body).toEqual(expected);
  expect((await read(operator, '?show-values=true')).raw).toContain('"Before":"old","After":"hunter2"');
  expect((await read(outsider)).status).toBe(404);
});

const secretOf = (SecretName: string) => ({ Secrets: [{ SecretName, File: { Name: 'key' } }] });

const forbidden = [
  ['a bind mount', web(hostRoot), 403, 'bind:/'],
  ['a privileged container', web({ Labels: { 'ruche.container.privileged': 'true' } }), 403, 'privileged'],
  ['the host network', web({}, { Networks: [{ Target: 'host' }] }), 403, 'network:host'],
  ['a foreign volume', web({ Mounts: [{ Type: 'volume', Source: 'blog_db', Target: '/d' }] }), 403, 'volume:blog_db'],
  ['a foreign network', web({}, { Networks: [{ Target: 'blog_net' }] }), 400, 'does not exist'],
  ['a foreign secret', web(secretOf('blog_data')), 400, 'does not exist'],
  ['a foreign label', { Services: [{ Spec: stackService('blog_web') }] }, 400, 'needs the label'],
  ['a foreign name', { Services: [{ Spec: { ...stackService('blog_web'), Labels } }] }, 403, 'must start with shop_'],
  [
    'the name of a foreign secret',
    { ...web(secretOf('blog_data')), Secrets: [{ Name: 'blog_data', Labels, Data: 'AA==' }] },
    403,
    'must start with shop_',
  ],
  [
    'a chosen subnet',
    { ...web(), Networks: [{ Name: 'shop_lan', Labels, IPAM: { Config: [{ Subnet: '192.0.2.0/24' }] } }] },
    403,
    'network-options',
  ],
  ['an ingress network', { ...web(), Networks: [{ Name: 'shop_in', Labels, Ingress: true }] }, 403, 'admin role'],
] as const;

test('one error names the missing privileges of all services, with one command that grants them', async () => {
  const privileged = { Labels: { 'ruche.container.privileged': 'true' } };
  const Services = [{ Spec: stackService('shop_web', hostRoot) }, { Spec: stackService('shop_vpn', privileged) }];
  const { status, body } = await api.send(operator, 'POST', `${SHOP}/deploy?dry-run=true`, { Services });
  expect(status).toBe(403);
  expect(body.message).toMatch(/stack shop requires .* --allow bind:\/ .*--allow privileged/);
});

test('an operator cannot deploy what the Docker API would deny, and nothing is written', async () => {
  const Configs = [{ Name: 'shop_new', Labels, Data: 'AA==' }];
  const index = storeIndex();
  for (const [title, body, status, message] of forbidden) {
    const response = await api.send(operator, 'POST', `${SHOP}/deploy`, { ...body, Configs });
    expect([response.status, response.body.message], title).toEqual([status, expect.stringContaining(message)]);
  }
  expect(storeIndex()).toBe(index);
});

test("an operator's volume is marked, so that the node checks who owns it", async () => {
  const Mounts = [{ Type: 'volume', Source: 'shop_db', Target: '/d', VolumeOptions: { Labels } }];
  await api.send(operator, 'POST', `${SHOP}/deploy`, { ...web({ Mounts }), AllowsEmptyVolumes: true });
  await finish();
  expect(JSON.stringify((await api.root('GET', '/services/shop_web')).Spec)).toContain('ruche.volume.claimed');
});

test("an error has its remedies as data, except in Docker's API", async () => {
  await deployAsRoot(web());
  expect((await api.send(operator, 'POST', `${SHOP}/rollback`, {})).body).toEqual({
    message: 'stack shop has no earlier revision to roll back to; see "ruche stack history shop"',
    Remedies: [{ Kind: 'list-revisions', Stack: 'shop' }],
  });
  const foreign = { Name: 'loose', TaskTemplate: { ContainerSpec: { Image: 'busybox' } } };
  expect((await api.send(operator, 'POST', '/services/create', foreign)).body).toEqual({
    message: expect.stringContaining('use ruche deploy'),
  });
});

test('an operator cannot restore a privileged revision, or touch the stack while it runs', async () => {
  await deployAsRoot(web(hostRoot));
  for (const [method, path, body] of [
    ['POST', `${SHOP}/deploy`, web()],
    ['POST', `${SHOP}/rollback`, {}],
    ['DELETE', SHOP, undefined],
  ] as const)
    expect((await api.send(operator, method, path, body)).raw).toContain('the current spec of service shop_web');
  await api.root('POST', `${SHOP}/deploy`, web({ User: 'nobody' }));
  api.clock.advance(100);
  await nextTurn();
  expect((await api.send(operator, 'POST', `${SHOP}/cancel`, {})).body.message).toMatch(/a rollback can restore.*bind/);
  await finish();
  expect((await api.send(operator, 'POST', `${SHOP}/rollback`, { Revision: 2 })).body.message).toContain('bind:/');
});

test('a failure on purpose does not restore a privilege that an administrator has removed manually', async () => {
  await deployAsRoot(web(hostRoot));
  const { Version } = await api.root('GET', '/services/shop_web');
  await api.root('POST', `/services/shop_web/update?version=${Version.Index}`, stackService('shop_web'));
  await api.send(operator, 'POST', `${SHOP}/deploy`, web({ User: 'nobody' }));
  expect((await api.send(operator, 'POST', `${SHOP}/cancel`, {})).status).toBe(200);
  expect(await finish()).toMatchObject({ State: 'rolled-back' });
  expect((await api.root('GET', '/services/shop_web')).Spec.TaskTemplate.ContainerSpec.Mounts).toBeUndefined();
});

const withCanary = { Labels: { ...Labels, 'ruche.update.canary': '1' } };
const withRollback = { UpdateConfig: { FailureAction: 'rollback' } };

test.each([
  ['a canary', {}, withCanary],
  ['the failure action rollback', {}, withRollback],
  ['the failure action rollback in the revision to return to', withRollback, {}],
])('%s cannot run a privileged previous spec', async (_title, current, next) => {
  await deployAsRoot(web(hostRoot));
  const { Version } = await api.root('GET', '/services/shop_web');
  const unprivileged = { ...stackService('shop_web'), ...current };
  await api.root('POST', `/services/shop_web/update?version=${Version.Index}`, unprivileged);
  const body = { Services: [{ Spec: { ...stackService('shop_web', { User: 'nobody' }), ...next } }] };
  const plan = () => api.send(operator, 'POST', `${SHOP}/deploy?dry-run=true`, body);
  expect((await plan()).body.message).toMatch(/update of service shop_web is unfinished.*bind:\//);

  for (let second = 0; second < 30; second++) {
    api.clock.advance(1_000);
    await nextTurn();
  }
  expect((await plan()).status).toBe(200);
});

test('a revision hides from viewers what a service hides, and from everyone the credentials', async () => {
  await deployAsRoot({ Services: [{ Spec: stackService('shop_web'), RegistryAuth: 'topsecret' }] });
  const viewer = await api.user('vera', { Role: 'viewer', Stack: 'shop' });
  const revision = async (client: RequestOptions) => (await api.send(client, 'GET', `${SHOP}/revisions/2`)).raw;
  expect(await revision(viewer)).toContain('KEY=<redacted>');
  expect(await revision(operator)).toContain('KEY=confidential');
  expect(await revision(operator)).not.toContain('topsecret');
  const blogger = await api.user('bea', { Role: 'operator', Stack: 'blog' });
  expect((await api.send(blogger, 'GET', '/ruche/v1/stacks')).body).toEqual([{ Name: 'blog', Services: 1 }]);
  expect((await api.send(blogger, 'GET', SHOP)).body.message).toBe('stack shop not found');
});

test('only the first successful deployment on three nodes warns that its domain depends on one server', async () => {
  await api.root('DELETE', '/services/shop_web');
  const changes = [1, 2].map((number) => put('node', nodeObject({}, number)));
  await api.swarm.manager()?.update(() => ({ preconditions: [], changes }), new AbortController().signal);
  const { Version, Spec } = await api.root('GET', '/swarm');
  const withIngress = { ...Spec, Labels: { ...Spec.Labels, 'ruche.ingress.enabled': 'true' } };
  await api.root('POST', `/swarm/update?version=${Version.Index}`, withIngress);
  const site = (Replicas: number, User: string) => {
    const spec = stackService('shop_site', { User }, { Placement: { Constraints: ['node.labels.gpu==yes'] } });
    const route = routeLabels({ host: 'shop.example.com', port: 80, tls: 'off' });
    return { Services: [{ Spec: { ...spec, Labels: { ...Labels, ...route }, Mode: { Replicated: { Replicas } } } }] };
  };
  const warnings = async () => (await api.root('GET', `${SHOP}/deployment`)).Warnings;

  await api.root('POST', `${SHOP}/deploy`, { ...site(1, 'a'), TimeoutSeconds: 1 });
  expect(await finish()).toMatchObject({ State: 'failed' });
  await deployAsRoot(site(0, 'a'));
  expect(await warnings()).toEqual([expect.stringContaining('visitors cannot reach shop.example.com')]);
  await deployAsRoot(site(0, 'b'));
  expect(await warnings()).toBeUndefined();
});

test('the status reports a stack that a failed deployment has left behind', async () => {
  await api.root('DELETE', '/services/shop_web');
  const unplaceable = web({}, { Placement: { Constraints: ['node.labels.gpu==yes'] } });
  await api.root('POST', `${SHOP}/deploy`, { ...unplaceable, TimeoutSeconds: 1 });
  expect(await finish()).toMatchObject({ State: 'failed' });
  const { Warnings } = await api.root('GET', '/ruche/v1/status');
  expect(Warnings).toEqual([
    {
      Code: 'stack',
      Remedies: [{ Kind: 'list-revisions', Stack: 'shop' }],
      Subject: 'shop',
      Key: 'stack/shop',
      Stack: 'shop',
      Message: expect.stringContaining('revision 1 of stack shop failed'),
    },
    expect.objectContaining({ Code: 'isolation', Message: expect.stringContaining('only the embedded engine') }),
  ]);
});

test('a deployment does not remove a network that the operator could not remove directly', async () => {
  const lan = { Name: 'shop_lan', Labels, Driver: 'overlay', IPAM: { Config: [{ Subnet: '10.77.0.0/24' }] } };
  await deployAsRoot({ ...web(), Networks: [lan] });
  const plan = (body: object) => api.send(operator, 'POST', `${SHOP}/deploy?dry-run=true`, body);
  expect((await plan({ ...web({ User: 'nobody' }), Networks: [lan] })).status).toBe(200);
  expect((await plan(web())).body.message).toMatch(/network shop_lan.*network-options/);
  // Without services, the stack has no revision to return to, but its history still has the network.
  await api.root('DELETE', '/services/shop_web');
  expect((await plan(web())).body.message).toMatch(/network shop_lan.*network-options/);
});

test("an operator's rotation does not replace the file of a service that gains privileges later", async () => {
  const Configs = [{ ConfigName: 'shop_init', File: { Name: '/init.sh' } }];
  const project = (content: string, container = {}) => ({
    ...web({ Configs, ...container }),
    Configs: [{ Name: 'shop_init', Labels, Data: btoa(content) }],
  });
  const plan = (body: object) => api.root('POST', `${SHOP}/deploy?dry-run=true`, body);
  const rotate = '/ruche/v1/configs/shop_init/rotate';
  await deployAsRoot(project('original'));
  expect((await api.send(operator, 'POST', rotate, { Data: btoa('by olga') })).status).toBe(200);
  await finishOperations();
  await expect(plan(project('original', hostRoot))).rejects.toThrow(/olga supplied the config shop_init.v2.*bind:\//);

  const kept = [expect.stringContaining('keeps the content of its rotation')];
  expect((await plan(project('original'))).Warnings).toEqual(kept);
  const optedOut = expect.stringContaining('no longer run in user namespaces, because of the bind mount of /');
  expect((await plan(project('by olga', hostRoot))).Warnings).toEqual([optedOut]);
  await api.root('POST', rotate, { Data: btoa('by root') });
  await finishOperations();
  expect((await plan(project('original', hostRoot))).Warnings).toEqual([...kept, optedOut]);
});

test("an operator's variable does not block an administrator's new build, but cannot name an image", async () => {
  const Image = 'shop-web:build-66818ef2f2e3';
  const Checkout = { Builds: { shop_web: { Image } } };
  const plan = (fields: object) =>
    api.root('POST', `${SHOP}/deploy?dry-run=true`, {
      ...web({ Image }),
      Variables: { Generation: 1, Names: ['MODE'] },
      ...fields,
    });
  await api.send(operator, 'POST', `${SHOP}/variables`, { Variables: [{ Name: 'MODE', Value: 'live' }] });
  await expect(plan({})).rejects.toThrow(/olga supplied the variable MODE.*none of your stacks has the image/);
  expect(await plan({ Checkout })).toMatchObject({ Stack: 'shop' });

  await api.send(operator, 'POST', `${SHOP}/deploy`, { ...web(), Checkout });
  await finish();
  await expect(plan({ Checkout })).rejects.toThrow('none of your stacks has the image');
});

test('a file with retired content never brings back a rotation that a deployment has replaced', async () => {
  const project = (content: string) => ({
    ...web({ Configs: [{ ConfigName: 'shop_init', File: { Name: '/init.sh' } }] }),
    Configs: [{ Name: 'shop_init', Labels, Data: btoa(content) }],
  });
  const plan = (content: string) => api.root('POST', `${SHOP}/deploy?dry-run=true`, project(content));
  const rotate = async (content: string) => {
    await api.root('POST', '/ruche/v1/configs/shop_init/rotate', { Data: btoa(content) });
    await finishOperations();
  };
  await deployAsRoot(project('first'));
  await rotate('hotfix');
  await deployAsRoot(project('second'));
  await expect(plan('first')).rejects.toThrow('ruche config rotate shop_init FILE');

  await rotate('first');
  expect((await plan('first')).Warnings).toEqual([]);
});

test('the routes of a host name and of a deployment are limited, because each is compared with the others', async () => {
  /** Returns services that have 20 routes each. */
  const routed = (count: number, hostsOf: (service: number) => string) => ({
    Services: Array.from({ length: count }, (_, service) => {
      const spec = stackService(`shop_${service}`);
      const labels = Array.from({ length: 20 }, (_, route) => [
        [`ruche.http.r${route}.host`, hostsOf(service)],
        [`ruche.http.r${route}.path`, `/${service}/${route}`],
        [`ruche.http.r${route}.port`, '80'],
      ]);
      return { Spec: { ...spec, Labels: { ...Labels, ...Object.fromEntries(labels.flat()) } } };
    }),
  });
  const plan = (body: object) => api.root('POST', `${SHOP}/deploy?dry-run=true&check-only=true`, body);
  await plan(routed(5, () => 'shop.test'));
  await expect(plan(routed(6, () => 'shop.test'))).rejects.toThrow('shop.test would have more than 100 routes');
  const twentyHosts = (service: number) => Array.from({ length: 20 }, (_, at) => `${at}.s${service}.test`).join();
  await expect(plan(routed(6, twentyHosts))).rejects.toThrow('at most 2000 pairs');
});

test('refuses a revision that no node can start, even without a dry run', async () => {
  const index = storeIndex();
  const oversized = web({}, { Resources: { Limits: { NanoCPUs: 4_096e9 } } });
  const { status, raw } = await api.send(operator, 'POST', `${SHOP}/deploy`, oversized);
  expect([status, raw, storeIndex()]).toEqual([400, expect.stringContaining('no node can start shop_web'), index]);
  await deployAsRoot(web({}, { Resources: { Limits: { NanoCPUs: 1e8 } } }));
});

test('only a user who may mount the API socket can choose the name under which it finds a container', async () => {
  const named = (name: string, User = 'root') => web({ Labels: { 'ruche-container-name': name }, User });
  const plan = (client: RequestOptions, body: object) => api.send(client, 'POST', `${SHOP}/deploy?dry-run=true`, body);
  const trusted = await api.user('tom', { Role: 'operator', Stack: 'shop', Allow: ['bind:/var/run/docker.sock'] });
  const refusal = expect.stringContaining('label:ruche-container-name');
  const created = stackService('shop_db', { Labels: { 'ruche-container-name': 'db' } });
  expect((await api.send(operator, 'POST', '/services/create', created)).raw).toEqual(refusal);
  expect((await plan(operator, named('db'))).raw).toEqual(refusal);
  expect((await plan(trusted, named('db'))).status).toBe(200);

  await deployAsRoot(named('db'));
  expect((await plan(operator, named('db', 'nobody'))).status).toBe(200);
  expect((await plan(operator, named('blog-db', 'nobody'))).raw).toEqual(refusal);
});

test("a stack's list of operations keeps the last one after it has ended", async () => {
  const list = (stack: string) => api.root('GET', `/ruche/v1/operations?stack=${stack}`);
  const project = (container = {}) => ({
    ...web({ Configs: [{ ConfigName: 'shop_init', File: { Name: '/init.sh' } }], ...container }),
    Configs: [{ Name: 'shop_init', Labels, Data: btoa('first') }],
  });
  await deployAsRoot(project());
  api.clock.advance(1_000);
  await api.root('POST', '/ruche/v1/configs/shop_init/rotate', { Data: btoa('second') });
  await finishOperations();
  expect([await list('shop'), await list('blog')]).toMatchObject([[{ Kind: 'rotation' }], []]);
  await deployAsRoot(project({ User: 'nobody' }));
  expect(await list('shop')).toEqual([]);
});

test("only an administrator's deployment enables the ingress, and a dry run does not", async () => {
  const path = `${SHOP}/deploy?enable-ingress=true`;
  expect((await api.send(operator, 'POST', path, web())).status).toBe(403);
  await api.root('POST', `${path}&dry-run=true`, web());
  expect((await api.root('GET', '/ruche/v1/ingress')).Enabled).toBe(false);
  await api.root('POST', path, web());
  expect(await api.root('GET', '/ruche/v1/ingress')).toMatchObject({ Enabled: true, Network: {} });
});

test('a rotation survives "docker stack rm", out of sight and only for its own stack', async () => {
  const Secrets = [{ SecretName: 'shop_key', File: { Name: 'key' } }];
  const project = { ...web({ Secrets }), Secrets: [{ Name: 'shop_key', Labels, Data: btoa('first') }] };
  const listed = async () =>
    (await api.root('GET', '/secrets')).map(({ Spec }: { Spec: { Name: string } }) => Spec.Name);
  const stored = () => api.swarm.manager()?.view().byName('secret', 'shop_key.v2');
  async function removeWithDocker(...secrets: string[]) {
    await api.root('DELETE', '/services/shop_web');
    for (const name of secrets) expect((await api.send(operator, 'DELETE', `/secrets/${name}`)).status).toBe(204);
  }
  await deployAsRoot(project);
  await api.root('POST', '/ruche/v1/secrets/shop_key/rotate', { Data: btoa('rotated') });
  await finishOperations();
  await expect(api.root('DELETE', '/secrets/shop_key.v2')).rejects.toThrow('in use');
  await removeWithDocker('shop_key', 'shop_key.v2');

  expect(await listed()).not.toContain('shop_key.v2');
  for (const method of ['GET', 'DELETE'])
    expect((await api.send(operator, method, '/secrets/shop_key.v2')).status).toBe(404);
  await expect(api.root('POST', '/secrets/create', { Name: 'shop_key.v2', Data: 'eA==' })).rejects.toThrow('removed');
  const blog = { Services: [{ Spec: stackService('blog_web', { Secrets }) }] };
  await expect(api.root('POST', '/ruche/v1/stacks/blog/deploy', blog)).rejects.toThrow('shop_key does not exist');

  await deployAsRoot(project);
  const { Spec } = await api.root('GET', '/services/shop_web');
  expect(Spec.TaskTemplate.ContainerSpec.Secrets).toMatchObject([{ SecretName: 'shop_key.v2' }]);
  expect([await listed(), stored()?.[0]?.Internal.Data]).toEqual([
    expect.arrayContaining(['shop_key.v2']),
    btoa('rotated'),
  ]);

  await removeWithDocker('shop_key.v2');
  await api.root('POST', `${SHOP}/rollback`, {});
  expect([(await finish()).State, await listed()]).toEqual(['succeeded', expect.arrayContaining(['shop_key.v2'])]);

  await removeWithDocker('shop_key.v2');
  await api.root('DELETE', SHOP);
  await vi.waitUntil(() => {
    api.clock.advance(1_000);
    return stored()?.length === 0;
  });
});
