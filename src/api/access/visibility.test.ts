// @slow

import type { RequestOptions } from 'node:https';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../test/support/access.ts';
import { waitFor } from '../../../test/support/command.ts';
import { SERVICE_ID_LABEL, VOLUME_CLAIM_LABEL } from '../../model/index.ts';

let api: AccessApi;
let operator: RequestOptions;
beforeEach(async () => {
  api = await startAccessApi();
  operator = await api.user('olivia', { Role: 'operator', Stack: 'shop', Allow: ['network:proxy', 'network-options'] });
});
afterEach(() => api.stop());

type Request = readonly [method: string, path: string, body?: unknown];

const kinds = ['services', 'secrets', 'configs', 'networks'] as const;
const idOf = (object: { ID?: string; Id?: string }) => object.ID ?? object.Id ?? '';
const filters = (value: object) => `filters=${encodeURIComponent(JSON.stringify(value))}`;
const updatePath = async (path: string) => `${path}/update?version=${(await api.root('GET', path)).Version.Index}`;
const ofStack = (kind: string, stack: string) =>
  api.root('GET', `/${kind}?${filters({ label: [`com.docker.stack.namespace=${stack}`] })}`);

/** Creates the stack `bank`. It has so many objects that most IDs share their first character with another one. */
async function createBank(): Promise<void> {
  const Labels = inStack('bank');
  await api.deploy(stackService('bank_web'));
  await api.root(
    'POST',
    '/services/create',
    stackService('bank_stuck', {}, { Placement: { Constraints: ['node.id==x'] } }),
  );
  for (let n = 0; n < 30; n++) {
    const Name = `bank_${n}`;
    await api.root('POST', '/services/create', { ...stackService(Name), Mode: { Replicated: { Replicas: 0 } } });
    await api.root('POST', '/networks/create', { Name, Labels, Driver: 'overlay' });
    for (const kind of ['secrets', 'configs'])
      await api.root('POST', `/${kind}/create`, { Name, Labels, Data: 'eA==' });
  }
}

async function removeBank(): Promise<void> {
  for (const kind of kinds)
    for (const object of await ofStack(kind, 'bank')) await api.root('DELETE', `/${kind}/${idOf(object)}`);
  await waitFor('the tasks are removed', async () => {
    api.clock.advance(1_000);
    return (await ofStack('tasks', 'bank')).length === 0;
  });
}

/** Returns requests for every route: with each way to name an object of `bank`, and reads of the user's own objects. */
async function probes(): Promise<Request[]> {
  const tasks = await ofStack('tasks', 'bank');
  const task = tasks.find(({ Slot, NodeID }: { Slot: number; NodeID?: string }) => Slot === 1 && NodeID);
  const foreign = [
    'bank_0',
    'BANK_0',
    'bank_web',
    'bank_web.1',
    'bank_web.9',
    `bank_web.1.${task.ID}`,
    task.ID.slice(0, 12),
  ];
  const own = ['shop_web', 'shop_web.1', 'shop_data', 'shop_net', 'vm'];
  const prefixes = new Map<string, string[]>();
  for (const kind of [...kinds, 'tasks']) {
    const ids: string[] = (await api.root('GET', `/${kind}`)).map(idOf);
    prefixes.set(kind, [...new Set(ids.map((id) => id.charAt(0)))]);
  }
  const requests: Request[] = [];
  for (const { method, path, resource, verb } of api.state.routes) {
    // Other tests cover the streams. The remaining routes do not depend on stacks, or they would end the login.
    if (['event', 'session', 'credential'].includes(resource) || verb === 'unknown') continue;
    if (!path.includes('{')) {
      if (method === 'GET') requests.push([method, path]);
      continue;
    }
    const [sample] = prefixes.has(`${resource}s`) ? await ofStack(`${resource}s`, 'bank') : [task];
    const reads = method === 'GET' ? [...own, ...(prefixes.get(`${resource}s`) ?? [])] : [];
    for (const reference of [...foreign, idOf(sample), idOf(sample).slice(0, 6), ...reads])
      requests.push([method, path.replace(/\{.*?\}/, reference), method === 'POST' ? {} : undefined]);
  }
  const [network] = await ofStack('networks', 'bank');
  for (const Target of ['bank_0', network.Id, network.Id.slice(0, 6), ...(prefixes.get('networks') ?? [])]) {
    // The missing secret makes the request fail after the network has been checked.
    const Secrets = [{ SecretID: 'none', SecretName: 'none', File: { Name: 'x' } }];
    requests.push(['POST', '/services/create', stackService('shop_new', { Secrets }, { Networks: [{ Target }] })]);
  }
  for (const service of ['bank_web', ...(prefixes.get('services') ?? [])])
    requests.push(['GET', `/tasks?${filters({ service: [service] })}`]);
  return requests;
}

