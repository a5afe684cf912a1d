import type { RequestOptions } from 'node:https';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../../../test/support/access.ts';
import { containerLabelValue, type Service } from '../../../../model/index.ts';

const LABEL = 'ruche.container.privileged';

let api: AccessApi;
let operator: RequestOptions;
let admin: RequestOptions;
beforeAll(async () => {
  api = await startAccessApi();
  operator = await api.user('olivia', {
    Role: 'operator',
    Stack: 'shop',
    Allow: ['label', 'devices', 'host-device:/dev/fuse'],
  });
  admin = await api.user('adam', { Role: 'admin' });
});
afterAll(() => api.stop());

const manager = () => api.swarm.manager() ?? expect.unreachable('no manager');
const stored = (name: string): Service =>
  manager().view().byName('service', name)[0] ?? expect.unreachable('no service');

/** Returns the value of the label in the template that agents receive. */
function effectiveValue(name: string): unknown {
  const { ID, Internal } = stored(name);
  return containerLabelValue(manager().view().template(ID, Internal.SpecVersion)?.Spec.ContainerSpec, LABEL);
}

function update(client: RequestOptions, spec: { readonly Name: string }, query = '') {
  return api.send(
    client,
    'POST',
    `/services/${spec.Name}/update?version=${stored(spec.Name).Version.Index}${query}`,
    spec,
  );
}

/** Stores a service without validating or enabling its container labels. */
async function plant(name: string, Labels: Readonly<Record<string, string>>) {
  await api.root('POST', '/services/create', { ...stackService(name), Mode: { Replicated: { Replicas: 0 } } });
  const service = stored(name);
  const { TaskTemplate } = service.Spec;
  const ContainerSpec = { ...TaskTemplate?.ContainerSpec, Labels };
  const Spec = { ...service.Spec, Name: name, TaskTemplate: { ...TaskTemplate, ContainerSpec } };
  const changes = [{ kind: 'put', table: 'service', object: { ...service, Spec }, newVersion: true }] as const;
  await manager().update(() => ({ preconditions: [], changes }), new AbortController().signal);
  return Spec;
}

const withContainer = <Spec extends Service['Spec']>(spec: Spec, fields: object): Spec => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...spec.TaskTemplate?.ContainerSpec, ...fields } },
});

test('rejects an unknown container label in a new service and in an update', async () => {
  const container = { Labels: { 'ruche.unknown': '1' } };
  const rejection = { status: 400, body: { message: expect.stringContaining('unknown label "ruche.unknown"') } };
  expect(await api.send(admin, 'POST', '/services/create', stackService('shop_new', container))).toMatchObject(
    rejection,
  );
  expect(await update(admin, stackService('shop_web', container))).toMatchObject(rejection);
});

test('accepts a service label on the container only as a copy', async () => {
  const Labels = { 'ruche.lb': 'random' };
  const spec = stackService('shop_copy', { Labels });
  expect((await api.send(admin, 'POST', '/services/create', spec)).status).toBe(400);
  expect((await api.send(admin, 'POST', '/services/create', { ...spec, Labels })).status).toBe(201);
});

test('a container label needs its privilege, takes effect, and survives an update', async () => {
  const spec = stackService('shop_root', { Labels: { [LABEL]: 'true' } });
  const denial = { reason: expect.stringContaining('(privileged)') };
  expect(await api.send(operator, 'POST', '/services/create', spec)).toMatchObject({ denial });
  expect((await api.send(admin, 'POST', '/services/create', spec)).status).toBe(201);
  expect(effectiveValue(spec.Name)).toBe(true);
  expect((await update(admin, withContainer(spec, { Env: ['A=1'] }))).body).toEqual({ Warnings: null });
  expect(effectiveValue(spec.Name)).toBe(true);
  expect(await api.send(operator, 'DELETE', '/services/shop_root')).toMatchObject({ denial });
  expect(JSON.stringify(await api.root('GET', '/services/shop_root'))).not.toContain('EnabledLabels');
});

