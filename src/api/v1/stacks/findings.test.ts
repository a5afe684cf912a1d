import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../../test/support/access.ts';
import { type Plan, withoutRepeatedNotes } from '../../../contract/index.ts';
import { isInProgress } from '../../../model/index.ts';

const SHOP = '/ruche/v1/stacks/shop';
const EndpointSpec = { Ports: [{ TargetPort: 3000, PublishedPort: 23_000 }] };
const ROUTE = { 'ruche.http.host': 'admin.test', 'ruche.http.port': '3000', 'ruche.http.tls': 'off' };
const GUARDED = { ...ROUTE, 'ruche.http.allow': '192.0.2.0/24' };

let api: AccessApi;
beforeEach(async () => {
  api = await startAccessApi();
});
afterEach(() => api.stop());

function submit(version: string, Labels = {}): Promise<Plan> {
  const Spec = { ...stackService('shop_web', { Args: [version] }), EndpointSpec };
  const body = { Services: [{ Spec: { ...Spec, Labels: { ...Spec.Labels, ...Labels } } }] };
  return api.root('POST', `${SHOP}/deploy`, body);
}

async function deploy(version: string): Promise<Plan> {
  const plan = await submit(version);
  while (isInProgress((await api.root('GET', `${SHOP}/deployment`)).Revision.State)) {
    api.clock.advance(1_000);
    await nextTurn();
  }
  return plan;
}

async function update(name: string, change: object, query = ''): Promise<void> {
  const { Version, Spec } = await api.root('GET', `/services/${name}`);
  await api.root('POST', `/services/${name}/update?version=${Version.Index}${query}`, { ...Spec, ...change });
}

test('a note is new in the first plan that has it, and repeated in the next', async () => {
  await deploy('1');
  const first = await deploy('2');
  expect(withoutRepeatedNotes(first).Warnings).toEqual([expect.stringContaining('expect an outage')]);
  const second = await deploy('3');
  expect([second.Warnings, withoutRepeatedNotes(second).Warnings]).toEqual([first.Warnings, []]);
});

test("Docker's API refuses a port that bypasses the guard of a route, unless a label lists it", async () => {
  const spec = { Name: 'admin', TaskTemplate: { ContainerSpec: { Image: 'app' } }, EndpointSpec };
  const refusal = /without its allowlist.*ruche.ports.unguarded=3000/;
  await expect(api.root('POST', '/services/create', { ...spec, Labels: GUARDED })).rejects.toThrow(refusal);
  await api.root('POST', '/services/create', { ...spec, Labels: ROUTE });
  await expect(update('admin', { Labels: GUARDED })).rejects.toThrow(refusal);
  await update('admin', { Labels: { ...GUARDED, 'ruche.ports.unguarded': '3000' } });
  await expect(update('admin', { Labels: GUARDED })).rejects.toThrow(refusal);
});

test('a service that already has such a port can be scaled, and a rollback does not open the port again', async () => {
  await submit('1', GUARDED);
  await expect.poll(() => api.root('GET', '/services/shop_web')).toMatchObject({ Spec: { Labels: GUARDED } });
  await update('shop_web', { Mode: { Replicated: { Replicas: 2 } } });
  await update('shop_web', { EndpointSpec: {} });
  await update('shop_web', {}, '&rollback=previous');
  expect((await api.root('GET', '/services/shop_web')).Spec.EndpointSpec.Ports ?? []).toEqual([]);
});