test("every response is the same with and without another stack's objects", { timeout: 120_000 }, async () => {
  await createBank();
  const requests = await probes();
  const responses = async () => {
    const lines: string[] = [];
    for (const request of requests) {
      const { status, raw } = await api.send(operator, ...request);
      lines.push(`${request[0]} ${request[1]}: ${status} ${raw}`);
    }
    return lines;
  };
  const withBank = await responses();
  expect(withBank.filter((line) => line.includes(': 200 ')).length).toBeGreaterThan(40);
  await removeBank();
  expect(withBank).toEqual(await responses());
});

test('conflicts and shared networks do not name the objects of another stack', async () => {
  const File = { Name: 'x', UID: '0', GID: '0', Mode: 0o400 };
  const Secrets = [{ SecretID: (await api.root('GET', '/secrets/shop_data')).ID, SecretName: 'shop_data', File }];
  const EndpointSpec = { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] };
  const subnet = { Driver: 'overlay', IPAM: { Config: [{ Subnet: '198.51.100.0/24' }] } };
  await api.root('POST', '/networks/create', { Name: 'proxy', Driver: 'overlay' });
  await api.root('POST', '/networks/create', { Name: 'bank_net', Labels: inStack('bank'), ...subnet });
  const Networks = [{ Target: 'proxy' }, { Target: 'shop_net' }];
  await api.deploy({ ...stackService('bank_web', { Secrets }, { Networks }), ...{ EndpointSpec } });
  const bank = new RegExp(`bank|${(await api.root('GET', '/services/bank_web')).ID}`);
  const admin = await api.user('admin', { Role: 'admin' });
  const requests: Request[] = [
    ['POST', '/services/create', { ...stackService('shop_new'), EndpointSpec }],
    ['POST', '/networks/create', { Name: 'shop_new', Labels: inStack('shop'), ...subnet }],
    ['DELETE', '/secrets/shop_data'],
    ['DELETE', '/networks/shop_net'],
    ['GET', '/networks/proxy?verbose=true'],
  ];
  for (const request of requests) {
    const full = await api.send(admin, ...request);
    expect(full.raw).toMatch(bank);
    expect(await api.send(operator, ...request)).toMatchObject({
      status: full.status,
      raw: expect.not.stringMatching(bank),
    });
  }
});

test("an error does not name another stack's service that uses a secret in a route", async () => {
  await api.root('POST', '/secrets/create', { Name: 'shop_users', Labels: inStack('shop'), Data: btoa('a:b') });
  const route = { 'ruche.http.host': 'a.test', 'ruche.http.port': '80', 'ruche.http.basic-auth': 'secret:shop_users' };
  const service = stackService('bank_web');
  await api.root('POST', '/services/create', { ...service, Labels: { ...service.Labels, ...route } });
  const { raw } = await api.send(operator, 'DELETE', '/secrets/shop_users');
  expect(raw).toContain('is in use outside your stacks');
  expect(raw).not.toContain('bank');
});

