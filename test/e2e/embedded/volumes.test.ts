import { randomUUID } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  watch,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ResolvedMount } from '../../../src/engine/embedded/volumes/volume-record.ts';
import { Volumes } from '../../../src/engine/embedded/volumes/volumes.ts';
import type { ContainerId } from '../../../src/model/index.ts';
import { osError } from '../../../src/os/errors.ts';
import { runCommand } from '../../../src/os/index.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { systemClock, systemRandom } from '../../support/embedded.ts';

let daemon: Daemon;
const events: Array<{ readonly Action: string; readonly Actor: { readonly ID: string } }> = [];

beforeAll(async () => {
  daemon = await Daemon.start({ engine: 'embedded' });
  await importBusybox(daemon);
});
afterAll(async () => {
  await daemon.docker(['volume', 'prune', '-af']);
  await daemon.dispose();
});

const uniqueVolumeName = (): string => `v${randomUUID().slice(0, 8)}`;
const listVolumes = async (...filters: string[]): Promise<string[]> => {
  const flags = filters.flatMap((filter) => ['--filter', filter]);
  return (await daemon.dockerOk(['volume', 'ls', '-q', ...flags])).split('\n').filter((line) => line !== '');
};
const listMounts = (): string[] =>
  readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .filter((line) => line.includes(`${daemon.directory}/state/`));

