// @slow

import type { RequestOptions } from 'node:https';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../test/support/access.ts';
import { routeLabels } from '../../../test/support/ingress/records.ts';

let api: AccessApi;
let operator: RequestOptions;
beforeEach(async () => {
  api = await startAccessApi();
  operator = await api.user('olga', { Role: 'operator', Stack: 'shop' });
});
afterEach(() => api.stop());

const nowhere = { Placement: { Constraints: ['node.hostname==nowhere'] } };
const service = (name: string, Replicas: number, container = {}, task = {}) => ({
  ...stackService(name, container, { ...nowhere, ...task }),
  Mode: { Replicated: { Replicas } },
});
const create = (spec: object) => api.send(operator, 'POST', '/services/create', spec);

async function limitTasks(count: number): Promise<void> {
  const { Spec, Version } = await api.root('GET', '/swarm');
  const Labels = { 'ruche.limits.stack-tasks': `${count}` };
  await api.root('POST', `/swarm/update?version=${Version.Index}`, { ...Spec, Labels });
}

const autoscaled = service('shop_x', 1, {}, { Resources: { Reservations: { NanoCPUs: 1e8 } } });
const autoscaleLabels = { 'ruche.autoscale.max': '1000', 'ruche.autoscale.cpu': '50' };
const Mounts = Array.from({ length: 20 }, (_, at) => ({
  Type: 'volume',
  Source: `shop_${at}-{{.Task.Slot}}`,
  Target: `/${at}`,
  VolumeOptions: { Labels: { 'com.docker.stack.namespace': 'shop' } },
}));

const slowHook = { 'ruche.hook.pre-stop': '[{"Cmd":["true"]}]', 'ruche.hook.pre-stop.timeout': '500h' };

test.for([
  ['replicas', 'stack-tasks', service('shop_x', 1_001)],
  ['completions', 'stack-tasks', { ...service('shop_x', 1), Mode: { ReplicatedJob: { TotalCompletions: 5_000 } } }],
  ['autoscaling', 'stack-tasks', { ...autoscaled, Labels: { ...autoscaled.Labels, ...autoscaleLabels } }],
  ['a large spec', 'stack-tasks', service('shop_x', 200, { Env: [`A=${'a'.repeat(100_000)}`] })],
  ['volumes for each replica', 'stack-tasks', service('shop_x', 900, { Mounts })],
  ['addresses', 'stack-addresses', { ...service('shop_x', 300), EndpointSpec: { Ports: [{ TargetPort: 80 }] } }],
  ['a grace period', 'stop-time', service('shop_x', 1, { StopGracePeriod: 601e9 })],
  ['a hook', 'stop-time', service('shop_x', 1, { Labels: slowHook })],
  [
    'a drain timeout',
    'stop-time',
    { ...service('shop_x', 1), Labels: { ...inStack('shop'), 'ruche.drain.timeout': '1h' } },
  ],
  ['unlimited processes', 'task-pids', service('shop_x', 1, {}, { Resources: { Limits: { Pids: -1 } } })],
] as const)('an operator cannot exceed a default limit with %s', async ([, limit, spec]) => {
  expect((await create(spec)).raw).toContain(`ruche.limits.${limit}`);
});

test('a deployment is checked as a whole', async () => {
  const Services = ['shop_a', 'shop_b'].map((name) => ({ Spec: service(name, 600) }));
  const { raw } = await api.send(operator, 'POST', '/ruche/v1/stacks/shop/deploy?dry-run=true', { Services });
  expect(raw).toContain('1200 tasks');
});

test('concurrent requests and one-off tasks share the limit', async () => {
  await limitTasks(7);
  const responses = await Promise.all([...'abcdef'].map((name) => create(service(`shop_${name}`, 3))));
  expect(responses.filter(({ status }) => status === 201)).toHaveLength(2);
  expect((await api.send(operator, 'POST', '/ruche/v1/services/shop_web/run', {})).raw).toContain('8 tasks');
});

test.for([
  ['grace period', service('shop_db', 1, { StopGracePeriod: 3_600e9 })],
  ['pids limit', service('shop_db', 1, {}, { Resources: { Limits: { Pids: -1 } } })],
] as const)('a one-off task can have the %s that an administrator has given to its service', async ([, spec]) => {
  await api.root('POST', '/services/create', spec);
  const { status, raw } = await api.send(operator, 'POST', '/ruche/v1/services/shop_db/run', {});
  expect(status, raw).toBe(200);
});

test('a stack above the limit can be updated and scaled down, but not scaled up', async () => {
  await limitTasks(3);
  await api.root('POST', '/services/create', service('shop_large', 6));
  const scale = async (replicas: number) => {
    const { Version } = await api.root('GET', '/services/shop_large');
    const path = `/services/shop_large/update?version=${Version.Index}`;
    return (await api.send(operator, 'POST', path, service('shop_large', replicas))).status;
  };
  expect([await scale(6), await scale(5), await scale(6)]).toEqual([200, 200, 403]);
});

