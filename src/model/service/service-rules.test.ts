import { describe, expect, test } from 'vitest';
import {
  acceptServiceSpec,
  canKeepTask,
  canonicalServiceSpec,
  checkPortConflicts,
  checkReferencesExist,
  checkUnused,
  decodeJson,
  equalCanonical,
  findUnsupportedField,
  isImageName,
  type Node,
  type NodeId,
  type ServiceId,
  type ServiceSpec,
  secretReferences,
  serviceSpecSchema,
  type TaskSpec,
  type TaskTemplate,
  templateDifference,
} from '../index.ts';

const service = (overrides: ServiceSpec = {}): ServiceSpec => ({
  Name: 'web',
  TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
  ...overrides,
});
const canKeep = (old: TaskTemplate, current: TaskTemplate, node: Node | undefined) =>
  canKeepTask(templateDifference(old, current), current, node);
const accepted = (spec: ServiceSpec) => acceptServiceSpec(spec, 51);

describe('ports', () => {
  const portOwner = (PublishMode: 'ingress' | 'host') => ({
    ID: 'id1' as ServiceId,
    Spec: accepted(service({ EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080, PublishMode }] } })),
  });
  const specWithPort = (port: object) => accepted(service({ EndpointSpec: { Ports: [{ TargetPort: 80, ...port }] } }));

  test('in ingress mode conflict with both modes', () => {
    const text = "port '8080' is already in use by service 'web' (id1) as an ingress port";
    expect(() => checkPortConflicts(specWithPort({ PublishedPort: 8080 }), [portOwner('ingress')])).toThrow(text);
    expect(() =>
      checkPortConflicts(specWithPort({ PublishedPort: 8080, PublishMode: 'host' }), [portOwner('ingress')]),
    ).toThrow(text);
  });

  test('in host mode conflict with ingress mode only', () => {
    expect(() => checkPortConflicts(specWithPort({ PublishedPort: 8080 }), [portOwner('host')])).toThrow(
      'as a host-published port',
    );
    expect(() =>
      checkPortConflicts(specWithPort({ PublishedPort: 8080, PublishMode: 'host' }), [portOwner('host')]),
    ).not.toThrow();
  });

  test('that were allocated also conflict, but other protocols and dynamic ports do not', () => {
    const Ports = [{ TargetPort: 80, PublishedPort: 30000, Protocol: 'tcp', PublishMode: 'ingress' } as const];
    const dynamic = { ID: 'id2' as ServiceId, Spec: specWithPort({}), Endpoint: { Ports } };
    expect(() => checkPortConflicts(specWithPort({ PublishedPort: 30000 }), [dynamic])).toThrow("port '30000'");
    expect(() => checkPortConflicts(specWithPort({ PublishedPort: 30000, Protocol: 'udp' }), [dynamic])).not.toThrow();
    expect(() => checkPortConflicts(specWithPort({}), [dynamic])).not.toThrow();
  });
});

test('accepts the maximum number of replicas and rejects more', () => {
  const withReplicas = (Replicas: number | bigint) => accepted(service({ Mode: { Replicated: { Replicas } } }));
  expect(withReplicas(100_000).Mode).toEqual({ Replicated: { Replicas: 100_000 } });
  expect(() => withReplicas(4_294_967_295)).toThrow('a service may have at most 100000 replicas, not 4294967295');
  expect(() => withReplicas(2n ** 63n - 1n)).toThrow('not 9223372036854775807');
  expect(() => withReplicas(2n ** 63n)).toThrow('Number of replicas must be non-negative');
});

test('lists all missing references in the error', () => {
  const File = { Name: 'a' };
  const container = {
    Secrets: [
      { SecretID: 'x', SecretName: 'n1', File },
      { SecretID: 'y', SecretName: 'n2', File },
    ],
  };
  const references = secretReferences(container);
  expect(() => checkReferencesExist('secret', references, () => false)).toThrow('secrets not found: n1, n2');
  expect(() => checkReferencesExist('secret', references, ({ id }) => id === 'x')).toThrow('secret not found: n2');
  expect(() => checkReferencesExist('secret', references, () => true)).not.toThrow();
});

