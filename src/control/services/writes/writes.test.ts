import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { routeLabels } from '../../../../test/support/ingress/records.ts';
import { registerLabel } from '../../../../test/support/labels.ts';
import { setFeatureLevel } from '../../../../test/support/store/feature-level.ts';
import { cluster, put, write } from '../../../../test/support/store/fixtures.ts';
import {
  type ContainerSpec,
  LEVEL_0_7,
  type NetworkSpec,
  type ServiceSpec,
  VXLAN_OPTION,
} from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import { StagedView } from '../../runtime/staged-view.ts';
import {
  networkCreation,
  payloadCreation,
  payloadRemoval,
  payloadUpdate,
  serviceCreation,
  serviceRollback,
  serviceUpdate,
  unusedNetworkRemoval,
} from './index.ts';

const LABEL = 'ruche.test.flag';

const web = (container: ContainerSpec = {}, rest: ServiceSpec = {}): ServiceSpec => ({
  Name: 'web',
  TaskTemplate: { ContainerSpec: { Image: 'web:1', ...container } },
  ...rest,
});

/** Calls the functions as a control loop does, without a client or an API version. */
function setUp() {
  const store = cluster({ nodes: 1 });
  const context = { now: store.storeTime, random: new SeededRandom(1) };
  const apply = (...transactions: Transaction[]) =>
    store
      .apply(store.index + 1, { version: 1, epoch: 1, storeTime: store.storeTime, transactions })
      .outcomes.map(({ applied }) => applied);
  const stored = () => store.byName('service', 'web')[0] ?? expect.unreachable('no service');
  const create = (spec: ServiceSpec) =>
    serviceCreation(store, { spec, credentials: undefined, permissions: undefined }, context).transaction;
  const update = (spec: ServiceSpec) =>
    serviceUpdate(store, stored(), { spec, credentials: undefined, permissions: undefined }, context).transaction;
  return { store, context, apply, stored, create, update };
}

test('accepts a long range of ports, but not as many separate ports as would keep the allocator from writing', () => {
  const { create } = setUp();
  const publishing = (step: number) => {
    const Ports = Array.from({ length: 4_000 }, (_, index) => ({
      PublishedPort: 1 + index * step,
      TargetPort: 1 + index * step,
      PublishMode: 'host' as const,
    }));
    return web({}, { EndpointSpec: { Ports } });
  };
  expect(() => create(publishing(1))).not.toThrow();
  expect(() => create(publishing(2))).toThrow('at most 3500 separate ports');
});

test('creates a network, a secret and a service that uses them in one staged pass', () => {
  const { store, context, apply, stored } = setUp();
  const staged = new StagedView(store);
  const network = networkCreation(staged, { Name: 'back' }, context);
  const secret = payloadCreation(staged, 'secret', { Name: 'key', Data: btoa('value') }, context);
  for (const { transaction } of [network, secret]) staged.add(transaction);
  const Secrets = [{ SecretID: secret.id, SecretName: 'key', File: { Name: 'key' } }];
  const spec = { Name: 'web', TaskTemplate: { ...web({ Secrets }).TaskTemplate, Networks: [{ Target: 'back' }] } };
  const service = serviceCreation(staged, { spec, credentials: undefined, permissions: undefined }, context);
  expect(apply(network.transaction, secret.transaction, service.transaction)).toEqual([true, true, true]);
  expect(stored().Spec.TaskTemplate?.Networks).toEqual([{ Target: network.id }]);
  const storedSecret = store.get('secret', secret.id) ?? expect.unreachable('no secret');
  expect(storedSecret.Spec).toEqual({ Name: 'key' });
  expect(() => payloadRemoval(store, 'secret', storedSecret)).toThrow('in use');
  const storedNetwork = store.get('network', network.id) ?? expect.unreachable('no network');
  expect(() => unusedNetworkRemoval(store, storedNetwork, context.now)).toThrow('in use by service');
});

test('the removal of the ingress network fails if a service has joined it since the decision', () => {
  const { store, context, apply, create } = setUp();
  write(store, [setFeatureLevel(store, LEVEL_0_7)]);
  const ingress = networkCreation(store, { Name: 'ingress', Ingress: true }, context);
  apply(ingress.transaction);
  const removal = unusedNetworkRemoval(store, store.get('network', ingress.id) ?? expect.unreachable(), context.now);
  const published = create(web({}, { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } }));
  expect(apply(published, removal)).toEqual([true, false]);
});

