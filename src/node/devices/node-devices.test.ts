import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { listDevicePaths } from './device-paths.ts';
import { NodeDevices } from './node-devices.ts';

/** The layout that `nvidia-ctk cdi generate` writes. */
const GPUS = `
cdiVersion: 0.5.0
kind: a.com/gpu
devices:
  - { name: "0", containerEdits: { deviceNodes: [{ path: /dev/gpu0 }] } }
  - { name: "1", containerEdits: { deviceNodes: [{ path: /dev/gpu1 }], additionalGids: [0, 44] } }
  - { name: GPU-zero, containerEdits: { deviceNodes: [{ path: /dev/gpu0 }] } }
  - { name: all, containerEdits: { deviceNodes: [{ path: /dev/gpu0 }, { path: /dev/gpu1 }] } }
containerEdits:
  env: [VISIBLE=void]
  deviceNodes: [{ path: /dev/gpuctl, hostPath: /dev/control, permissions: rw }]
  mounts: [{ hostPath: /lib/gpu.so, containerPath: /lib/gpu.so, options: [ro, bind] }]
`;
const HOOK = '  hooks: [{ hookName: createContainer, path: /bin/hook, args: [hook, link] }]\n';

async function temporaryDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-devices-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  return directory;
}

async function start(spec: string, engine: 'embedded' | 'docker' = 'embedded') {
  const directory = await temporaryDirectory();
  const path = join(directory, 'gpu.yaml');
  await writeFile(path, spec);
  const [clock, warn] = [new ManualClock(), vi.fn()];
  const configuration = { engine, cdiDirectories: [join(directory, 'missing'), directory] };
  const devices = new NodeDevices({ configuration, clock, log: { warn }, onChange: () => undefined });
  onTestFinished(() => devices.stop());
  await devices.start();
  return { devices, clock, warn, path };
}

test('reports each GPU once, with its other names', async () => {
  const { devices } = await start(GPUS);
  const Kind = 'cdi/a.com/gpu';
  expect(devices.report.resources).toEqual(['0', '1'].map((Value) => ({ NamedResourceSpec: { Kind, Value } })));
  expect(devices.report.aliases).toEqual([{ Kind, Value: '0', Alias: 'GPU-zero' }]);
});

test('adds the assigned device and the shared edits, which override the variables of the service', async () => {
  const { devices } = await start(GPUS);
  expect(devices.addTo({ Image: 'i', Env: ['VISIBLE=all', 'A=1'] }, ['a.com/gpu=1'])).toEqual({
    create: {
      Image: 'i',
      Env: ['VISIBLE=void', 'A=1'],
      HostConfig: {
        Devices: [
          { PathOnHost: '/dev/control', PathInContainer: '/dev/gpuctl', CgroupPermissions: 'rw' },
          { PathOnHost: '/dev/gpu1', PathInContainer: '/dev/gpu1', CgroupPermissions: 'rwm' },
        ],
        Mounts: [{ Type: 'bind', Source: '/lib/gpu.so', Target: '/lib/gpu.so', ReadOnly: true }],
        GroupAdd: ['44'],
      },
    },
  });
  expect(() => devices.addTo({ Image: 'i' }, ['a.com/gpu=2'])).toThrow('no longer on this node');
});

test('runs shared hooks once, and leaves devices with hooks to a Docker Engine', async () => {
  const names = ['a.com/gpu=0', 'a.com/gpu=1'];
  const embedded = await start(GPUS + HOOK);
  expect(embedded.devices.addTo({ Image: 'i' }, names).hooks).toEqual({
    createContainer: [{ path: '/bin/hook', args: ['hook', 'link'] }],
  });
  const docker = await start(GPUS + HOOK, 'docker');
  expect(docker.devices.addTo({ Image: 'i', Env: ['VISIBLE=all'] }, names)).toEqual({
    create: {
      Image: 'i',
      Env: ['VISIBLE=void'],
      HostConfig: { DeviceRequests: [{ Driver: 'cdi', DeviceIDs: names }] },
    },
  });
});

test('offers no device whose edits it cannot apply, and logs why', async () => {
  const { devices, warn } = await start(`${GPUS}  intelRdt: { closID: a }\n`);
  expect(devices.report.resources).toEqual([]);
  expect(warn.mock.calls).toMatchObject([
    [{ error: expect.stringContaining('.containerEdits must be only') }, expect.any(String)],
  ]);
});

test('keeps the devices of a file that is being rewritten', async () => {
  const { devices, clock, warn, path } = await start(GPUS);
  await writeFile(path, '');
  await clock.advance(10_000);
  await expect.poll(() => warn.mock.calls.length).toBe(1);
  expect(devices.report.resources).toHaveLength(2);
});

test('lists directories and links below /dev, without the entries that every host has', async () => {
  const root = await temporaryDirectory();
  for (const directory of ['serial/by-id', 'shm/private'])
    await mkdir(join(root, 'dev', directory), { recursive: true });
  for (const link of ['tty1', 'ttyUSB0', 'odd name', 'serial/by-id/stick']) await symlink('/', join(root, 'dev', link));
  expect(await listDevicePaths(root)).toEqual([
    '/dev/serial',
    '/dev/ttyUSB0',
    '/dev/serial/by-id',
    '/dev/serial/by-id/stick',
  ]);
});