describe('docker volume', () => {
  test('supports create, ls, inspect and rm, and keeps labels and creation time after a crash', async () => {
    const volume = uniqueVolumeName();
    expect(await daemon.dockerOk(['volume', 'create', '--label', 'tier=db', volume])).toBe(volume);
    const [before] = JSON.parse(await daemon.dockerOk(['volume', 'inspect', volume]));
    expect(before).toMatchObject({
      Name: volume,
      Driver: 'local',
      Labels: { tier: 'db' },
      Options: null,
      Scope: 'local',
    });
    expect(existsSync(before.Mountpoint)).toBe(true);
    await daemon.kill();
    await daemon.launch();
    expect(JSON.parse(await daemon.dockerOk(['volume', 'inspect', volume]))).toEqual([before]);
    expect(await listVolumes('label=tier=db')).toEqual([volume]);
    expect(await listVolumes('label=tier=web')).toEqual([]);
    expect(await listVolumes(`name=${volume}`, 'dangling=true', 'driver=local')).toEqual([volume]);
    expect(await daemon.dockerOk(['volume', 'rm', volume])).toBe(volume);
    expect(await listVolumes()).not.toContain(volume);
    expect(existsSync(before.Mountpoint)).toBe(false);
  });

  test('refuses to remove a volume in use even with force, and returns 404 for a missing volume', async () => {
    const volume = uniqueVolumeName();
    const id = await daemon.dockerOk([
      'run',
      '-d',
      '-v',
      `${volume}:/data`,
      'busybox',
      'sh',
      '-c',
      'echo kept > /data/f',
    ]);
    const rejected = await daemon.call('DELETE', `/volumes/${volume}?force=1`);
    expect(rejected).toMatchObject({ status: 409, body: { message: `remove ${volume}: volume is in use - [${id}]` } });
    await daemon.dockerOk(['rm', '-f', id]);
    expect(
      await daemon.dockerOk(['run', '-v', `${volume}:/data:ro`, '--name', volume, 'busybox', 'cat', '/data/f']),
    ).toBe('kept');
    await daemon.dockerOk(['rm', '-v', volume]);
    expect(await listVolumes()).toContain(volume);
    expect((await daemon.call('DELETE', `/volumes/${volume}`)).status).toBe(204);
    expect(await daemon.call('DELETE', `/volumes/${volume}`)).toMatchObject({
      status: 404,
      body: { message: `get ${volume}: no such volume` },
    });
    expect((await daemon.call('DELETE', `/volumes/${volume}?force=1`)).status).toBe(204);
  });

  test('removes an anonymous volume with rm -v, and otherwise keeps it, even across a daemon restart', async () => {
    const before = await listVolumes();
    const removedWithVolumes = await daemon.dockerOk(['create', '-v', '/anon', 'busybox']);
    const removedWithoutVolumes = await daemon.dockerOk(['create', '-v', '/anon', 'busybox']);
    expect((await listVolumes()).length).toBe(before.length + 2);
    await daemon.dockerOk(['rm', '-v', removedWithVolumes]);
    await daemon.dockerOk(['rm', removedWithoutVolumes]);
    expect((await listVolumes()).length).toBe(before.length + 1);
    await daemon.kill();
    await daemon.launch();
    const [remaining = ''] = (await listVolumes()).filter((each) => !before.includes(each));
    expect(remaining).toMatch(/^[0-9a-f]{64}$/);
    const pruned = await daemon.dockerOk(['volume', 'prune', '-f']);
    expect(pruned).toContain(remaining);
    expect(await listVolumes()).toEqual(before);
  });

  test('prunes only anonymous volumes by default and all unused volumes with --all, and reports the reclaimed space', async () => {
    const [unused, used] = [uniqueVolumeName(), uniqueVolumeName()];
    await daemon.dockerOk(['volume', 'create', unused]);
    await daemon.dockerOk(['volume', 'create', '--label', 'keep', used]);
    const { Mountpoint } = JSON.parse(await daemon.dockerOk(['volume', 'inspect', unused]))[0];
    writeFileSync(join(Mountpoint, 'file'), 'x'.repeat(10_000));
    expect(await daemon.dockerOk(['volume', 'prune', '-f'])).not.toContain(unused);
    expect(await daemon.dockerOk(['volume', 'prune', '-af', '--filter', 'label!=keep'])).toMatch(
      new RegExp(`${unused}[^]*reclaimed space: 10kB`),
    );
    expect(await listVolumes()).toEqual([used]);
    await daemon.dockerOk(['volume', 'rm', used]);
  });

  test.each([
    [{ Name: '../x' }, 400, 'create ../x: "../x" includes invalid characters for a local volume name'],
    [{ Name: 'a' }, 400, 'create a: volume name is too short'],
    [{ Name: 'x'.repeat(256) }, 400, 'volume name is too long'],
    [{ Name: 'nf', Driver: 'nfs' }, 404, 'create nf: error looking up volume plugin nfs: plugin "nfs" not found'],
    [{ Name: 'o1', DriverOpts: { foo: 'x' } }, 400, 'create o1: invalid option: "foo"'],
    [{ Name: 'o2', DriverOpts: { type: 'tmpfs' } }, 400, 'create o2: missing required option: "device"'],
    [{ Name: 'o3', DriverOpts: { size: '1m' } }, 400, 'create o3: quota size requested but no quota support'],
    [{ Name: 'cv', ClusterVolumeSpec: { Group: 'g' } }, 501, 'creating cluster volumes is not'],
    [{ Labels: 3 }, 400, 'json: cannot unmarshal number into Go struct field VolumeCreateBody.Labels'],
  ])('POST /volumes/create %j returns %i', async (body, status, text) => {
    const response = await daemon.call('POST', '/volumes/create', body);
    expect(response.status).toBe(status);
    expect((response.body as { message: string }).message).toContain(text);
  });

  test.each([
    ['GET', '/volumes?filters={"foo":["x"]}', "Invalid filter 'foo'"],
    ['GET', '/volumes?filters={"dangling":["x"]}', "Invalid filter 'dangling=[x]'"],
    ['POST', '/v1.41/volumes/prune?filters={"all":["1"]}', "Invalid filter 'all'"],
  ])('rejects %s %s', async (method, path, message) => {
    expect(await daemon.call(method, encodeURI(path))).toMatchObject({ status: 400, body: { message } });
  });

  test('emits volume events', async () => {
    const volume = uniqueVolumeName();
    const since = String(Date.now() / 1000);
    await daemon.dockerOk(['volume', 'create', volume]);
    const id = await daemon.dockerOk(['run', '-d', '-v', `${volume}:/x`, 'busybox', 'true']);
    await daemon.dockerOk(['wait', id]);
    await daemon.dockerOk(['rm', id]);
    await daemon.dockerOk(['volume', 'rm', volume]);
    const filters = ['--filter', 'type=volume', '--filter', `volume=${volume}`];
    const range = ['--since', since, '--until', String(Date.now() / 1000 + 1)];
    const observed = await daemon.dockerOk(['events', ...range, ...filters, '--format', '{{json .}}']);
    for (const line of observed.split('\n')) events.push(JSON.parse(line));
    expect(events.map(({ Action }) => Action)).toEqual(['create', 'mount', 'unmount', 'destroy']);
  });
});

