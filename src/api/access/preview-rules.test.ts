// @slow

import type { RequestOptions } from 'node:https';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../test/support/access.ts';
import { isInProgress } from '../../model/index.ts';

const STACKS = '/ruche/v1/stacks';
const PREVIEW = 'shop--preview-a';
const Labels = inStack(PREVIEW);
const IMAGE_OF_PRODUCTION = `sha256:${'ab'.repeat(32)}`;

type Spec = { readonly Name: string; readonly Labels: object };

let api: AccessApi;
let admin: RequestOptions;
let secretId: string;

const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } });
const service = (container = {}, task = {}, stack = PREVIEW) => ({
  ...stackService(`${stack}_web`, container, task),
  // The tasks of this cluster listen on no port, so those of a route would never be ready.
  ...replicas(0),
});
function withRoute(host: string, stack = PREVIEW) {
  const route = { 'ruche.http.host': host, 'ruche.http.port': '80', 'ruche.http.tls': 'off' };
  return { ...service({}, {}, stack), Labels: { ...inStack(stack), ...route } };
}
function withSecret() {
  const File = { Name: 'cache', UID: '0', GID: '0', Mode: 0o444 };
  return service({ Secrets: [{ SecretID: secretId, SecretName: 'live_password', File }] });
}

const configure = (settings: object, stack = 'shop') =>
  api.send(admin, 'POST', `${STACKS}/${stack}/previews`, { Enabled: true, ...settings });

async function deploy(stack: string, Spec: Spec): Promise<void> {
  await api.root('POST', `${STACKS}/${stack}/deploy`, { Services: [{ Spec }] });
  expect(await finish(stack)).toBe('succeeded');
}

/** Returns the state in which the deployment of a stack ends. */
async function finish(stack: string): Promise<string> {
  for (let step = 0; step < 200; step++) {
    const { Revision } = await api.root('GET', `${STACKS}/${stack}/deployment`);
    if (!isInProgress(Revision.State)) return Revision.State;
    api.clock.advance(1_000);
    await nextTurn();
  }
  return expect.unreachable('the deployment did not finish');
}

/** Returns the error of a response, or `accepted`. */
const outcomeOf = ({ status = 500, body }: Awaited<ReturnType<AccessApi['send']>>): string =>
  status < 300 ? 'accepted' : body.message;

const plan = async (request: object, client = admin) =>
  outcomeOf(await api.send(client, 'POST', `${STACKS}/${PREVIEW}/deploy?dry-run=true&check-only=true`, request));

async function update(change: (stored: Spec) => object, query = '', client = admin): Promise<string> {
  const { Spec, Version } = await api.root('GET', `/services/${PREVIEW}_web`);
  const path = `/services/${PREVIEW}_web/update?version=${Version.Index}${query}`;
  return outcomeOf(await api.send(client, 'POST', path, change(Spec)));
}

async function create(spec: Spec): Promise<string> {
  const response = await api.send(admin, 'POST', '/services/create', { ...spec, Name: `${PREVIEW}_second` });
  if (response.status === 201) await api.root('DELETE', `/services/${response.body.ID}`);
  return outcomeOf(response);
}

/** Submits a spec as an administrator: in a deployment, as a new service, and as an update. */
async function expectInBothApis(spec: Spec, outcome: string): Promise<void> {
  expect(await plan({ Services: [{ Spec: spec }] }), 'deployment').toContain(outcome);
  expect(await create(spec), 'creation').toContain(outcome);
  if ('Mode' in spec && 'Replicated' in Object(spec.Mode))
    expect(await update(() => spec), 'update').toContain(outcome);
}

beforeAll(async () => {
  api = await startAccessApi();
  admin = await api.user('ada', { Role: 'admin' });
  const secret = { Name: 'live_password', Labels: inStack('live'), Data: btoa('ada:secret') };
  secretId = (await api.root('POST', '/secrets/create', secret)).ID;
  await api.root('POST', '/services/create', service({ Image: IMAGE_OF_PRODUCTION }, {}, 'live'));
  await deploy('shop', withRoute('staging.test,*.staging.test', 'shop'));
});
beforeEach(async () => {
  await configure({ Allow: [], Domain: '', MaxReplicas: 0, MemoryBytes: 0, MaxNetworks: 0, DiskBytes: 0 });
  await deploy(PREVIEW, service());
});
afterAll(() => api.stop());