test('rejects removing a config that services use', () => {
  const using = (Name: string, ConfigID: string) => ({
    Spec: { Name, TaskTemplate: { ContainerSpec: { Configs: [{ ConfigID, ConfigName: 'n', File: { Name: 'f' } }] } } },
  });
  const services = [using('a', 'x'), using('b', 'x'), using('c', 'y')];
  const remove = (id: string) => checkUnused('config', { id, name: 'n' }, services);
  expect(() => remove('x')).toThrow("config 'n' is in use by the following services: a, b");
  expect(() => remove('y')).toThrow("config 'n' is in use by the following service: c");
  expect(() => remove('z')).not.toThrow();
  expect(() => checkUnused('secret', { id: 'x', name: 'n' }, services)).not.toThrow();
});

describe('fields newer than the client', () => {
  const container = { Image: 'a', CapabilityAdd: ['NET_RAW'], Sysctls: { a: 'b' }, OomScoreAdj: 5 };
  const sent = service({
    TaskTemplate: { ContainerSpec: container },
    Mode: { ReplicatedJob: {} },
    Networks: [{ Target: 'n' }],
  });

  test('are dropped', () => {
    const forVersion = (minor: number) => canonicalServiceSpec(sent, minor);
    expect(forVersion(39).TaskTemplate?.ContainerSpec).toEqual({ Image: 'a' });
    expect(forVersion(40).TaskTemplate?.ContainerSpec).toEqual({ Image: 'a', Sysctls: { a: 'b' } });
    expect(forVersion(51).TaskTemplate?.ContainerSpec).toEqual(container);
    expect(forVersion(40).Mode).toEqual({ Replicated: { Replicas: 1 } });
    expect(forVersion(41).Mode).toEqual({ ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } });
  });

  test('are dropped before validation', () => {
    const twoModes = service({ Mode: { Global: {}, GlobalJob: {} } });
    expect(acceptServiceSpec(twoModes, 40).Mode).toEqual({ Global: {} });
    expect(() => acceptServiceSpec(twoModes, 41)).toThrow('must specify only one service mode');
  });

  test('top-level networks are only accepted before API 1.44', () => {
    expect(canonicalServiceSpec(sent, 43).Networks).toEqual([{ Target: 'n' }]);
    expect(canonicalServiceSpec(sent, 44).Networks).toBeUndefined();
    const both = { ...sent, TaskTemplate: { ...sent.TaskTemplate, Networks: [{ Target: 'm' }] } };
    expect(canonicalServiceSpec(both, 43).Networks).toBeUndefined();
  });
});

test('equivalent specs have the same canonical form', () => {
  const texts = [
    '{"Name":"a","TaskTemplate":{"ContainerSpec":{"Image":"x"}}}',
    '{"Name":"a","Labels":{},"TaskTemplate":{"ContainerSpec":{"Image":"x","Env":[],"Labels":null,"Isolation":"DEFAULT","TTY":false},"ForceUpdate":0,"Runtime":"container"},"Mode":{"Replicated":{}},"Networks":[]}',
  ];
  const [first, second] = texts.map((text) => accepted(decodeJson(serviceSpecSchema, text)));
  expect(equalCanonical(first, second)).toBe(true);
  expect(equalCanonical(first, { ...second, Labels: { a: 'b' } })).toBe(false);
});