test('an operator is told which privilege another network needs, and other names stay unknown', async () => {
  await api.root('POST', '/networks/create', { Name: 'shared', Driver: 'overlay' });
  expect(await api.send(operator, 'GET', '/networks/shared')).toMatchObject({
    status: 403,
    raw: expect.stringContaining('the privilege network:shared'),
  });
  // `docker inspect` goes on to the next kind only after the status 404.
  for (const name of ['shop_absent', (await api.root('GET', '/services/shop_web')).ID.slice(0, 12)])
    expect((await api.send(operator, 'GET', `/networks/${name}`)).status).toBe(404);
});

test('the limit of a container list counts only visible containers', async () => {
  const entry = async (Id: string, name: string) => ({
    Id,
    Labels: { [SERVICE_ID_LABEL]: (await api.root('GET', `/services/${name}`)).ID },
  });
  api.state.engineResponse = [await entry('a', 'blog_web'), await entry('b', 'shop_web'), await entry('c', 'shop_web')];
  expect((await api.send(operator, 'GET', '/containers/json?limit=1')).body).toMatchObject([{ Id: 'b' }]);
  expect(api.state.last?.target.query).toBe('all=1');
  expect((await api.send(operator, 'GET', `/containers/json?${filters({ since: ['solo'] })}`)).status).toBe(403);
});

test('viewers and the read-only socket get no driver options', async () => {
  const Options = { password: 'confidential' };
  const Labels = inStack('shop');
  await api.root('POST', '/networks/create', { Name: 'shop_x', Driver: 'overlay', Labels, Options });
  const Mounts = [
    { Type: 'volume', Source: 'shop_x', Target: '/x', VolumeOptions: { DriverConfig: { Name: 'x', Options } } },
  ];
  const task = { Networks: [{ Target: 'shop_x', DriverOpts: Options }], LogDriver: { Name: 'splunk', Options } };
  await api.root('POST', '/services/create', stackService('shop_x', { Mounts }, task));
  api.state.engineResponse = { Labels, Options, Status: Options };

  const viewer = await api.user('victor', { Role: 'viewer' });
  const socket = await api.socketFor('viewer');
  for (const path of ['/networks', '/networks/shop_x', '/services/shop_x', '/tasks', '/volumes/x']) {
    expect(JSON.stringify(await api.root('GET', path)), path).toContain('"password":"confidential"');
    expect(await api.send(viewer, 'GET', path), path).toMatchObject({
      status: 200,
      raw: expect.not.stringContaining('confidential'),
    });
    expect(JSON.stringify((await socket('GET', path)).body), path).not.toContain('confidential');
  }
});

test("an operator's new volumes are marked as claims, and no update removes or adds the mark", async () => {
  const spec = (...names: string[]) =>
    stackService('shop_web', {
      Mounts: names.map((Source) => ({
        Type: 'volume',
        Source,
        Target: `/${Source}`,
        VolumeOptions: { Labels: inStack('shop') },
      })),
    });
  const marks = async () => {
    const { Mounts } = (await api.root('GET', '/services/shop_web')).Spec.TaskTemplate.ContainerSpec;
    return Mounts.map((mount: object) => JSON.stringify(mount).includes(VOLUME_CLAIM_LABEL));
  };
  await api.root('POST', await updatePath('/services/shop_web'), spec('shop_old'));
  for (let round = 0; round < 2; round++) {
    await api.send(operator, 'POST', await updatePath('/services/shop_web'), spec('shop_old', 'shop_new'));
    expect(await marks()).toEqual([false, true]);
  }
  await api.root('POST', await updatePath('/services/shop_web'), spec('shop_old', 'shop_new'));
  expect(await marks()).toEqual([false, true]);
  await api.send(operator, 'POST', '/services/create', { ...spec('shop_old'), Name: 'shop_other' });
  expect(JSON.stringify(await api.root('GET', '/services/shop_other'))).toContain(VOLUME_CLAIM_LABEL);
});