describe('privileges', () => {
  const withPasswords = () => {
    const spec = withRoute('a.staging.test');
    return { ...spec, Labels: { ...spec.Labels, 'ruche.http.basic-auth': 'secret:live_password' } };
  };

  test.each<[string, () => Spec]>([
    ['secret:live_password', withSecret],
    ['secret:live_password', withPasswords],
    ['capability:NET_ADMIN', () => service({ CapabilityAdd: ['CAP_NET_ADMIN'] })],
    ['privileged', () => service({ Labels: { 'ruche.container.privileged': 'true' } })],
    ['host-namespace:user', () => service({ Labels: { 'ruche.container.userns': 'host' } })],
    ['security-options', () => service({ OomScoreAdj: -500 })],
    ['log-driver:syslog', () => service({}, { LogDriver: { Name: 'syslog' } })],
    ['label:ruche.api.role', () => ({ ...service(), Labels: { ...Labels, 'ruche.api.role': 'viewer' } })],
    ['label:ruche-container-name', () => service({ Args: ['db'], Labels: { 'ruche-container-name': 'db' } })],
    ['host:a.bank.test', () => withRoute('a.bank.test')],
  ])("an administrator's preview gets %s only if it is stored", async (privilege, specOf) => {
    await expectInBothApis(specOf(), `ruche stack previews enable shop --allow ${privilege}`);
    await configure({ Allow: [privilege] });
    await expectInBothApis(specOf(), 'accepted');
  });

  test('a preview gets a stored privilege only if its caller has it too', async () => {
    await configure({ Allow: ['secret:live_password'] });
    const grant = { Role: 'operator', Stack: 'shop', PreviewsOnly: true } as const;
    const without = await api.user('without', grant);
    expect(await update(withSecret, '', without)).toContain('secret:live_password');
    const trusted = await api.user('trusted', { ...grant, Allow: ['secret:live_password'] });
    expect(await update(withSecret, '', trusted)).toBe('accepted');
    await configure({ Allow: [] });
    expect(await update(withSecret, '', trusted)).toContain('previews of shop do not have secret:live_password');
  });

  test('neither a rollback nor a one-off task uses a privilege that was withdrawn', async () => {
    await configure({ Allow: ['secret:live_password'] });
    await deploy(PREVIEW, withSecret());
    await configure({ Allow: [] });
    const run = await api.send(admin, 'POST', `/ruche/v1/services/${PREVIEW}_web/run`, { Command: ['true'] });
    expect(outcomeOf(run)).toContain('do not have secret:live_password');
    await deploy(PREVIEW, service());
    expect(await update((spec) => spec, '&rollback=previous')).toContain('do not have secret:live_password');
    const rollback = await api.send(admin, 'POST', `${STACKS}/${PREVIEW}/rollback`, {});
    expect(outcomeOf(rollback)).toContain('do not have secret:live_password');
  });

  test("a preview can mount the node's time zone without a privilege", async () => {
    const Mounts = [{ Type: 'bind', Source: '/etc/localtime', Target: '/etc/localtime', ReadOnly: true }];
    await expectInBothApis(service({ Mounts }), 'accepted');
  });

  test('a preview cannot run an image that only another stack has', async () => {
    await expectInBothApis(service({ Image: IMAGE_OF_PRODUCTION }), 'belongs to another stack');
  });

  test('a preview can create its own networks and secrets in the Docker API', async () => {
    const own = { Name: `${PREVIEW}_own`, Labels };
    const network = await api.send(admin, 'POST', '/networks/create', { ...own, Driver: 'overlay', Attachable: true });
    const secret = await api.send(admin, 'POST', '/secrets/create', { ...own, Data: btoa('x') });
    expect([network, secret].map(outcomeOf)).toEqual(['accepted', 'accepted']);
  });

  test.each([
    ['--allow network-options', { Name: `${PREVIEW}_net`, IPAM: { Config: [{ Subnet: '10.77.0.0/24' }] } }],
    ['unlike proxy', { Name: 'proxy' }],
  ])('refuses a network in both APIs with the error: %s', async (message, fields) => {
    const network = { Labels, Driver: 'overlay', ...fields };
    expect(outcomeOf(await api.send(admin, 'POST', '/networks/create', network))).toContain(message);
    expect(await plan({ Services: [{ Spec: service() }], Networks: [network] })).toContain(message);
  });

  test.each(['secret', 'bind:/srv', 'network:proxy', 'port:80', 'volume:shop_data', 'nodes', 'devices'])(
    'does not store the privilege %s',
    async (privilege) => expect(outcomeOf(await configure({ Allow: [privilege] }))).toContain('previews cannot have'),
  );
});