test('validates a spec that did not come through the API', () => {
  const { store, context, apply, create, update } = setUp();
  apply(create(web()));
  for (const decide of [(spec: ServiceSpec) => create({ ...spec, Name: 'other' }), update]) {
    expect(() => decide(web({ Image: '' }))).toThrow('image');
    expect(() => decide(web({ Labels: { 'ruche.unknown': 'true' } }))).toThrow('ruche.unknown');
  }
  for (const Name of ['host', 'none', 'docker_gwbridge'])
    expect(() => networkCreation(store, { Name }, context)).toThrow(Name);
});

test('does not match a network by an ID prefix unless the caller asks for it', () => {
  const { store, context, apply, create } = setUp();
  const { id, transaction } = networkCreation(store, { Name: 'back' }, context);
  apply(transaction);
  expect(() => create(web({}, { Networks: [{ Target: id.slice(0, 4) }] }))).toThrow('not found');
});

test('keeps a stored spec as it is when it is submitted again', () => {
  registerLabel(LABEL, { scope: 'container' });
  const { store, context, apply, stored, create, update } = setUp();
  const network = networkCreation(store, { Name: 'back' }, context);
  apply(network.transaction);
  apply(create(web({ Labels: { [LABEL]: 'true' } }, { Networks: [{ Target: 'back' }] })));
  const before = stored();
  expect(before.Spec.Networks).toEqual([{ Target: network.id }]);
  expect(apply(update(before.Spec))).toEqual([true]);
  expect([stored().Spec, stored().Internal.SpecVersion]).toEqual([before.Spec, before.Internal.SpecVersion]);
});

test('derives the enabled container labels itself, and restores them in a rollback', () => {
  registerLabel(LABEL, { scope: 'container' });
  const { store, context, apply, stored, create, update } = setUp();
  const enabled = () => stored().Spec.TaskTemplate?.ContainerSpec?.EnabledLabels;
  apply(create(web({ Labels: { [LABEL]: 'true' } })));
  expect(enabled()).toEqual([LABEL]);
  apply(update(web({ ...stored().Spec.TaskTemplate?.ContainerSpec, Labels: {} })));
  expect(enabled()).toBeUndefined();
  apply(serviceRollback(store, stored(), context.now).transaction);
  expect(enabled()).toEqual([LABEL]);
});

test('does not enable a container label that the stored spec ignores', () => {
  registerLabel(LABEL, { scope: 'container' });
  const { store, apply, stored, create, update } = setUp();
  apply(create(web()));
  const Spec = { ...stored().Spec, ...web({ Labels: { [LABEL]: 'true' } }) };
  write(store, [{ kind: 'put', table: 'service', object: { ...stored(), Spec }, newVersion: true }]);
  apply(update(web({ Labels: { [LABEL]: 'true' }, EnabledLabels: [LABEL] })));
  expect(stored().Spec.TaskTemplate?.ContainerSpec?.EnabledLabels).toBeUndefined();
});

test('applies only the first of two writes that were decided from the same state', () => {
  const { store, context, apply, create, update } = setUp();
  expect(apply(create(web()), create(web()))).toEqual([true, false]);
  expect(apply(update(web({ Image: 'web:2' })), update(web({ Image: 'web:3' })))).toEqual([true, false]);
  const createConfig = () => payloadCreation(store, 'config', { Name: 'site', Data: btoa('x') }, context).transaction;
  expect(apply(createConfig(), createConfig())).toEqual([true, false]);
  const config = store.byName('config', 'site')[0] ?? expect.unreachable('no config');
  const relabel = (owner: string) => payloadUpdate('config', config, { Name: 'site', Labels: { owner } });
  expect(apply(relabel('a'), relabel('b'))).toEqual([true, false]);
});

