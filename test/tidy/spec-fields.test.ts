// Every accepted option must take effect. These tests fail when a spec gains a field that no test accounts for.
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import {
  acceptServiceSpec,
  findUnsupportedField,
  networkCreateSchema,
  serviceSpecSchema,
  swarmSpecSchema,
  type TaskSpec,
} from '../../src/model/index.ts';
import { fieldsOf, type GoTypeInfo, goTypeInfo } from '../../src/model/json/schema.ts';
import { acceptSwarmSpec } from '../../src/model/settings/validate-cluster.ts';
import { mergeTasks, optionEffects } from '../support/task-options.ts';

/** The newest API version that Ruche serves. Clients cannot set newer fields. */
const API_MINOR = 51;
const TASK = 'service.TaskTemplate';
const CONTAINER = `${TASK}.ContainerSpec`;

const under = (parent: string, names: string) => names.split(' ').map((name) => `${parent}.${name}`);
const rollout = (name: string) => [`service.UpdateConfig.${name}`, `service.RollbackConfig.${name}`];
const mount = (options: object): TaskSpec => ({
  ContainerSpec: { Mounts: [{ Type: 'tmpfs', Target: '/t', ...options }] },
});

/** The parts of a task template that are always rejected, each with a sample and its error. */
const rejected: ReadonlyArray<readonly [path: string, task: TaskSpec, message: string]> = [
  ['PluginSpec', { PluginSpec: { Name: 'a' } }, 'the plugin runtime'],
  ['Runtime', { Runtime: 'attachment' }, 'unsupported runtime'],
  ['NetworkAttachmentSpec', { NetworkAttachmentSpec: { ContainerID: 'a' } }, 'NetworkAttachmentSpec'],
  [
    'Resources.Reservations.GenericResources.NamedResourceSpec',
    { Resources: { Reservations: { GenericResources: [{ NamedResourceSpec: { Kind: 'a', Value: 'b' } }] } } },
    'by count',
  ],
  ['ContainerSpec.Isolation', { ContainerSpec: { Isolation: 'process' } }, 'only supported on Windows'],
  [
    'ContainerSpec.Privileges.CredentialSpec',
    { ContainerSpec: { Privileges: { CredentialSpec: { File: 'a' } } } },
    'only exist on Windows',
  ],
  [
    'ContainerSpec.Configs.Runtime',
    { ContainerSpec: { Configs: [{ ConfigID: 'a', ConfigName: 'a', Runtime: {} }] } },
    'needs a File',
  ],
  ['ContainerSpec.Mounts.ImageOptions', mount({ ImageOptions: { Subpath: 'a' } }), 'do not apply'],
  ['ContainerSpec.Mounts.ClusterOptions', mount({ ClusterOptions: {} }), 'do not apply'],
];

/** The fields that are accepted although they have no effect, with the reason. */
const withoutEffect: Readonly<Record<string, string>> = {
  [`${CONTAINER}.Mounts.Consistency`]: 'Linux mounts are always consistent, which satisfies every value',
  'service.EndpointSpec.Ports.Name': 'it only describes the port',
  'network.CheckDuplicate': 'network names are always unique',
};