describe('a lower class', () => {
  const withLabel = (label: string, value: string) => ({ ...service(), Labels: { ...Labels, [label]: value } });

  test.each<[string, () => Spec]>([
    [
      'the field TaskTemplate.Resources.Reservations',
      () => service({}, { Resources: { Reservations: { NanoCPUs: 1e8 } } }),
    ],
    ['the label ruche.container.gpus', () => service({ Labels: { 'ruche.container.gpus': 'all' } })],
    ['the label ruche.max-unavailable', () => withLabel('ruche.max-unavailable', '1')],
    ['the label ofelia.enabled', () => withLabel('ofelia.enabled', 'true')],
    ['must be at most 10', () => service({ StopGracePeriod: 11e9 })],
    ['the pids limit', () => service({}, { Resources: { Limits: { Pids: 100_000 } } })],
  ])("refuses an administrator's preview with the error: %s", (message, specOf) => expectInBothApis(specOf(), message));
});

describe('the budget of all previews', () => {
  const GIB = 1024 ** 3;
  const OTHER = 'shop--preview-b';
  const using = (MemoryBytes: number, stack = PREVIEW) => ({
    ...service({}, { Resources: { Limits: { MemoryBytes } } }, stack),
    ...replicas(1),
  });

  test('the memory limits of all previews count together, and only an increase is refused', async () => {
    await deploy(OTHER, using(7 * GIB, OTHER));
    await expectInBothApis(using(2 * GIB), 'ruche stack previews enable shop --memory 9g');
    await expectInBothApis(using(GIB), 'accepted');
    await configure({ MemoryBytes: GIB });
    expect(await update(() => using(GIB / 2))).toBe('accepted');
    expect(await create({ ...service(), ...replicas(1) })).toContain('could use 8 GiB of memory together');
    expect(await create(using(8 * 1024 ** 2))).toContain('could use 7.56 GiB of memory together');
    await deploy(OTHER, service({}, {}, OTHER));
  });

  test('one-off tasks count', async () => {
    await deploy(PREVIEW, using(3 * GIB));
    const run = () => api.send(admin, 'POST', `/ruche/v1/services/${PREVIEW}_web/run`, { Command: ['true'] });
    const first = await run();
    expect(outcomeOf(first)).toBe('accepted');
    expect(outcomeOf(await run())).toContain('could use 9 GiB of memory together');
    await api.root('DELETE', `/services/${first.body.ID}`);
  });

  test('a service counts while its deployment waits for a dependency', async () => {
    const gate = { ...using(GIB, OTHER), Name: `${OTHER}_gate` };
    const DependsOn = [{ Service: gate.Name, Condition: 'started' }];
    const Services = [{ Spec: gate }, { Spec: using(6 * GIB, OTHER), DependsOn }];
    await api.root('POST', `${STACKS}/${OTHER}/deploy`, { Services });
    expect(await plan({ Services: [{ Spec: using(2 * GIB) }] })).toContain('could use 9 GiB of memory together');
    await finish(OTHER);
    await deploy(OTHER, service({}, {}, OTHER));
  });

  test('only one of two concurrent deployments gets the rest of the budget', async () => {
    const submit = (stack: string) =>
      api.send(admin, 'POST', `${STACKS}/${stack}/deploy`, { Services: [{ Spec: using(5 * GIB, stack) }] });
    const outcomes = (await Promise.all([PREVIEW, OTHER].map(submit))).map(outcomeOf);
    expect(outcomes.sort()).toEqual(['accepted', expect.stringContaining('could use 10 GiB')]);
    for (const stack of [PREVIEW, OTHER]) await finish(stack);
    await deploy(OTHER, service({}, {}, OTHER));
  });

  test('the networks of all previews count together, in both APIs', async () => {
    const network = (stack: string) => ({ Name: `${stack}_extra`, Labels: inStack(stack), Driver: 'overlay' });
    const existing: Spec[] = await api.root('GET', '/networks');
    await configure({ MaxNetworks: existing.filter(({ Name }) => Name.startsWith(PREVIEW)).length + 1 });
    expect(outcomeOf(await api.send(admin, 'POST', '/networks/create', network(OTHER)))).toBe('accepted');
    expect(outcomeOf(await api.send(admin, 'POST', '/networks/create', network(PREVIEW)))).toContain('--max-networks');
    expect(await plan({ Services: [{ Spec: service() }], Networks: [network(PREVIEW)] })).toContain('--max-networks');
  });
});