test('a host name belongs to one stack and each path to one service, also when writes race', () => {
  const { store, context, apply, create, update } = setUp();
  apply(networkCreation(store, { Name: 'ingress', Ingress: true }, context).transaction);
  const routed = (Name: string, stack: string, path: string) => {
    const Labels = { ...routeLabels({ host: 'shop.test', port: 80, path }), 'com.docker.stack.namespace': stack };
    return web({}, { Name, Labels });
  };
  const [owner, sibling] = [routed('web', 'shop', '/'), routed('api', 'shop', '/api')];
  const [thief, duplicate] = [routed('thief', 'evil', '/login'), routed('copy', 'shop', '/api/')];
  expect(apply(...[owner, thief, sibling, duplicate].map(create))).toEqual([true, false, true, false]);
  expect(() => create(thief)).toThrow('the host name shop.test belongs to another stack');
  expect(() => create(duplicate)).toThrow('service api already has a route for shop.test/api');
  expect(() => create(routed('copy', 'shop', '/API'))).toThrow('service api already has a route');
  expect(() => update(routed('web', 'evil', '/'))).toThrow('belongs to another stack');
  expect(apply(update(routed('web', 'shop', '/new')))).toEqual([true]);
});

test.each(['creation', 'update'])(
  'the %s of a service cannot publish a port that the ingress takes at the same time',
  (kind) => {
    const { store, context, apply, create, update } = setUp();
    apply(networkCreation(store, { Name: 'ingress', Ingress: true }, context).transaction);
    if (kind === 'update') apply(create(web()));
    const decide = kind === 'update' ? update : create;
    const spec = web({}, { EndpointSpec: { Ports: [{ PublishedPort: 80, TargetPort: 80 }] } });
    const publication = decide(spec);
    const before = store.cluster() ?? expect.unreachable('no cluster');
    write(store, [
      put('cluster', { ...before, Spec: { ...before.Spec, Labels: { 'ruche.ingress.enabled': 'true' } } }),
    ]);
    expect(apply(publication)).toEqual([false]);
    expect(() => decide(spec)).toThrow('the HTTP ingress uses port 80');
  },
);

test('a service cannot publish a WireGuard port of an encrypted cluster', () => {
  const { store, context, apply, create } = setUp();
  apply(networkCreation(store, { Name: 'ingress', Ingress: true }, context).transaction);
  const publish = (Protocol: 'tcp' | 'udp') =>
    create(web({}, { EndpointSpec: { Ports: [{ Protocol, PublishedPort: 4791, TargetPort: 53 }] } }));
  expect(() => publish('udp')).not.toThrow();
  const before = store.cluster() ?? expect.unreachable('no cluster');
  const Labels = { 'ruche.network.encryption': 'true' };
  write(store, [put('cluster', { ...before, Spec: { ...before.Spec, Labels } })]);
  expect(() => publish('udp')).toThrow('uses port 4791/udp');
  expect(() => publish('tcp')).not.toThrow();
});

test('only the first route of a service and the removal of the last one replace its tasks', () => {
  const { store, context, apply, stored, create, update } = setUp();
  apply(networkCreation(store, { Name: 'ingress', Ingress: true }, context).transaction, create(web()));
  const replacesTasks = (Labels: Record<string, string>) => {
    const before = stored().Internal.SpecVersion;
    apply(update(web({}, { Labels })));
    return stored().Internal.SpecVersion !== before;
  };
  expect(replacesTasks(routeLabels({ host: 'a.test', port: 80 }))).toBe(true);
  expect(replacesTasks(routeLabels({ host: 'b.test', port: 80, sticky: 'true' }))).toBe(false);
  expect(replacesTasks({})).toBe(true);
});

const subnet = (Subnet: string): NetworkSpec => ({ IPAM: { Config: [{ Subnet }] } });
const vxlanIds = (list: string): NetworkSpec => ({ Options: { [VXLAN_OPTION]: list } });

test.each<[string, NetworkSpec, NetworkSpec, string]>([
  ['overlapping subnets', subnet('10.9.0.0/16'), subnet('10.9.1.0/24'), 'overlaps'],
  ['the same VXLAN ID', vxlanIds('77'), vxlanIds('77'), 'VXLAN ID 77'],
  ['the ingress role', { Ingress: true }, { Ingress: true }, 'ingress network'],
])('creates only one of two concurrent networks with %s', (_what, first, second, error) => {
  const { store, context, apply } = setUp();
  const create = (Name: string, spec: NetworkSpec) => networkCreation(store, { Name, ...spec }, context).transaction;
  const unrelated = create('c', { ...subnet('10.8.0.0/24'), ...vxlanIds('78') });
  expect(apply(create('a', first), create('b', second), unrelated)).toEqual([true, false, true]);
  expect(() => create('b', second)).toThrow(error);
});