/** For each test file, maps a text in one of its tests to the fields whose effect or rejection that test observes. */
const observedBy: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  'test/e2e/services/task-options.test.ts': {
    'labels the container and its volume': [
      'service.Name',
      ...under(CONTAINER, 'Image Labels Mounts.VolumeOptions.Labels'),
    ],
    'sends the stop signal': under(CONTAINER, 'StopSignal StopGracePeriod'),
    'health checks time out': under(`${CONTAINER}.Healthcheck`, 'Timeout Retries'),
    'propagates mounts': [`${CONTAINER}.Mounts.BindOptions.Propagation`],
    'what the node cannot provide': [
      `${CONTAINER}.Mounts.VolumeOptions.Subpath`,
      ...under(`${CONTAINER}.Privileges.SELinuxContext`, 'User Role Type Level'),
    ],
    'rotates and compresses the logs': under(`${TASK}.LogDriver`, 'Name Options'),
  },
  'src/control/placement/scheduler/scheduler.test.ts': {
    "never exceeds a node's resources": under(`${TASK}.Resources.Reservations`, 'NanoCPUs MemoryBytes'),
    'reports an unsupported platform': under(`${TASK}.Placement.Platforms`, 'Architecture OS'),
    'the maximum replicas per node': [`${TASK}.Placement.MaxReplicas`],
    'spreads evenly over label values': [`${TASK}.Placement.Preferences.Spread.SpreadDescriptor`],
  },
  'src/control/replicas/restart/restart.test.ts': {
    'with condition on-failure': [`${TASK}.RestartPolicy.Condition`],
    'during the restart delay': [`${TASK}.RestartPolicy.Delay`],
    'enforces MaxAttempts': [`${TASK}.RestartPolicy.MaxAttempts`],
    'within the restart window': [`${TASK}.RestartPolicy.Window`],
  },
  // Updates and rollbacks run the same code. status.test.ts checks that a rollback selects its own settings.
  'src/control/services/update/update.test.ts': {
    'two slots at a time with a delay': [...rollout('Parallelism'), ...rollout('Delay')],
    'ignores a failure after the monitor period': rollout('Monitor'),
    'up to the maximum failure ratio': rollout('MaxFailureRatio'),
    'failure action continue': rollout('FailureAction'),
    'a new constraint moves only the tasks': [`${TASK}.Placement.Constraints`],
  },
  'src/control/services/update/start-first.test.ts': {
    'stops the old task once the new one is running': rollout('Order'),
  },
  'src/control/services/update/deadline.test.ts': { 'when a new task misses the deadline': ['service.Labels'] },
  'src/control/services/replicated/replicated.test.ts': {
    'scales down to one task': ['service.Mode.Replicated.Replicas'],
  },
  'src/control/services/global/global.test.ts': { 'one task per node': ['service.Mode.Global'] },
  'src/control/services/jobs/global.test.ts': { 'completes once on each node': ['service.Mode.GlobalJob'] },
  'src/control/services/jobs/replicated.test.ts': {
    'runs five completions, two at a time': under('service.Mode.ReplicatedJob', 'MaxConcurrent TotalCompletions'),
  },
  'src/model/service/service-rules.test.ts': {
    'a forced update': [`${TASK}.ForceUpdate`],
    'top-level networks are only accepted before API 1.44': under('service.Networks', 'Target Aliases DriverOpts'),
  },
  'test/e2e/network/specs.test.ts': {
    'Subnet, IPRange, Gateway and AuxiliaryAddresses': [
      `${TASK}.Networks.Target`,
      ...under('network', 'Name Driver'),
      ...under('network.IPAM.Config', 'Subnet IPRange Gateway AuxiliaryAddresses'),
    ],
    'the MTU option': ['network.Options'],
    EnableIPv6: ['network.EnableIPv6'],
    'a network without Internal': ['network.Internal'],
    'only an attachable network': ['network.Attachable'],
    'the VXLAN ID and labels take effect': ['network.Labels'],
    '--ipam-driver other': ['network.IPAM.Driver'],
    '--ipam-opt': ['network.IPAM.Options'],
    '--ingress': ['network.Ingress'],
    Aliases: [`${TASK}.Networks.Aliases`],
    'driver-opt=': [`${TASK}.Networks.DriverOpts`],
    'the endpoint mode dnsrr': ['service.EndpointSpec.Mode'],
    'ingress, host-mode and automatic ports': under(
      'service.EndpointSpec.Ports',
      'TargetPort PublishedPort PublishMode',
    ),
  },
  'test/e2e/network/mesh.test.ts': { 'routes a UDP flow to a task': ['service.EndpointSpec.Ports.Protocol'] },
  'src/model/address/address.test.ts': { 'EnableIPv4: false, EnableIPv6: true': ['network.EnableIPv4'] },
  'test/e2e/network/ports.test.ts': {
    '--config-from': under('network', 'Scope ConfigOnly ConfigFrom.Network'),
  },
  // That test has its own check that each of these fields is in one of its tables.
  'test/e2e/cluster/swarm-spec.test.ts': {
    'covers every field of the swarm spec': under(
      'swarm',
      'Name Labels Orchestration.TaskHistoryRetentionLimit Raft.SnapshotInterval Raft.KeepOldSnapshots Raft.ElectionTick Raft.HeartbeatTick Dispatcher.HeartbeatPeriod CAConfig.NodeCertExpiry CAConfig.ExternalCAs CAConfig.SigningCACert CAConfig.SigningCAKey CAConfig.ForceRotate EncryptionConfig.AutoLockManagers',
    ),
  },
  'src/replication/driver/raft-driver.test.ts': { 'slowFollowers: 2': ['swarm.Raft.LogEntriesForSlowFollowers'] },
  'test/tidy/spec-fields.test.ts': { 'rejects a default log driver': ['swarm.TaskDefaults.LogDriver'] },
};