describe('an existing task', () => {
  const template = (Spec: TaskSpec, overrides: Partial<TaskTemplate> = {}): TaskTemplate => ({
    ServiceID: 's' as ServiceId,
    SpecVersion: 1,
    ServiceName: 'web',
    Spec,
    Internal: { Revision: 1 },
    ...overrides,
  });
  const old = template({ ContainerSpec: { Image: 'a', Env: ['A', 'B'] } });
  const node: Node = {
    ID: 'n' as NodeId,
    Version: { Index: 1 },
    CreatedAt: '',
    UpdatedAt: '',
    Spec: { Labels: { zone: 'a' } },
    Status: { State: 'ready' },
    Internal: { Revision: 1, Role: 'worker', Membership: 'accepted' },
  };

  test("is kept when only its service's name, labels and credentials change", () => {
    const changed = template(old.Spec, {
      ServiceName: 'x',
      ServiceLabels: { a: 'b' },
      Credentials: { RegistryAuth: 'r' },
    });
    expect(canKeep(old, changed, node)).toBe(true);
  });

  test('is kept when its node satisfies the new constraints', () => {
    const placed = (constraint: string) => template({ ...old.Spec, Placement: { Constraints: [constraint] } });
    expect(templateDifference(old, placed('node.labels.zone==a'))).toBe('placement');
    expect(canKeep(old, placed('node.labels.zone==a'), node)).toBe(true);
    expect(canKeep(old, placed('node.labels.zone==b'), node)).toBe(false);
    expect(canKeep(placed('node.labels.zone==b'), old, node)).toBe(true);
    expect(canKeep(old, placed('node.labels.zone==a'), undefined)).toBe(false);
  });

  test.each([
    ['a changed environment', template({ ContainerSpec: { Image: 'a', Env: ['B', 'C'] } })],
    ['a forced update', template({ ...old.Spec, ForceUpdate: 1 })],
    ['a changed endpoint spec', template(old.Spec, { EndpointSpec: { Mode: 'dnsrr' } })],
  ])('is replaced after %s', (_name, changed) => {
    expect(canKeep(old, changed, node)).toBe(false);
  });
});

describe('unsupported features', () => {
  test('are reported by name', () => {
    const withTask = (overrides: TaskSpec) =>
      accepted(service({ TaskTemplate: { ...service().TaskTemplate, ...overrides } }));
    const mounting = (type: 'cluster' | 'npipe') =>
      withTask({ ContainerSpec: { Image: 'a', Mounts: [{ Type: type, Source: 's', Target: '/t' }] } });
    expect(findUnsupportedField(mounting('cluster'))).toContain('--mount type=cluster');
    expect(findUnsupportedField(mounting('npipe'))).toContain('--mount type=npipe');
  });

  test('are not reported for ordinary services', () => {
    expect(findUnsupportedField(accepted(service()))).toBeUndefined();
    expect(findUnsupportedField(accepted(service({ Networks: [{ Target: 'n' }] })))).toBeUndefined();
    expect(findUnsupportedField(accepted(service({ Mode: { Global: {} } })))).toBeUndefined();
    expect(findUnsupportedField(accepted(service({ Mode: { GlobalJob: {} } })))).toBeUndefined();
  });
});

describe('health checks', () => {
  const checked = (Test: string[]) => () =>
    accepted(service({ TaskTemplate: { ContainerSpec: { Image: 'a', Healthcheck: { Test } } } }));

  test('are accepted for every type, and when the command comes from the image', () => {
    for (const test of [['NONE'], ['CMD', 'true'], ['CMD-SHELL', 'true || false'], []])
      expect(checked(test)).not.toThrow();
  });

  test('are rejected if they could never run', () => {
    expect(checked(['FOO', 'x'])).toThrow('unknown health check type "FOO": use CMD, CMD-SHELL or NONE');
    expect(checked(['CMD'])).toThrow('a health check of type CMD needs a command');
  });
});

describe('image names', () => {
  test.each([
    'busybox',
    'a/b:1',
    'host:5000/a',
    'localhost/a',
    'UPPER/a',
    'a@sha256:'.concat('a'.repeat(64)),
    'x.y/z__a-b.c',
  ])('accepts %s', (name) => expect(isImageName(name)).toBe(true));
  test.each([
    '',
    'A',
    'a b',
    ':x',
    'a:',
    'a@sha256:x',
    'a::b',
    'http://a/b',
    '-a',
    'a/',
    'b'.repeat(300),
    'a'.repeat(64),
  ])('rejects %j', (name) => expect(isImageName(name)).toBe(false));
});
