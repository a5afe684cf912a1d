import { expect, test } from 'vitest';
import { hasNetAdmin } from '../service/policies.ts';
import type { ServiceSpec, TaskSpec } from '../spec/service-spec.ts';
import { labelPrivileges } from './check.ts';
import { acceptContainerLabels } from './container.ts';
import { containerOptionLabels } from './container-options.ts';
import { devicesType, formatGpuRequest, gpusType } from './option-types.ts';

function accept(options: Readonly<Record<string, string>>, task: TaskSpec = {}, rest: ServiceSpec = {}): ServiceSpec {
  const Labels = Object.fromEntries(Object.entries(options).map(([name, value]) => [`ruche.container.${name}`, value]));
  return acceptContainerLabels({
    ...rest,
    TaskTemplate: { ...task, ContainerSpec: { ...task.ContainerSpec, Labels } },
  });
}

test('parses all forms of a device', () => {
  expect(devicesType.parse('/dev/a, /dev/b:r,/dev/c:/c,/dev/d:/dev/e:rw')).toEqual([
    { source: '/dev/a', target: '/dev/a', permissions: 'rwm' },
    { source: '/dev/b', target: '/dev/b', permissions: 'r' },
    { source: '/dev/c', target: '/c', permissions: 'rwm' },
    { source: '/dev/d', target: '/dev/e', permissions: 'rw' },
  ]);
});

test.each(['all', '2', 'device=0:1', 'a.com/gpu:all', 'a.com/gpu:2', 'a.com/gpu=GPU-1'])(
  'parses the GPUs %s',
  (text) => {
    expect(gpusType.parse(text)?.map(formatGpuRequest)).toEqual([text]);
  },
);

test.each([
  ['devices', ''],
  ['devices', '/etc/passwd'],
  ['devices', '/devices/a'],
  ['devices', '/dev/fuse/../sda'],
  ['devices', '/dev//fuse'],
  ['devices', '/dev/fuse:../x'],
  ['devices', '/dev/fuse:/a:rwx'],
  ['devices', '/dev/fuse,'],
  ['devices', Array(65).fill('/dev/a').join()],
  ['device-cgroup-rules', 'c 1:3 rwm\na *:* rwm'],
  ['pid', 'container:blog_web.1'],
  ['ipc', 'container:blog_web.1'],
  ['security-opt', 'seccomp=/etc/shadow'],
  ['security-opt', 'apparmor=a b'],
  ['shm-size', '-1'],
  ['cpuset-cpus', '3-1'],
  ['memory-swappiness', '101'],
  ['gpus', '0'],
  ['gpus', 'nvidia=1'],
  ['publish-addresses', '0.0.0.0'],
  ['publish-addresses', '127.1:80'],
  ['publish-addresses', '127.000.000.001'],
  ['publish-addresses', '[::1]:80'],
  ['publish-addresses', '127.0.0.1:90-80'],
])('rejects %s=%j', (name, value) => {
  expect(() => accept({ [name]: value })).toThrow(/must be/);
});

test.each([
  ['privileged', 'true', ['privileged']],
  ['device-cgroup-rules', 'b *:* rwm', ['privileged']],
  ['devices', '/dev/fuse, /dev/sda:/dev/fuse', ['host-device:/dev/fuse', 'host-device:/dev/sda']],
  ['pid', 'host', ['host-namespace:pid']],
  ['ipc', 'host', ['host-namespace:ipc']],
  ['ipc', 'none', []],
  ['security-opt', 'systempaths=unconfined', ['security-options']],
  ['gpus', '1', ['devices']],
  ['publish-addresses', '127.0.0.1:80,192.0.2.1:80', ['host-address:192.0.2.1']],
])('%s=%s needs the privileges %j', (name, value, privileges) => {
  expect(labelPrivileges(`ruche.container.${name}`, value)).toEqual(privileges);
});

test('the privilege label grants no container option', () => {
  expect(Object.values(containerOptionLabels).map(({ privilege }) => privilege)).not.toContain('label');
});

test('rejects options that could not take effect', () => {
  const limited = { Resources: { Limits: { MemoryBytes: 2 ** 30 } } };
  expect(() => accept({ 'memory-swap': '2g' }, limited)).not.toThrow();
  expect(() => accept({ 'memory-swap': '2g' })).toThrow('set a memory limit');
  expect(() => accept({ 'memory-swap': '512m' }, limited)).toThrow('set a memory limit');
  expect(() => accept({ ipc: 'host', 'shm-size': '1g' })).toThrow('no /dev/shm of its own');
  expect(() => accept({ ipc: 'host' }, { ContainerSpec: { Sysctls: { 'kernel.shmmax': '1' } } })).toThrow('the node');
  expect(() => accept({ 'security-opt': 'apparmor=a,apparmor=b' })).toThrow('only one AppArmor profile');
});

test('rejects a host address whenever its port would stay public', () => {
  const publishing = (PublishMode: 'host' | 'ingress'): ServiceSpec => ({
    EndpointSpec: { Ports: [{ Protocol: 'tcp', PublishedPort: 80, TargetPort: 80, PublishMode }] },
  });
  const on = (value: string) => ({ 'publish-addresses': value });
  expect(() => accept(on('127.0.0.1:80'), {}, publishing('host'))).not.toThrow();
  for (const value of ['127.0.0.1', '127.0.0.1:80'])
    expect(() => accept(on(value), {}, publishing('ingress'))).toThrow('on all addresses');
  for (const value of ['127.0.0.1:81', '127.0.0.1:80/udp'])
    expect(() => accept(on(value), {}, publishing('host'))).toThrow('matches no published port');
  expect(() => accept(on('127.0.0.1'), { Networks: [{ Target: 'host' }] }, publishing('host'))).toThrow('host network');
});

test('a privileged container has NET_ADMIN, unless its label is ignored', () => {
  expect(hasNetAdmin(accept({ privileged: 'true' }).TaskTemplate?.ContainerSpec)).toBe(true);
  expect(hasNetAdmin({ Labels: { 'ruche.container.privileged': 'true' } })).toBe(false);
});