test('an error has no control characters from the request', async () => {
  const { body } = await create(service('shop_x', 1, { Dir: '\x1b]0;marker\x07' }));
  expect(body.message).toContain(' ]0;marker ');
});

function routed(name: string, options: Record<string, string>) {
  const spec = service(name, 0);
  return { ...spec, Labels: { ...spec.Labels, ...routeLabels(options) } };
}

const routeOperator = () => api.user('rita', { Role: 'operator', Stack: 'shop', Allow: ['host:*.shop.test'] });

test('an operator cannot give the proxy too many certificates to load', async () => {
  operator = await routeOperator();
  const withHosts = (name: string) => {
    const routes = Array.from({ length: 20 }, (_, route) => {
      const hosts = Array.from({ length: 20 }, (_, host) => `${name}-${route}-${host}.shop.test`);
      return { [`r${route}.host`]: hosts.join(), [`r${route}.port`]: '80' };
    });
    return routed(`shop_${name}`, Object.assign({}, ...routes));
  };
  expect((await create(withHosts('a'))).status).toBe(201);
  expect((await create(withHosts('b'))).raw).toContain('to load the routes of the stack');
});

test('the hashes in the new secrets of a deployment count', async () => {
  operator = await routeOperator();
  const file = Array.from({ length: 100 }, (_, user) => `user${user}:$2y$05$${'a'.repeat(53)}`).join('\n');
  const Labels = { 'com.docker.stack.namespace': 'shop' };
  const Secrets = [...'abcdef'].map((name) => ({ Name: `shop_${name}`, Labels, Data: btoa(file) }));
  const Services = [...'abcdef'].map((name) => ({
    Spec: routed(`shop_${name}`, { host: `${name}.shop.test`, port: '80', 'basic-auth': `secret:shop_${name}` }),
  }));
  const { raw } = await api.send(operator, 'POST', '/ruche/v1/stacks/shop/deploy?dry-run=true', { Services, Secrets });
  expect(raw).toContain('600 hashed passwords');
});

test('a service keeps a long grace period that an administrator gave it, but cannot get a longer one', async () => {
  await api.root('POST', '/services/create', service('shop_slow', 1, { StopGracePeriod: 3_600e9 }));
  const update = async (StopGracePeriod: number) => {
    const { Version } = await api.root('GET', '/services/shop_slow');
    const path = `/services/shop_slow/update?version=${Version.Index}`;
    return (await api.send(operator, 'POST', path, service('shop_slow', 2, { StopGracePeriod }))).status;
  };
  expect([await update(3_600e9), await update(3_601e9)]).toEqual([200, 403]);
});

test("an operator's new port yields to the programs of the nodes, and the operator cannot undo that", async () => {
  const spec = { ...service('shop_x', 1), EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 15_000 }] } };
  const stored = () => api.root('GET', '/services/shop_x');
  const yieldsAfterUpdate = async (user: RequestOptions) => {
    const path = `/services/shop_x/update?version=${(await stored()).Version.Index}`;
    expect((await api.send(user, 'POST', path, spec)).status).toBe(200);
    return (await stored()).Spec.Labels['ruche.ports.yield'];
  };
  await create(spec);
  expect((await stored()).Spec.Labels['ruche.ports.yield']).toBe('true');
  expect(await yieldsAfterUpdate(operator)).toBe('true');
  const granted = await api.user('greta', { Role: 'operator', Stack: 'shop', Allow: ['port:15000'] });
  expect(await yieldsAfterUpdate(granted)).toBeUndefined();
});

test('a rotation cannot bring a stack above the limit on hashes', async () => {
  operator = await routeOperator();
  const file = Array.from({ length: 100 }, (_, user) => `user${user}:$2y$05$${'a'.repeat(53)}`).join('\n');
  const Labels = { 'com.docker.stack.namespace': 'shop' };
  for (const name of 'abcdef') {
    await api.root('POST', '/secrets/create', {
      Name: `shop_${name}`,
      Labels,
      Data: btoa(name === 'f' ? 'a:b' : file),
    });
    await create(
      routed(`shop_${name}`, { host: `${name}.shop.test`, port: '80', 'basic-auth': `secret:shop_${name}` }),
    );
  }
  const rotate = (name: string, content: string) =>
    api.send(operator, 'POST', `/ruche/v1/secrets/${name}/rotate`, { Data: btoa(content) });
  expect((await rotate('shop_a', `${file}\n`)).status).toBe(200);
  expect((await rotate('shop_f', 'a:c')).status).toBe(200);
  expect((await rotate('shop_f', file)).raw).toContain('600 hashed passwords');
});