describe('replicas', () => {
  const member = (count: number) => ({ ...service({ Hostname: 'db{{.Task.Slot}}' }), ...replicas(count) });

  test('a service has one replica, or five if they depend on each other', async () => {
    await expectInBothApis({ ...service(), ...replicas(2) }, 'ruche stack previews enable shop --max-replicas 2');
    await expectInBothApis(member(6), 'can have 5 replicas');
    await expectInBothApis(member(5), 'accepted');
  });

  test.each([
    [{ Global: {} }, 'is global'],
    [{ GlobalJob: {} }, 'is global'],
    [{ ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 50 } }, 'and not 50'],
  ])('the mode %j does not avoid the limit', async (Mode, message) => {
    const spec = { ...service(), Mode };
    await expectInBothApis(spec, message);
  });

  test('the stored limit applies to every service', async () => {
    await configure({ MaxReplicas: 2 });
    await expectInBothApis({ ...service(), ...replicas(2) }, 'accepted');
    await expectInBothApis(member(3), 'can have 2 replicas');
  });
});

describe('host names', () => {
  test("a preview can use names below its own stack's wildcard", async () => {
    await expectInBothApis(withRoute('a.staging.test,*.a.staging.test,a.api.staging.test'), 'accepted');
    await expectInBothApis(withRoute('customer.staging.test'), 'start with "a."');
  });

  test('with a domain, a preview has only its own part of that domain', async () => {
    await configure({ Domain: 'previews.test' });
    expect((await api.root('GET', `${STACKS}/${PREVIEW}/checkout`)).PreviewDomain).toBe('previews.test');
    for (const host of [
      'a.staging.test',
      'b.previews.test',
      'a.b.previews.test',
      '*.previews.test',
      'ba.previews.test',
    ])
      await expectInBothApis(withRoute(host), 'end with "a.previews.test"');
    await expectInBothApis(withRoute('a.previews.test,api.a.previews.test,*.a.previews.test'), 'accepted');
  });

  test('a domain must be valid, and belong to the previews of one stack', async () => {
    for (const Domain of ['*.previews.test', 'Previews.test', 'a.test,b.test', 'https://previews.test'])
      expect(outcomeOf(await configure({ Domain }))).toContain('is not a domain');
    await configure({ Domain: 'previews.test' });
    await deploy('blog', service({}, {}, 'blog'));
    expect(outcomeOf(await configure({ Domain: 'previews.test' }, 'blog'))).toContain('previews of shop already use');
  });
});