test.each([
  ['privileged', 'true', 'privileged'],
  ['device-cgroup-rules', 'b *:* rwm', 'privileged'],
  ['devices', '/dev/fuse,/dev/sda:/dev/fuse', 'host-device:/dev/sda'],
  ['pid', 'host', 'host-namespace:pid'],
  ['ipc', 'host', 'host-namespace:ipc'],
  ['security-opt', 'systempaths=unconfined', 'security-options'],
])(
  'without its privilege, an operator can neither set %s nor take over a service with it',
  async (name, value, needed) => {
    const harmless = stackService(`shop_${name}`);
    const powerful = withContainer(harmless, { Labels: { [`ruche.container.${name}`]: value } });
    const denied = { denial: { reason: expect.stringContaining(`(${needed})`) } };
    expect(await api.send(operator, 'POST', '/services/create', powerful)).toMatchObject(denied);
    expect(await update(operator, { ...powerful, Name: 'shop_web' })).toMatchObject(denied);

    expect((await api.send(admin, 'POST', '/services/create', powerful)).status).toBe(201);
    expect(await update(operator, withContainer(powerful, { Image: 'evil' }))).toMatchObject(denied);
    expect(await update(operator, harmless)).toMatchObject(denied);

    // The administrator removes the option, but it remains in the previous spec.
    expect((await update(admin, harmless)).status).toBe(200);
    expect(await update(operator, harmless, '&rollback=previous')).toMatchObject(denied);
    const failing = { ...withContainer(harmless, { Args: ['false'] }), UpdateConfig: { FailureAction: 'rollback' } };
    expect(await update(operator, failing)).toMatchObject(denied);
  },
);

test('an operator can use the device that was granted, and the options that affect only the container', async () => {
  const Labels = { 'ruche.container.devices': '/dev/fuse', 'ruche.container.shm-size': '1g' };
  expect((await api.send(operator, 'POST', '/services/create', stackService('shop_fuse', { Labels }))).status).toBe(
    201,
  );
});

describe('a container label that is stored but not enabled', () => {
  test('does not keep an operator from scaling, rolling back or removing the service', async () => {
    const spec = await plant('shop_old', { 'ruche.unknown': '1' });
    const { SpecVersion } = stored(spec.Name).Internal;
    const scaled = { ...spec, Mode: { Replicated: { Replicas: 1 } } };
    const Warnings = [expect.stringContaining('the container label ruche.unknown has no effect')];
    expect(await update(operator, scaled)).toMatchObject({ status: 200, body: { Warnings } });
    expect(stored(spec.Name).Internal.SpecVersion).toBe(SpecVersion);
    expect((await update(operator, scaled, '&rollback=previous')).status).toBe(200);
    expect((await api.send(operator, 'DELETE', '/services/shop_old')).status).toBe(200);
  });

  test("stays without effect through an administrator's update and rollback, and cannot be enabled by a client", async () => {
    const spec = await plant('shop_planted', { [LABEL]: 'true' });
    expect(effectiveValue(spec.Name)).toBe(false);
    const forged = withContainer(spec, { Env: ['A=1'], EnabledLabels: [LABEL] });
    for (const client of [operator, admin]) {
      expect((await update(client, forged)).status).toBe(200);
      expect(effectiveValue(spec.Name)).toBe(false);
    }
    const removed = withContainer(spec, { Labels: {} });
    await update(admin, removed);
    expect((await update(admin, removed, '&rollback=previous')).status).toBe(200);
    expect(stored(spec.Name).Spec.TaskTemplate?.ContainerSpec?.Labels).toEqual({ [LABEL]: 'true' });
    expect(effectiveValue(spec.Name)).toBe(false);
  });

  test('takes effect once a user with the privilege changes it or adds it again', async () => {
    const spec = await plant('shop_again', { [LABEL]: 'true' });
    expect((await update(operator, withContainer(spec, { Labels: { [LABEL]: 'false' } }))).status).toBe(403);
    expect((await update(operator, withContainer(spec, { Labels: {} }))).status).toBe(200);
    expect((await update(operator, spec)).status).toBe(403);
    expect((await update(admin, spec)).status).toBe(200);
    expect(effectiveValue(spec.Name)).toBe(true);
  });
});
