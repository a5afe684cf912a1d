import { expect, test } from 'vitest';
import { cluster, put, serviceObject, write } from '../../../test/support/store/fixtures.ts';
import type { Service, ServiceSpec } from '../../model/index.ts';
import { INGRESS } from '../../model/index.ts';
import type { Precondition } from '../index.ts';

const ports = (...numbers: ReadonlyArray<readonly [number, ('ingress' | 'host')?]>): Partial<ServiceSpec> => ({
  EndpointSpec: {
    Ports: numbers.map(([PublishedPort, PublishMode = 'ingress']) => ({ Protocol: 'tcp', PublishedPort, PublishMode })),
  },
});

test('indexes services by both requested and allocated ports', () => {
  const store = cluster({ services: [{ spec: ports([80], [0]) }, { spec: ports([80, 'host'], [81, 'host']) }] });
  const findIds = (key: string) => [...store.find('service', 'port', key)].map(({ ID }) => ID);
  expect([findIds('tcp/80'), findIds('tcp/81'), findIds('udp/80'), findIds('tcp/0')]).toEqual([
    ['service1', 'service2'],
    ['service2'],
    [],
    [],
  ]);
  const [first] = store.list('service');
  const allocated: Service = {
    ...serviceObject(),
    ...first,
    Endpoint: { Ports: [{ Protocol: 'tcp', PublishedPort: 30_000 }] },
  };
  write(store, [put('service', allocated)]);
  expect(findIds('tcp/30000')).toEqual(['service1']);
  write(store, [{ kind: 'remove', table: 'service', id: 'service1' }]);
  expect([findIds('tcp/30000'), findIds('tcp/80')]).toEqual([[], ['service2']]);
});

test('portFree holds unless another service publishes the port in a conflicting mode', () => {
  const store = cluster({ services: [{ spec: ports([80], [8080, 'host']) }] });
  const isFree = (port: string, mode: 'ingress' | 'host', exceptId?: string) => {
    const precondition: Precondition = {
      kind: 'portFree',
      table: 'service',
      port,
      mode,
      ...(exceptId && { exceptId }),
    };
    const entry = {
      version: 1,
      epoch: 1,
      storeTime: 0,
      transactions: [{ preconditions: [precondition], changes: [] }],
    };
    return store.apply(store.index + 1, entry as never).outcomes[0]?.applied;
  };
  expect(isFree('tcp/80', 'ingress')).toBe(false);
  expect(isFree('tcp/80', 'host')).toBe(false);
  expect(isFree('tcp/80', 'ingress', 'service1')).toBe(true);
  expect(isFree('udp/80', 'ingress')).toBe(true);
  expect(isFree('tcp/8080', 'ingress')).toBe(false);
  expect(isFree('tcp/8080', 'host')).toBe(true);
});

test('an object is unused when no service references it', () => {
  const TaskTemplate = { Networks: [{ Target: 'net1' }] };
  const store = cluster({ services: [{ spec: { TaskTemplate } }] });
  const isUnused = (id: string) => {
    const preconditions: readonly Precondition[] = [{ kind: 'unused', table: 'network', id }];
    const entry = { version: 1, epoch: 1, storeTime: 0, transactions: [{ preconditions, changes: [] }] } as const;
    return store.apply(store.index + 1, entry).outcomes[0]?.applied;
  };
  expect([isUnused('net1'), isUnused('net2')]).toEqual([false, true]);
});

test('indexes templates by the networks that their tasks attach to', () => {
  const TaskTemplate = { Networks: [{ Target: 'net1' }], ContainerSpec: { Image: 'web:1' } };
  const store = cluster({
    services: [{ spec: { TaskTemplate } }, { spec: ports([80]) }, { spec: ports([80, 'host']) }],
  });
  const findIds = (network: string) =>
    [...store.find('template', 'network', network)].map(({ ServiceID }) => ServiceID);
  expect([findIds('net1'), findIds(INGRESS), findIds('net2')]).toEqual([['service1'], ['service2'], []]);
  write(store, [{ kind: 'remove', table: 'service', id: 'service1' }]);
  expect(findIds('net1')).toEqual([]);
});

test('a lookup that is read after a removal leaves the removed object out', () => {
  const store = cluster({ services: [{ spec: ports([80]) }] });
  const found = store.find('service', 'port', 'tcp/80');
  write(store, [{ kind: 'remove', table: 'service', id: 'service1' }]);
  expect([...found]).toEqual([]);
});