test('populates a volume from the image atomically, so that a crash cannot leave it without a data directory', async () => {
  const volume = uniqueVolumeName();
  await daemon.dockerOk(['volume', 'create', volume]);
  const mountpoint = await daemon.dockerOk(['volume', 'inspect', '-f', '{{.Mountpoint}}', volume]);
  const observed: Array<string | null> = [];
  const watcher = watch(dirname(mountpoint), (kind, file) => void (kind === 'rename' && observed.push(file)));
  const id = await daemon.dockerOk(['create', '-v', `${volume}:/bin`, 'busybox']);
  await waitFor('the copy is renamed to _data', async () => observed.includes('_data'));
  watcher.close();
  // Removing the empty directory first would have produced a second event.
  expect(observed.filter((file) => file === '_data')).toHaveLength(1);
  expect(readdirSync(mountpoint)).toContain('busybox');
  await daemon.dockerOk(['rm', id]);
  await daemon.dockerOk(['volume', 'rm', volume]);
});

test('populates an empty volume that another container has mounted, but keeps an owner that it has set', async () => {
  const [files, owned] = [uniqueVolumeName(), uniqueVolumeName()];
  const docker = (line: string) => daemon.dockerOk(line.split(' '));
  const first = await docker(`run -d -v ${files}:/files -v ${owned}:/owned busybox sleep 1000`);
  await docker(`exec ${first} chown 1234 /owned`);
  await docker(`run --rm -v ${files}:/bin -v ${owned}:/home busybox true`);
  expect(await docker(`exec ${first} stat -c %u /files/busybox /owned`)).toBe('0\n1234');
  await docker(`rm -f ${first}`);
  await docker(`volume rm ${files} ${owned}`);
});

