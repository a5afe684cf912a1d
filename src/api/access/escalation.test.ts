import type { RequestOptions } from 'node:https';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../test/support/access.ts';
import { SERVICE_ID_LABEL } from '../../model/index.ts';

let api: AccessApi;
let operator: RequestOptions;
let viewer: RequestOptions;
let serial = 0;
beforeAll(async () => {
  api = await startAccessApi();
  operator = await api.user('olivia', { Role: 'operator', Stack: 'shop' });
  viewer = await api.user('victor', { Role: 'viewer' });
});
afterAll(() => api.stop());

/** Expects that a request of the operator is denied, and that outer middleware can see who was denied and why. */
async function expectDenied(reason: string, method: string, path: string, body?: unknown): Promise<void> {
  const { status, denial } = await api.send(operator, method, path, body);
  expect(denial).toEqual({ stage: 'authorization', reason: expect.stringContaining(reason) });
  expect(status).toBe(reason === HIDDEN ? 404 : 403);
  expect(api.state.last?.identity?.user.Spec.Name).toBe('olivia');
}

const HIDDEN = "not in the user's stacks";
const updatePath = async (path: string) => `${path}/update?version=${(await api.root('GET', path)).Version.Index}`;
const spec = (container: object = {}, task: object = {}) => stackService('shop_web', container, task);
const mount = (fields: object) => spec({ Mounts: [{ Target: '/mnt', ...fields }] });
const volume = (Source: string, options: object = {}) =>
  mount({ Type: 'volume', Source, VolumeOptions: { Labels: inStack('shop'), ...options } });
const label = (name: string, value: string) => ({ ...spec(), Labels: { ...inStack('shop'), [name]: value } });
const port = (PublishedPort: number, PublishMode = 'ingress') => ({
  ...spec(),
  EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort, PublishMode }] },
});
const hostRoot = mount({ Type: 'bind', Source: '/' });