test('the networks, volumes, secrets and configs of a preview have no labels of their own', async () => {
  const labeled = { Name: `${PREVIEW}_labeled`, Labels: { ...Labels, 'backup.enable': 'true' } };
  const requests = {
    '/networks/create': { ...labeled, Driver: 'overlay' },
    '/secrets/create': { ...labeled, Data: btoa('x') },
    '/configs/create': { ...labeled, Data: btoa('x') },
  };
  for (const [path, body] of Object.entries(requests))
    expect(outcomeOf(await api.send(admin, 'POST', path, body)), path).toContain('the label backup.enable');
  const mount = { Type: 'volume', Source: labeled.Name, Target: '/data', VolumeOptions: { Labels: labeled.Labels } };
  await expectInBothApis(service({ Mounts: [mount] }), 'the volume label backup.enable');

  const { ID } = await api.root('POST', '/configs/create', { ...labeled, Labels, Data: btoa('x') });
  const { Spec, Version } = await api.root('GET', `/configs/${ID}`);
  const relabeled = await api.send(admin, 'POST', `/configs/${ID}/update?version=${Version.Index}`, {
    ...Spec,
    ...labeled,
  });
  expect(outcomeOf(relabeled)).toContain('the label backup.enable');
});

test('nobody can start a process in a disabled preview', async () => {
  await deploy(PREVIEW, { ...service(), ...replicas(1) });
  const [task] = await api.root('GET', `/tasks?filters={"service":["${PREVIEW}_web"],"desired-state":["running"]}`);
  const cron = { 'ruche.cron.schedule': '@daily', 'ruche.cron.suspend': 'true' };
  const job = { ...service(), Name: `${PREVIEW}_job`, Labels: { ...Labels, ...cron }, Mode: { ReplicatedJob: {} } };
  await api.root('POST', '/services/create', job);
  const attempts = async () => [
    outcomeOf(await api.send(admin, 'POST', `/containers/${PREVIEW}_web.1.${task.ID}/exec`, { Cmd: ['true'] })),
    outcomeOf(await api.send(admin, 'PUT', `/containers/${PREVIEW}_web.1.${task.ID}/archive?path=/`)),
    outcomeOf(await api.send(admin, 'POST', `/ruche/v1/services/${job.Name}/runs`)),
  ];
  expect(await attempts()).toEqual(['accepted', 'accepted', 'accepted']);
  await configure({ Enabled: false });
  for (const outcome of await attempts()) expect(outcome).toContain('previews of shop are not enabled');
  await api.root('DELETE', `/services/${job.Name}`);
});

test('a disabled preview can only be scaled down and removed', async () => {
  expect(await update((spec) => ({ ...spec, ...replicas(1) }))).toBe('accepted');
  const payload = { Name: `${PREVIEW}_key`, Labels, Data: btoa('x') };
  const { ID } = await api.root('POST', '/configs/create', payload);
  await configure({ Enabled: false });

  const refusal = 'previews of shop are not enabled';
  await expectInBothApis(service({ Args: ['changed'] }), refusal);
  const requests = {
    '/networks/create': { Name: `${PREVIEW}_net`, Labels, Driver: 'overlay' },
    '/secrets/create': payload,
    [`/ruche/v1/configs/${ID}/rotate`]: { Data: btoa('y') },
    [`/ruche/v1/services/${PREVIEW}_web/run`]: { Command: ['true'] },
  };
  for (const [path, body] of Object.entries(requests))
    expect(outcomeOf(await api.send(admin, 'POST', path, body)), path).toContain(refusal);
  expect(await update((spec) => ({ ...spec, ...replicas(0) }))).toBe('accepted');
  expect(await update((spec) => ({ ...spec, ...replicas(1) }))).toContain(refusal);
  expect(outcomeOf(await api.send(admin, 'DELETE', `/services/${PREVIEW}_web`))).toBe('accepted');
});

test('the removal of a stack withdraws the privileges of its previews', async () => {
  await configure({ Allow: ['privileged'] }, 'blog');
  await api.root('DELETE', `${STACKS}/blog`);
  const { Previews } = await api.root('GET', `${STACKS}/blog`);
  expect(Previews).toEqual({ Enabled: false, Limit: 10, TTLSeconds: 7 * 86_400 });
});