describe('volumes with a device', () => {
  test('shares a tmpfs volume between running containers and empties it after the last one stops', async () => {
    const volume = uniqueVolumeName();
    const options = ['--opt', 'type=tmpfs', '--opt', 'o=size=1m,mode=0750', '--opt', 'device=tmpfs'];
    await daemon.dockerOk(['volume', 'create', ...options, volume]);
    const runArgs = ['-v', `${volume}:/t`, 'busybox'];
    const writer = await daemon.dockerOk(['run', '-d', ...runArgs, 'sh', '-c', 'echo shared > /t/f; sleep 1000']);
    await waitFor(
      'the file exists',
      async () => (await daemon.docker(['exec', writer, 'test', '-e', '/t/f'])).status === 0,
    );
    expect(await daemon.dockerOk(['run', ...runArgs, 'cat', '/t/f'])).toBe('shared');
    expect(listMounts()).toHaveLength(1);
    await daemon.kill();
    await daemon.launch();
    expect(await daemon.dockerOk(['run', ...runArgs, 'cat', '/t/f'])).toBe('shared');
    await daemon.dockerOk(['rm', '-f', writer]);
    expect(listMounts()).toHaveLength(0);
    expect(await daemon.dockerOk(['run', ...runArgs, 'sh', '-c', 'ls /t; df -k /t | tail -n 1'])).toMatch(
      /^tmpfs +1024 /,
    );
    await daemon.clean();
    await daemon.dockerOk(['volume', 'rm', volume]);
  });

  test('mounts a host directory as a bind volume and leaves it intact when the volume is removed', async () => {
    const [volume, source] = [uniqueVolumeName(), join(daemon.directory, uniqueVolumeName())];
    mkdirSync(source);
    writeFileSync(join(source, 'mine'), 'precious');
    const options = ['--opt', 'type=none', '--opt', 'o=bind', '--opt', `device=${source}`];
    await daemon.dockerOk(['volume', 'create', ...options, volume]);
    const id = await daemon.dockerOk(['run', '-d', '-v', `${volume}:/b`, 'busybox', 'sleep', '1000']);
    expect(await daemon.dockerOk(['exec', id, 'cat', '/b/mine'])).toBe('precious');
    await daemon.dockerOk(['rm', '-f', id]);
    await daemon.dockerOk(['volume', 'rm', volume]);
    expect(readdirSync(source)).toEqual(['mine']);
  });

  test('leaves shared submounts mounted on the host after an rbind volume is unmounted', async () => {
    const [volume, tree] = [uniqueVolumeName(), mkdtempSync(join(tmpdir(), 'ruche-e2e-tree-'))];
    const inner = join(tree, 'inner');
    try {
      await succeed('mount', ['-t', 'tmpfs', 'tree', tree]);
      await succeed('mount', ['--make-shared', tree]);
      mkdirSync(inner);
      await succeed('mount', ['-t', 'tmpfs', 'inner', inner]);
      const options = ['--opt', 'type=none', '--opt', 'o=rbind', '--opt', `device=${tree}`];
      await daemon.dockerOk(['volume', 'create', ...options, volume]);
      expect(await daemon.dockerOk(['run', '-v', `${volume}:/b`, 'busybox', 'ls', '/b'])).toBe('inner');
      await waitFor('the volume is unmounted', async () => listMounts().length === 0);
      expect(readFileSync('/proc/self/mountinfo', 'utf8')).toContain(` ${inner} `);
      await daemon.clean();
      await daemon.dockerOk(['volume', 'rm', volume]);
    } finally {
      await succeed('umount', ['-R', tree]);
      rmdirSync(tree);
    }
  });

  test('starts even if a volume left mounted by a crash has an unresponsive server', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'ruche-e2e-mounted-'));
    const warnings: unknown[] = [];
    const log = {
      warn: ({ cause }: { readonly cause?: unknown }) => void warnings.push(cause),
      error: () => undefined,
    };
    const open = (run: typeof runCommand) =>
      new Volumes({
        directory,
        clock: systemClock,
        random: systemRandom,
        launcher: { run: (...args) => run(args[0], args[1]) },
        log,
      });
    const before = open(runCommand);
    await before.load();
    await before.create({ name: 'far', driver: '', options: { type: 'tmpfs', device: 'tmpfs' }, labels: {} });
    const mount = { kind: 'volume', volumeName: 'far', target: '/far' } as ResolvedMount;
    await before.mount({ id: '1'.repeat(64) as ContainerId, mounts: [mount] });
    try {
      const timeoutError = osError('engine-tool-failed', { tool: 'mount', reason: 'timed out' });
      const after = open(() => Promise.reject(timeoutError));
      await after.load();
      await after.recover([]);
      expect(warnings).toEqual([timeoutError]);
    } finally {
      await succeed('umount', [join(directory, 'far/_data')]);
      rmSync(directory, { recursive: true });
    }
  });

  test('fails the start with an error that names a missing device, and leaves nothing mounted', async () => {
    const volume = uniqueVolumeName();
    const options = ['--opt', 'type=none', '--opt', 'o=bind', '--opt', 'device=/nowhere'];
    await daemon.dockerOk(['volume', 'create', ...options, volume]);
    const { status, stderr } = await daemon.docker(['run', '-d', '-v', `${volume}:/b`, 'busybox', 'true']);
    expect(status).not.toBe(0);
    expect(stderr).toMatch(/error while mounting volume '.*': failed to mount local volume: .*\/nowhere/);
    expect(listMounts()).toHaveLength(0);
    await daemon.clean();
    await daemon.dockerOk(['volume', 'rm', volume]);
  });
});