/** Returns the paths of a schema's innermost fields. With `value`, returns only those that it sets. */
function leaves(path: string, info: GoTypeInfo, ...value: [] | [unknown]): string[] {
  if ((info.since ?? 0) > API_MINOR || (value.length > 0 && value[0] === undefined)) return [];
  if (info.items !== undefined) {
    const item = goTypeInfo(info.items);
    return Array.isArray(value[0]) ? value[0].flatMap((one) => leaves(path, item, one)) : leaves(path, item);
  }
  if (fieldsOf(info).length === 0) return [path];
  return fieldsOf(info).flatMap(([name, field]) =>
    value.length === 0
      ? leaves(`${path}.${name}`, field)
      : leaves(`${path}.${name}`, field, Reflect.get(Object(value[0]), name)),
  );
}

test('every field of the service, network and swarm specs has a test of its effect or is rejected', () => {
  const schemas = { service: serviceSpecSchema, network: networkCreateSchema, swarm: swarmSpecSchema };
  const fields = Object.entries(schemas).flatMap(([name, schema]) => leaves(name, goTypeInfo(schema)));
  const effects = Object.values(optionEffects({ directory: '/', secretId: 'a', configId: 'b' })).flat();
  const accounted = [
    ...effects.flatMap(({ task }) => leaves('service', goTypeInfo(serviceSpecSchema), { TaskTemplate: task })),
    ...rejected.map(([path]) => `${TASK}.${path}`),
    ...Object.keys(withoutEffect),
    ...Object.values(observedBy).flatMap((tests) => Object.values(tests).flat()),
  ];
  const covers = (path: string, field: string) => `${field}.`.startsWith(`${path}.`);
  expect({
    untested: fields.filter((field) => !accounted.some((path) => covers(path, field))),
    unknown: accounted.filter((path) => !fields.some((field) => covers(path, field))),
  }).toEqual({ untested: [], unknown: [] });
});

test.each(Object.entries(observedBy))('%s still has the tests that account for fields', (file, tests) => {
  const source = readFileSync(file, 'utf8');
  expect(Object.keys(tests).filter((text) => !source.includes(text))).toEqual([]);
});

test.each(rejected)('rejects TaskTemplate.%s', (_path, task, message) => {
  const create = () => {
    const TaskTemplate = mergeTasks({ ContainerSpec: { Image: 'a' } }, task);
    const unsupported = findUnsupportedField(acceptServiceSpec({ Name: 'web', TaskTemplate }, API_MINOR));
    if (unsupported !== undefined) throw new Error(unsupported);
  };
  expect(create).toThrow(message);
});

test('rejects a default log driver for the swarm', () => {
  expect(() => acceptSwarmSpec({ TaskDefaults: { LogDriver: { Name: 'none' } } })).toThrow('set --log-driver');
});