describe('an operator', () => {
  test.each<[string, object]>([
    ['bind:/', hostRoot],
    ['bind:/etc', mount({ Source: '/etc' })],
    ['bind:/var/run/docker.sock', mount({ tYpE: 'BIND', source: '/var/run/docker.sock' })],
    ['volume-options', volume('shop_data', { DriverConfig: { Options: { type: 'none', o: 'bind', device: '/' } } })],
    ['volume-options', volume('', { DriverConfig: { Name: 'local-persist' } })],
    ['volume-options', mount({ Type: 'tmpfs', TmpfsOptions: { Options: [['dev']] } })],
    ['volume:blog_data', volume('blog_data')],
    ['volume:{{"blog"}}_data', volume('{{"blog"}}_data')],
    ['volume:shop_unlabeled', volume('shop_unlabeled', { Labels: {} })],
    ['label:com.docker.stack.namespace', volume('', { Labels: inStack('blog') })],
    ['label:ruche.api.role', label('ruche.api.role', 'viewer')],
    ['label:ruche.network.forwarding', label('ruche.network.forwarding', 'true')],
    ['label:com.docker.stack.namespace', spec({ Labels: inStack('blog') })],
    ['capability:SYS_ADMIN', spec({ CapabilityAdd: ['cap_sys_admin'] })],
    ['security-options', spec({ Privileges: { Seccomp: { Mode: 'unconfined' } } })],
    ['security-options', spec({ Privileges: { AppArmor: { Mode: 'disabled' } } })],
    ['security-options', spec({ Privileges: { SELinuxContext: { Type: 'spc_t' } } })],
    ['security-options', spec({ OomScoreAdj: -1000 })],
    ['security-options', spec({ Ulimits: [{ Name: 'rtprio', Soft: 99, Hard: 99 }] })],
    [
      'devices',
      spec(
        {},
        { Resources: { Reservations: { GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }] } } },
      ),
    ],
    ['network:host', spec({}, { Networks: [{ Target: 'host' }] })],
    ['network:blog_net', spec({}, { Networks: [{ Target: 'blog_net' }] })],
    ['log-driver:syslog', spec({}, { LogDriver: { Name: 'syslog', Options: { 'syslog-address': 'unix:///run/x' } } })],
    ['log-driver:default', spec({}, { LogDriver: { Options: { 'syslog-address': 'unix:///run/x' } } })],
    ['log-driver:default', spec({}, { LogDriver: { Options: { 'syslog-tls-key': '/etc/shadow' } } })],
    ['log-driver:default', spec({}, { LogDriver: { Options: { 'fluentd-address': '127.0.0.1:2375' } } })],
    ['log-driver:journald', spec({}, { LogDriver: { Name: 'journald' } })],
    [
      'log-driver:local',
      spec({}, { LogDriver: { Name: 'local', Options: { 'syslog-address': 'tcp://127.0.0.1:2375' } } }),
    ],
    ['port:22', port(22)],
    ['port:2377', port(2377, 'host')],
    ['port:4789', port(4789)],
    ['port:4790', port(4790)],
    ['port:4791', port(4791)],
  ])('needs the privilege %s to create or update a service that uses it', async (privilege, body) => {
    await expectDenied(`(${privilege})`, 'POST', '/services/create', body);
    await expectDenied(`(${privilege})`, 'POST', await updatePath('/services/shop_web'), body);
    const granted = await api.user(`granted${++serial}`, { Role: 'operator', Stack: 'shop', Allow: [privilege] });
    expect((await api.send(granted, 'POST', '/services/create', body)).denial).toBeUndefined();
  });

  test.each([
    ['Secret', '../../proc/meminfo'],
    ['Config', '/sys/kernel/notes'],
  ])('needs a privilege to mount its own %s at %s', async (kind, Name) => {
    const { ID } = await api.root('GET', `/${kind.toLowerCase()}s/shop_data`);
    const reference = { [`${kind}ID`]: ID, [`${kind}Name`]: 'shop_data', File: { Name } };
    await expectDenied('(security-options)', 'POST', '/services/create', spec({ [`${kind}s`]: [reference] }));
  });

  test.each([
    ['ruche.drain.order', label('ruche.drain.oder', 'start-first')],
    ['ruche.container.privileged', spec({ Labels: { 'ruche.container.priviliged': 'true' } })],
  ])('gets the error for an unknown label if it misspells %s', async (correct, body) => {
    const before = await api.root('GET', '/services');
    const message = expect.stringMatching(new RegExp(`unknown label .*; did you mean "${correct}"`));
    for (const path of ['/services/create', await updatePath('/services/shop_web')])
      expect(await api.send(operator, 'POST', path, body)).toMatchObject({ status: 400, body: { message } });
    expect(await api.root('GET', '/services')).toEqual(before);
  });

  test("deploys a service with the stack's own volume and network", async () => {
    const { TaskTemplate } = volume('shop_data');
    const body = {
      ...port(8080),
      Name: 'shop_db',
      TaskTemplate: { ...TaskTemplate, Networks: [{ Target: 'shop_net' }] },
    };
    expect((await api.send(operator, 'POST', '/services/create', body)).status).toBe(201);
    expect((await api.send(operator, 'POST', await updatePath('/services/shop_db'), body)).status).toBe(200);
    expect((await api.send(operator, 'DELETE', '/services/shop_db')).status).toBe(200);
  });

  test('cannot use fields outside the allowlist, those of old API versions, or the port of the endpoint', async () => {
    await expectDenied('PluginSpec', 'POST', '/services/create', spec({}, { PluginSpec: { Name: 'x' } }));
    await expectDenied('Type=image', 'POST', '/services/create', mount({ Type: 'image', Source: 'x' }));
    await expectDenied('network:host', 'POST', '/v1.30/services/create', { ...spec(), Networks: [{ Target: 'host' }] });
    await expectDenied(`port:${api.port}`, 'POST', '/services/create', port(api.port));
    await expectDenied('Driver', 'POST', '/secrets/create', { ...spec(), Driver: { Name: 'vault' } });
  });

  test('cannot use a privilege in another stack or for another value', async () => {
    const client = await api.user(
      'both',
      { Role: 'operator', Stack: 'blog', Allow: ['bind'] },
      { Role: 'operator', Stack: 'shop', Allow: ['bind:/srv'] },
    );
    for (const Source of ['/', '/srv/..', '/srv:x'])
      expect((await api.send(client, 'POST', '/services/create', mount({ Source }))).status).toBe(403);
  });

  test.each(['Secret', 'Config'])("cannot mount or relabel another stack's %s", async (Kind) => {
    const kind = Kind.toLowerCase();
    const { ID } = await api.root('GET', `/${kind}s/blog_data`);
    for (const name of ['blog_data', 'shop_data']) {
      const reference = { [`${Kind}ID`]: ID, [`${Kind}Name`]: name, File: { Name: 'x' } };
      await expectDenied(`${kind}:${name}`, 'POST', '/services/create', spec({ [`${Kind}s`]: [reference] }));
    }
    await expectDenied(HIDDEN, 'POST', await updatePath(`/${kind}s/blog_data`), {
      Name: 'blog_data',
      Labels: inStack('shop'),
    });
    await expectDenied('stack blog', 'POST', await updatePath(`/${kind}s/shop_data`), {
      Name: 'shop_data',
      Labels: inStack('blog'),
    });
  });

  test("cannot move a service between stacks, or take another stack's names", async () => {
    await expectDenied(HIDDEN, 'POST', await updatePath('/services/blog_web'), { ...spec(), Name: 'blog_web' });
    await expectDenied('stack blog', 'POST', await updatePath('/services/shop_web'), {
      ...spec(),
      Labels: inStack('blog'),
    });
    await expectDenied('no stack', 'POST', await updatePath('/services/shop_web'), { ...spec(), Labels: {} });
    await expectDenied('start with shop_', 'POST', '/networks/create', {
      Name: 'blog_default',
      Driver: 'overlay',
      Labels: inStack('shop'),
    });
  });

  test.each([
    ['Ingress', { Ingress: true }],
    ['network-options', { Driver: 'macvlan', Scope: 'swarm' }],
    ['network-options', { IPAM: { Config: [{ Subnet: '198.51.100.0/24' }] } }],
    ['local network', { Driver: 'bridge' }],
  ])('cannot create a network that needs %s', (reason, fields) =>
    expectDenied(reason, 'POST', '/networks/create', {
      Name: 'shop_x',
      Driver: 'overlay',
      Labels: inStack('shop'),
      ...fields,
    }),
  );

  test('cannot change or enter a privileged service, its remaining tasks, or roll back to it', async () => {
    await api.deploy({ ...hostRoot, Name: 'shop_agent' });
    // The replacement cannot be placed, so the privileged task keeps running.
    const harmless = {
      ...stackService('shop_agent', {}, { Placement: { Constraints: ['node.hostname==none'] } }),
      UpdateConfig: { Order: 'start-first' },
    };
    await expectDenied('bind:/', 'POST', await updatePath('/services/shop_agent'), harmless);
    await expectDenied('bind:/', 'DELETE', '/services/shop_agent');
    for (const { method, path, verb } of api.state.routes)
      if (verb === 'exec' && path.includes('/containers/'))
        await expectDenied('bind:/', method, path.replace('{id}', 'shop_agent.1'), method === 'POST' ? {} : undefined);
    await api.root('POST', await updatePath('/services/shop_agent'), harmless);
    await expectDenied('the task requires', 'POST', '/containers/shop_agent.1/exec', {});
    await expectDenied(
      'previous spec',
      'POST',
      `${await updatePath('/services/shop_agent')}&rollback=previous`,
      harmless,
    );
    // The rollout is unfinished, so the privileged spec remains the target of an automatic rollback.
    const failing = { ...stackService('shop_agent', { Args: ['false'] }), UpdateConfig: { FailureAction: 'rollback' } };
    await expectDenied('previous spec', 'POST', await updatePath('/services/shop_agent'), failing);
    await api.root('POST', await updatePath('/services/shop_agent'), { ...harmless, UpdateConfig: {} });
    expect(JSON.stringify((await api.root('GET', '/services/shop_agent')).PreviousSpec)).toContain('bind');
  });

  test('cannot enter a task that runs in privileged mode, even after the service has lost that option', async () => {
    await api.deploy(stackService('shop_root', { Labels: { 'ruche.container.privileged': 'true' } }));
    for (const { method, path, verb } of api.state.routes)
      if (verb === 'exec' && path.includes('/containers/'))
        await expectDenied(
          '(privileged)',
          method,
          path.replace('{id}', 'shop_root.1'),
          method === 'POST' ? {} : undefined,
        );
    await api.root('POST', await updatePath('/services/shop_root'), {
      ...stackService('shop_root', {}, { Placement: { Constraints: ['node.hostname==none'] } }),
      UpdateConfig: { Order: 'start-first' },
    });
    await expectDenied('the task requires', 'POST', '/containers/shop_root.1/exec', {});
  });

  test('can use automatic rollbacks after the secret of the previous spec has been removed', async () => {
    const { ID } = await api.root('POST', '/secrets/create', {
      Name: 'shop_old',
      Labels: inStack('shop'),
      Data: btoa('x'),
    });
    const File = { Name: 'x', UID: '0', GID: '0', Mode: 0o400 };
    const rotated = {
      ...stackService('shop_rotated'),
      Mode: { Replicated: { Replicas: 0 } },
      UpdateConfig: { FailureAction: 'rollback' },
    };
    const { TaskTemplate } = spec({ Secrets: [{ SecretID: ID, SecretName: 'shop_old', File }] });
    await api.root('POST', '/services/create', { ...rotated, TaskTemplate });
    await api.root('POST', await updatePath('/services/shop_rotated'), rotated);
    await api.root('DELETE', '/secrets/shop_old');
    expect((await api.send(operator, 'POST', await updatePath('/services/shop_rotated'), rotated)).status).toBe(200);
  });

  test.each([
    ['/containers/json', 'name', '(.*)*!'],
    ['/volumes', 'name', '.*.*.*.*.*.*.*.*!'],
    ['/volumes', 'driver', '(|)(|)(|)(|)!'],
    ['/images/json', 'reference', '********************!'],
  ])('cannot block the manager with a pattern for %s and the filter %s', async (path, key, pattern) => {
    const filtered = (value: string) => `${path}?filters=${encodeURIComponent(JSON.stringify({ [key]: [value] }))}`;
    api.state.engineResponse = [];
    await expectDenied('pattern', 'GET', filtered(pattern));
    expect((await api.send(operator, 'GET', filtered('^shop.*web|[0-9a-f]{64}'))).status).toBe(200);
  });

  test("cannot run a privileged exec, start someone else's, or enter a standalone container", async () => {
    const path = '/containers/shop_web.1/exec';
    for (const body of ['{"privileged":true}', '{"Privileged":true,"Privileged":null}'])
      await expectDenied('--privileged', 'POST', path, body);
    const { Id } = await api.root('POST', path, { Privileged: true });
    await expectDenied('another user', 'POST', `/exec/${Id}/start`, {});
    await expectDenied(HIDDEN, 'POST', '/containers/solo/exec', {});
    expect(
      (await api.send(await api.user('everywhere', { Role: 'operator' }), 'POST', '/containers/solo/exec', {})).status,
    ).toBe(403);
  });

  test('cannot send stored registry credentials to another registry', async () => {
    const withAuth = { headers: { ...operator.headers, 'x-registry-auth': btoa('{}') } };
    const from = (Image: string) => stackService('shop_private', { Image });
    const path = () => updatePath('/services/shop_private');
    await api.send(withAuth, 'POST', '/services/create', from('registry.example/app:1'));
    expect((await api.send(operator, 'POST', await path(), from('registry.example/app:2'))).status).toBe(200);
    await expectDenied('another registry', 'POST', await path(), from('evil.example/app'));
    expect((await api.send(withAuth, 'POST', await path(), from('evil.example/app'))).status).toBe(200);
    await expectDenied(
      'another registry',
      'POST',
      `${await path()}&registryAuthFrom=previous-spec`,
      from('evil.example/app'),
    );
  });

  test('cannot build with the cache mounts of another stack', async () => {
    const builder = await api.user('builder', { Role: 'operator', Stack: 'shop', Allow: ['images'] });
    expect((await api.send(builder, 'POST', '/build?stack=shop', {})).denial).toBeUndefined();
    expect((await api.send(builder, 'POST', '/build?stack=blog', {})).raw).toContain('not an operator of stack blog');
  });

  test('cannot pass options to ps or disguise a route', async () => {
    await expectDenied('options for ps', 'GET', '/containers/shop_web.1/top?ps_args=axe');
    await expectDenied('reserved characters', 'GET', '/distribution/%2e%2e/containers/solo/json');
    await expectDenied('reserved characters', 'GET', '/images/x/get#/json');
  });

  test.each([
    ['containers', '/containers/create'],
    ['images', '/build'],
    ['images', '/images/load'],
    ['images', '/images/busybox/tag'],
    ['nodes', '/nodes/vm/update'],
  ])('needs the privilege %s for %s', async (privilege, path) => {
    await expectDenied(`privilege ${privilege}`, 'POST', path, {});
    const granted = await api.user(`granted${++serial}`, { Role: 'operator', Allow: [privilege] });
    expect((await api.send(granted, 'POST', path, {})).denial).toBeUndefined();
  });
});