test("creates a service's volume with its driver options and labels", async () => {
  const volume = uniqueVolumeName();
  await daemon.initSwarm();
  const mount = `type=volume,source=${volume},target=/data,volume-label=of=web,volume-opt=type=tmpfs,volume-opt=device=tmpfs`;
  const create = [
    'service',
    'create',
    '--name',
    'web',
    '--stop-grace-period',
    '1s',
    '--mount',
    mount,
    'busybox',
    'sleep',
    '1000',
  ];
  await daemon.dockerOk(create);
  const [inspected] = JSON.parse(await daemon.dockerOk(['volume', 'inspect', volume]));
  expect(inspected).toMatchObject({ Labels: { of: 'web' }, Options: { type: 'tmpfs', device: 'tmpfs' } });
  await daemon.dockerOk(['service', 'rm', 'web']);
  const listServiceContainers = ['ps', '-aq', '--filter', 'label=com.docker.swarm.service.name=web'];
  await waitFor(
    "the service's container is removed",
    async () => (await daemon.dockerOk(listServiceContainers)) === '',
  );
  expect(listMounts()).toHaveLength(0);
  await daemon.dockerOk(['volume', 'rm', volume]);
  await daemon.dockerOk(['swarm', 'leave', '--force']);
});

test('reports disk usage and reclaimable space, and prunes containers', async () => {
  await daemon.clean();
  const volume = uniqueVolumeName();
  const runArgs = [
    '-v',
    `${volume}:/v`,
    'busybox',
    'sh',
    '-c',
    'head -c 5000 /dev/zero > /v/f; head -c 7000 /dev/zero > /f',
  ];
  const id = await daemon.dockerOk(['run', '-d', ...runArgs]);
  await daemon.dockerOk(['wait', id]);
  const { body } = await daemon.get('/v1.51/system/df');
  expect(body).toMatchObject({
    Images: [{ Containers: 1, SharedSize: 0 }],
    Containers: [{ Id: id, SizeRw: 7000 }],
    Volumes: [{ Name: volume, UsageData: { RefCount: 1, Size: 5000 } }],
    BuildCache: [],
  });
  expect(await daemon.dockerOk(['system', 'df', '-v'])).toContain(volume);
  expect((await daemon.get('/v1.51/system/df?type=volume')).body).not.toHaveProperty('Images');
  expect(await daemon.get('/v1.51/system/df?type=x')).toMatchObject({ status: 400 });
  expect(await daemon.dockerOk(['container', 'prune', '-f'])).toContain('reclaimed space: 7kB');
  expect(await daemon.dockerOk(['system', 'df'])).toMatch(/Local Volumes +1 +0 +5kB +5kB/);
  expect(await daemon.dockerOk(['system', 'prune', '-f'])).toContain('Total reclaimed space');
});

test('docker network ls lists the networks that containers can connect to', async () => {
  const listed = await daemon.dockerOk(['network', 'ls', '--format', '{{.Name}} {{.Driver}} {{.Scope}}']);
  expect(listed.split('\n')).toEqual(['bridge bridge local', 'host host local', 'none null local']);
  const id = await daemon.dockerOk(['run', '-d', '--name', 'alone', 'busybox', 'sleep', '1000']);
  const [none] = JSON.parse(await daemon.dockerOk(['network', 'inspect', 'none']));
  expect(none).toMatchObject({ Name: 'none', Containers: { [id]: { Name: 'alone' } } });
  expect(await daemon.get(`/networks/${none.Id.slice(0, 12)}`)).toMatchObject({ body: { Name: 'none' } });
  expect(await daemon.get('/networks/nosuch')).toMatchObject({ status: 404 });
  expect(await daemon.get('/networks/bridge')).toMatchObject({ body: { Scope: 'local' } });
  expect(await daemon.get('/networks/bridge?scope=swarm')).toMatchObject({ body: { Id: 'bridge', Scope: 'swarm' } });
  await daemon.dockerOk(['rm', '-f', id]);
});
