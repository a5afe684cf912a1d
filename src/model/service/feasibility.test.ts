import { expect, test } from 'vitest';
import { acceptContainerLabels } from '../labels/container.ts';
import type { ContainerSpec, Mount } from '../spec/container-spec.ts';
import type { TaskSpec } from '../spec/service-spec.ts';
import { acceptServiceSpec } from './validate.ts';

const accept = (task: TaskSpec) =>
  acceptServiceSpec(
    { Name: 'web', TaskTemplate: { ...task, ContainerSpec: { Image: 'a', ...task.ContainerSpec } } },
    51,
  );
const container = (ContainerSpec: ContainerSpec): TaskSpec => ({ ContainerSpec });
const mount = (options: Mount) => container({ Mounts: [{ Type: 'volume', Source: 'v1', Target: '/t', ...options }] });
const bind = (options: Mount) => mount({ Type: 'bind', Source: '/s', ...options });
const volumes = (length: number, options: Mount = {}) =>
  container({
    Mounts: Array.from({ length }, (_, at) => ({ Type: 'volume', Source: `v${at}`, Target: `/${at}`, ...options })),
  });
const log = (Options: Record<string, string>, Name = 'json-file'): TaskSpec => ({ LogDriver: { Name, Options } });

test.each<[string, TaskSpec]>([
  ['at least 6MiB', { Resources: { Limits: { MemoryBytes: 5 * 1024 * 1024 } } }],
  ['at most 256 placement constraints', { Placement: { Constraints: Array(257).fill('node.role==worker') } }],
  ['at most 256 networks', { Networks: Array(257).fill({ Target: 'net' }) }],
  ['at most 256 mounts', volumes(257, { ReadOnly: true })],
  ['at most 64 volumes', volumes(65)],
  ['at most 1024 characters', { Placement: { Constraints: [`node.id==${'a'.repeat(1024)}`] } }],
  ['at least 0.01', { Resources: { Limits: { NanoCPUs: 5_000_000 } } }],
  ['unknown log option max-files', log({ 'max-files': '3' }, 'local')],
  ['use a size such as 10m', log({ 'max-size': '-1' })],
  ['use true or false', log({ compress: 'yes' })],
  ['requires a max-file of 2 or more', log({ compress: 'true', 'max-file': '1' })],
  ['requires mode=non-blocking', log({ 'max-buffer-size': '1m' })],
  ['must be an absolute path', container({ Dir: 'app' })],
  ['longer than 64 characters', container({ Hostname: 'h'.repeat(65) })],
  ['between -1000 and 1000', container({ OomScoreAdj: -1001 })],
  ['invalid stop signal', container({ StopSignal: 'SIGRTMIN+40' })],
  ['is not namespaced', container({ Sysctls: { 'kernel.shm_next_id': '1' } })],
  ['invalid host "db 10.0.0.1"', container({ Hosts: ['db 10.0.0.1'] })],
  ['requires a JSON profile', container({ Privileges: { Seccomp: { Mode: 'custom', Profile: btoa('{') } } })],
  ['requires the seccomp mode custom', container({ Privileges: { Seccomp: { Profile: btoa('{}') } } })],
  ['both disable labeling', container({ Privileges: { SELinuxContext: { Disable: true, Level: 's0' } } })],
  ['duplicate mount point: /t', container({ Mounts: ['/t', '/t/'].map((Target) => ({ Type: 'tmpfs', Target })) })],
  ['TmpfsOptions do not apply', mount({ TmpfsOptions: { SizeBytes: 1 } })],
  ['BindOptions do not apply', mount({ BindOptions: { Propagation: 'rshared' } })],
  ['has no option path', mount({ VolumeOptions: { DriverConfig: { Options: { path: '/a' } } } })],
  ['relative path inside the volume', mount({ VolumeOptions: { Subpath: 'a/../..' } })],
  ['"v" is not a valid name', mount({ Source: 'v' })],
  ['"./data" is not a valid name', mount({ Source: './data' })],
  ['"web $(id)" is not a valid name', mount({ Source: '{{.Service.Name}} $(id)' })],
  ['require ReadOnly', bind({ BindOptions: { ReadOnlyForceRecursive: true } })],
])('rejects a task template that no node could run: %s', (message, task) => {
  expect(() => accept(task)).toThrow(message);
});

test.each<[string, TaskSpec]>([
  ['host-gateway and IPv6 hosts', container({ Hosts: ['host-gateway a', '[::1] b', 'fd00::1 c d'] })],
  ['a templated bind source', bind({ Source: '{{.Node.Hostname}}' })],
  [
    'all bind options',
    bind({
      ReadOnly: true,
      BindOptions: { Propagation: 'rshared', CreateMountpoint: true, ReadOnlyNonRecursive: true },
    }),
  ],
  [
    'the options of a volume plugin',
    mount({ VolumeOptions: { DriverConfig: { Name: 'rclone', Options: { path: '/a' } } } }),
  ],
  ['a templated volume name', mount({ Source: '{{.Service.Name}}' })],
  ['any name for a volume plugin', mount({ Source: 'a/b', VolumeOptions: { DriverConfig: { Name: 's3fs' } } })],
  ['the options of other log drivers', log({ 'gelf-address': 'udp://a:1' }, 'gelf')],
  ['log options without a driver', { LogDriver: { Options: { 'gelf-address': 'udp://a:1' } } }],
])('accepts and stores %s', (_name, task) => {
  expect(accept(task).TaskTemplate).toMatchObject(task);
});

test('rejects a service label that is set only on the container, where it would have no effect', () => {
  const Labels = { 'ruche.volume.affinity': 'require' };
  expect(() => acceptContainerLabels(accept(container({ Labels })))).toThrow('deploy.labels');
  const TaskTemplate = container({ Image: 'a', Labels });
  expect(() => acceptContainerLabels(acceptServiceSpec({ Name: 'web', Labels, TaskTemplate }, 51))).not.toThrow();
  const relaxed = { 'ruche.volume.affinity': 'prefer' };
  expect(() =>
    acceptContainerLabels(acceptServiceSpec({ Name: 'web', Labels: relaxed, TaskTemplate }, 51)),
  ).not.toThrow();
  expect(() => acceptContainerLabels(accept(container({ Labels: { 'traefik.enable': 'true' } })))).not.toThrow();
});

test('only distinct writable volumes count as data', () => {
  for (const task of [volumes(64), volumes(100, { ReadOnly: true }), volumes(100, { Source: 'shared' })])
    expect(() => accept(task)).not.toThrow();
});

test('checks the name of a volume with the labels that its template reads', () => {
  const Source = 'data-{{index .Service.Labels "x"}}';
  const TaskTemplate = { ContainerSpec: { Image: 'a', Mounts: [{ Type: 'volume', Source, Target: '/t' } as const] } };
  const withLabel = (x: string) => acceptServiceSpec({ Name: 'web', Labels: { x }, TaskTemplate }, 51);
  expect(withLabel('eu').Labels).toEqual({ x: 'eu' });
  expect(() => withLabel('/../a')).toThrow('"data-/../a" is not a valid name');
});
