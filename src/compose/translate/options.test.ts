import { expect, test } from 'vitest';
import { problemsIn, stackOf } from '../../../test/support/compose-model.ts';
import { serviceCase } from '../../../test/support/compose-projects.ts';

const PREFIX = 'ruche.container.';
const specOf = (keys: string) => stackOf(serviceCase(keys)).services.find(({ key }) => key === 'app')?.spec ?? {};

function optionsOf(keys: string): Record<string, string> {
  const labels = Object.entries(specOf(keys).TaskTemplate?.ContainerSpec?.Labels ?? {});
  return Object.fromEntries(
    labels.filter(([name]) => name.startsWith(PREFIX)).map(([name, value]) => [name.slice(PREFIX.length), value]),
  );
}

const reserving = (request: string) => `deploy: {resources: {reservations: {devices: [${request}]}}}`;

test.each([
  ['privileged: true', { privileged: 'true' }],
  ['privileged: false', {}],
  ['devices: [/dev/dri/, "/dev/a:/dev/b:r"]', { devices: '/dev/dri,/dev/a:/dev/b:r' }],
  ['device_cgroup_rules: ["c 1:3 mr", "a 7:* rmw"]', { 'device-cgroup-rules': 'c 1:3 mr,a 7:* rmw' }],
  ['shm_size: 1k\npid: host\ncpuset: "0,1"', { 'shm-size': '1024', pid: 'host', 'cpuset-cpus': '0,1' }],
  ['shm_size: 1g\nipc: host', { ipc: 'host' }],
  ['ipc: shareable', {}],
  ['mem_limit: 1g\nmemswap_limit: 1g\nmem_swappiness: 0', { 'memory-swap': '1073741824', 'memory-swappiness': '0' }],
  ['security_opt: ["apparmor:a", systempaths=unconfined]', { 'security-opt': 'apparmor=a,systempaths=unconfined' }],
  ['gpus: all', { gpus: 'all' }],
  ['devices: [a.com/fpga=0]', { gpus: 'a.com/fpga=0' }],
  ['devices: ["nvidia.com/gpu=0:1"]', { gpus: 'nvidia.com/gpu=0:1' }],
  [reserving('{capabilities: [gpu], count: 2}'), { gpus: '2' }],
  [reserving('{capabilities: [gpu], device_ids: ["1"]}'), { gpus: 'device=1' }],
  [reserving('{capabilities: [gpu], driver: cdi, device_ids: [a.com/gpu=all]}'), { gpus: 'a.com/gpu=all' }],
  [`runtime: nvidia\n${reserving('{capabilities: [gpu], driver: nvidia, count: 1}')}`, { gpus: 'nvidia.com/gpu:1' }],
  ['runtime: nvidia\nenvironment: ["NVIDIA_VISIBLE_DEVICES=0,2"]', { gpus: 'nvidia.com/gpu=0,nvidia.com/gpu=2' }],
  ['ports: ["127.0.0.1:10000-19999:10000-19999/udp"]', { 'publish-addresses': '127.0.0.1:10000-19999/udp' }],
  ['ports: ["127.0.0.1:100-1999:100-1999"]', { 'publish-addresses': '127.0.0.1:100-1999/tcp' }],
  [
    'ports: ["127.0.0.1:2:2", "127.0.0.1:2:2/udp", "127.0.0.1:1:1", "127.0.0.1::3", "127.0.0.1:4:4"]',
    { 'publish-addresses': '127.0.0.1:1-2/tcp,127.0.0.1:4/tcp,127.0.0.1:2/udp,127.0.0.1:0/tcp' },
  ],
  ['ports: ["127.0.0.1::80", "8080:80"]', { 'publish-addresses': '127.0.0.1:0/tcp' }],
  [
    'ports: ["127.0.0.1:53:53", "[::1]:53:53", "192.0.2.1:53:53"]',
    { 'publish-addresses': '127.0.0.1:53/tcp,192.0.2.1:53/tcp' },
  ],
])('translates %j', (keys, options) => {
  expect(optionsOf(keys)).toEqual(options);
});

test('only the port that has an address leaves the routing mesh', () => {
  expect(specOf('ports: ["127.0.0.1:5432:5432", "80:80"]').EndpointSpec?.Ports).toMatchObject([
    { PublishedPort: 80, PublishMode: 'ingress' },
    { PublishedPort: 5432, PublishMode: 'host' },
  ]);
});

test('an update first stops a task that holds a device', () => {
  const labels = ['labels: [ruche.container.gpus=1]', 'labels: [ruche.container.devices=/dev/ttyUSB0]'];
  for (const keys of ['gpus: all', 'devices: [/dev/ttyUSB0]', ...labels])
    expect(specOf(keys).UpdateConfig, keys).toBeUndefined();
});

test.each(['"127.0.0.1::1-500"', '"127.0.0.1:1-500:1-500"', '"1-500:1-500", "[::1]:1-500:1-500"'])(
  'the ports %s get one note about their address',
  (ports) => {
    const { notes } = stackOf(serviceCase(`ports: [${ports}]`));
    expect(notes.filter(({ message }) => /host-mode|IPv6/.test(message))).toHaveLength(1);
  },
);

test.each([
  ['devices: ["/dev/fuse,/dev/sda"]', 'devices[0]'],
  ['devices: [/etc/passwd]', 'devices[0]'],
  ['devices: ["a.com/fpga=0:/dev/fpga"]', 'devices[0]'],
  ['pid: "service:other"', 'pid'],
  ['ipc: "container:db"', 'ipc'],
  ['memswap_limit: 1g', 'memswap_limit'],
  ['security_opt: ["apparmor=a,systempaths=unconfined"]', 'security_opt[0]'],
  ['shm_size: 1g\nlabels: [ruche.container.shm-size=2g]', 'shm_size'],
  ['ports: ["[::1]:80:80"]', 'ports[0]'],
  ['ports: ["127.0.0.1::80", "81"]', 'ports[0]'],
  [reserving('{capabilities: [tpu]}'), 'deploy.resources.reservations.devices[0]'],
])('rejects %j at its key', (keys, key) => {
  expect(problemsIn(() => stackOf(serviceCase(keys)))[0]?.key).toBe(`services.app.${key}`);
});
