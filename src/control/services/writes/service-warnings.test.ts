import { expect, test } from 'vitest';
import type { Mount, ServiceSpec } from '../../../model/index.ts';
import { manualUpdateWarnings, serviceWarnings } from './service-warnings.ts';

const resources = (Reservations: object, Limits: object) =>
  serviceWarnings({ TaskTemplate: { Resources: { Reservations, Limits } } });

test('warns for each resource whose reservation exceeds its limit', () => {
  expect(resources({ NanoCPUs: 2e9, MemoryBytes: 200n }, { NanoCPUs: 1e9, MemoryBytes: 100 })).toEqual([
    '--reserve-cpu (2) is above --limit-cpu (1): nodes will reserve CPU that the task cannot use',
    '--reserve-memory (200 bytes) is above --limit-memory (100 bytes): nodes will reserve memory that the task cannot use',
  ]);
});

test('does not warn when there is no limit or the reservation is within it', () => {
  expect(resources({ NanoCPUs: 2e9 }, {})).toEqual([]);
  expect(resources({ NanoCPUs: 2e9, MemoryBytes: 5 }, { NanoCPUs: 2e9, MemoryBytes: 6 })).toEqual([]);
});

test('warns about aliases and attachment options that have no effect', () => {
  const Networks = [
    { Target: 'host', Aliases: ['www'] },
    { Target: 'bridge' },
    { Target: 'front', Aliases: ['www'], DriverOpts: { foo: 'bar' } },
  ];
  expect(serviceWarnings({ TaskTemplate: { Networks } })).toEqual([
    'aliases have no effect on the host network: use an overlay network for service discovery',
    'the network attachment option foo has no effect: remove it from driver-opt',
  ]);
});

const data: Mount = { Type: 'volume', Source: 'data', Target: '/data' };
const mounting = (mount: Mount, spec: ServiceSpec) =>
  serviceWarnings({ ...spec, TaskTemplate: { ContainerSpec: { Mounts: [mount] } } });

test('warns about start-first only with a writable local volume', () => {
  const spec = { UpdateConfig: { Order: 'start-first' } } as const;
  expect(mounting(data, spec)).toEqual([expect.stringContaining('use --update-order stop-first')]);
  expect(mounting({ ...data, ReadOnly: true }, spec)).toEqual([]);
});

test('warns when required volume affinity does not apply to any mount', () => {
  const spec = { Labels: { 'ruche.volume.affinity': 'require' } };
  const bind: Mount = { Type: 'bind', Source: '/srv', Target: '/data' };
  expect(mounting({ ...bind, Source: '/run' }, spec)).toEqual([
    expect.stringContaining('ruche.volume.affinity=require has no effect'),
  ]);
  expect(mounting(data, spec)).toEqual([]);
  expect(mounting(bind, {})).toEqual([]);
  expect(mounting(bind, { ...spec, Mode: { Global: {} } })).toEqual([]);
});

test('warns about the log limits that the embedded engine does not apply', () => {
  const LogDriver = { Name: 'fluentd', Options: { 'fluentd-async': 'true', 'fluentd-max-retries': '3' } };
  expect(serviceWarnings({ TaskTemplate: { LogDriver } })).toEqual([
    expect.stringContaining('fluentd-max-retries has no effect'),
  ]);
});

test('warns when required data gets a second writer or loses its protection', () => {
  const spec: ServiceSpec = {
    Labels: { 'ruche.volume.affinity': 'require' },
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'bind', Source: '/srv/db', Target: '/data' }] } },
  };
  expect(serviceWarnings({ ...spec, UpdateConfig: { Order: 'start-first' } })).toEqual([
    expect.stringContaining('host path /srv/db'),
  ]);
  const updating = (change: ServiceSpec) => manualUpdateWarnings(spec, { ...spec, ...change }).map(String);
  expect(updating({})).toEqual([]);
  expect(updating({ Mode: { Replicated: { Replicas: 2 } } })).toEqual([expect.stringContaining('its own copy')]);
  expect(updating({ Labels: {} })).toEqual([expect.stringContaining('can move away')]);
});