describe('a user of one stack', () => {
  test.each(['services', 'tasks', 'secrets', 'configs', 'networks'])('sees only its %s', async (kind) => {
    const { ID: blogService } = await api.root('GET', '/services/blog_web');
    const isForeign = (object: unknown) => new RegExp(`blog|${blogService}`).test(JSON.stringify(object));
    const { body } = await api.send(operator, 'GET', `/${kind}`);
    expect(body.length).toBeGreaterThan(0);
    expect(isForeign(body)).toBe(false);
    const foreign = (await api.root('GET', `/${kind}`)).find(isForeign);
    await expectDenied(HIDDEN, 'GET', `/${kind}/${foreign.ID ?? foreign.Id}`);
  });

  test('sees only its containers and volumes, and no suggestions of other tasks', async () => {
    const entry = async (name: string) => ({
      Labels: { [SERVICE_ID_LABEL]: (await api.root('GET', `/services/${name}`)).ID },
    });
    api.state.engineResponse = [await entry('shop_web'), await entry('blog_web'), { Labels: inStack('shop') }];
    expect((await api.send(operator, 'GET', '/containers/json')).body).toEqual([await entry('shop_web')]);
    api.state.engineResponse = {
      Volumes: [{ Labels: inStack('shop'), Options: { o: 'password=x' } }, { Labels: null }],
    };
    expect((await api.send(operator, 'GET', '/volumes')).body.Volumes).toEqual([
      { Labels: inStack('shop'), Options: { o: '<redacted>' } },
    ]);
    expect((await api.send(operator, 'GET', '/containers/blog_web/json')).body.message).toBe(
      'No such container: blog_web',
    );
  });

  test.each(['/events?since=0', '/events?since=0&filters={"type":["task"]}', '/ruche/v1/feed'])(
    'gets a filtered %s',
    async (path) => {
      const stream = await api.open(operator, 'GET', path);
      const name = `new${++serial}`;
      for (const stack of ['blog', 'shop']) await api.deploy(stackService(`${stack}_${name}`));
      api.clock.advance(1_000);
      let received = '';
      for await (const chunk of stream) {
        received += chunk;
        if (received.includes(`shop_${name}`)) break;
      }
      expect(received).toContain('shop_web');
      expect(received).not.toMatch(/blog|"stack"/);
    },
  );

  test('gets the events of its containers, without the arguments of execs', async () => {
    const stream = await api.open(operator, 'GET', '/events?since=0&filters={"type":["container"]}');
    for (const name of ['blog_web', 'shop_web']) {
      const Actor = { ID: name, Attributes: { [SERVICE_ID_LABEL]: (await api.root('GET', `/services/${name}`)).ID } };
      const Action = 'exec_start: mysql -pconfidential';
      api.emit({ Type: 'container', Action, Actor, scope: 'local', time: 1, timeNano: 1_000_000_000n, status: Action });
    }
    let received = '';
    for await (const chunk of stream) {
      received += chunk;
      if (received.includes('shop_web')) break;
    }
    expect(received).toContain('exec_start: mysql');
    expect(received).not.toMatch(/blog|confidential/);
  });

  test('gets a filtered status', async () => {
    await api.root(
      'POST',
      '/services/create',
      stackService('blog_stuck', {}, { Placement: { Constraints: ['node.hostname==none'] } }),
    );
    expect((await api.send(viewer, 'GET', '/ruche/v1/status')).raw).toContain('blog_stuck');
    expect((await api.send(operator, 'GET', '/ruche/v1/status')).raw).not.toContain('blog');
  });
});

test.each([
  '/swarm',
  '/services',
  '/services/shop_web',
  '/tasks',
  '/configs',
  '/configs/shop_data',
  '/containers/shop_web.1/json',
  '/containers/solo/json',
  '/images/busybox/json',
])('a viewer reads %s without join tokens, environment values or config data', async (path) => {
  api.state.engineResponse = {
    Config: { Env: ['KEY=confidential'] },
    HostConfig: { LogConfig: { Config: { token: 'confidential' } } },
  };
  const confidential = new RegExp(`SWMTKN|confidential|${btoa('confidential')}`);
  expect(await api.send(viewer, 'GET', path)).toMatchObject({
    status: 200,
    raw: expect.not.stringMatching(confidential),
  });
  expect(JSON.stringify(await api.root('GET', path))).toMatch(confidential);
});
