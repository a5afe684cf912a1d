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
import { runCommand } from '../../../src/engine/embedded/host/command.ts';
import type { ResolvedMount } from '../../../src/engine/embedded/volumes/volume-record.ts';
import { Volumes } from '../../../src/engine/embedded/volumes/volumes.ts';
import { embeddedError } from '../../../src/engine/index.ts';
import type { ContainerId } from '../../../src/model/index.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, until } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { systemClock, systemRandom } from '../../support/embedded.ts';

let daemon: Daemon;
const events: Array<{ readonly Action: string; readonly Actor: { readonly ID: string } }> = [];

beforeAll(async () => {
  daemon = await Daemon.start({ engine: 'embedded' });
  await importBusybox(daemon);
}, 60_000);
afterAll(async () => {
  await daemon.docker(['volume', 'prune', '-af']);
  await daemon.dispose();
}, 60_000);

const name = (): string => `v${randomUUID().slice(0, 8)}`;
const names = async (...filters: string[]): Promise<string[]> => {
  const flags = filters.flatMap((filter) => ['--filter', filter]);
  return (await daemon.dockerOk(['volume', 'ls', '-q', ...flags])).split('\n').filter((line) => line !== '');
};
const mounts = (): string[] =>
  readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .filter((line) => line.includes(daemon.directory));

describe('docker volume', () => {
  test('create, ls, inspect, rm: labels and time are what they were after a crash', async () => {
    const volume = name();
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
    expect(await names('label=tier=db')).toEqual([volume]);
    expect(await names('label=tier=web')).toEqual([]);
    expect(await names(`name=${volume}`, 'dangling=true', 'driver=local')).toEqual([volume]);
    expect(await daemon.dockerOk(['volume', 'rm', volume])).toBe(volume);
    expect(await names()).not.toContain(volume);
    expect(existsSync(before.Mountpoint)).toBe(false);
  });

  test('one that a container uses is kept, also by force; one that is not there is 404', async () => {
    const volume = name();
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
    const refused = await daemon.call('DELETE', `/volumes/${volume}?force=1`);
    expect(refused).toMatchObject({ status: 409, body: { message: `remove ${volume}: volume is in use - [${id}]` } });
    await daemon.dockerOk(['rm', '-f', id]);
    expect(
      await daemon.dockerOk(['run', '-v', `${volume}:/data:ro`, '--name', volume, 'busybox', 'cat', '/data/f']),
    ).toBe('kept');
    await daemon.dockerOk(['rm', '-v', volume]);
    expect(await names()).toContain(volume);
    expect((await daemon.call('DELETE', `/volumes/${volume}`)).status).toBe(204);
    expect(await daemon.call('DELETE', `/volumes/${volume}`)).toMatchObject({
      status: 404,
      body: { message: `get ${volume}: no such volume` },
    });
    expect((await daemon.call('DELETE', `/volumes/${volume}?force=1`)).status).toBe(204);
  });

  test('a volume without a name goes with its container by rm -v, and outlives it otherwise, also a restart', async () => {
    const before = await names();
    const goes = await daemon.dockerOk(['create', '-v', '/anon', 'busybox']);
    const stays = await daemon.dockerOk(['create', '-v', '/anon', 'busybox']);
    expect((await names()).length).toBe(before.length + 2);
    await daemon.dockerOk(['rm', '-v', goes]);
    await daemon.dockerOk(['rm', stays]);
    expect((await names()).length).toBe(before.length + 1);
    await daemon.kill();
    await daemon.launch();
    const [left = ''] = (await names()).filter((each) => !before.includes(each));
    expect(left).toMatch(/^[0-9a-f]{64}$/);
    const pruned = await daemon.dockerOk(['volume', 'prune', '-f']);
    expect(pruned).toContain(left);
    expect(await names()).toEqual(before);
  });

  test('prune takes the unnamed only, with --all what nobody uses, and says how much that was', async () => {
    const [unused, used] = [name(), name()];
    await daemon.dockerOk(['volume', 'create', unused]);
    await daemon.dockerOk(['volume', 'create', '--label', 'keep', used]);
    const { Mountpoint } = JSON.parse(await daemon.dockerOk(['volume', 'inspect', unused]))[0];
    writeFileSync(join(Mountpoint, 'file'), 'x'.repeat(10_000));
    expect(await daemon.dockerOk(['volume', 'prune', '-f'])).not.toContain(unused);
    expect(await daemon.dockerOk(['volume', 'prune', '-af', '--filter', 'label!=keep'])).toMatch(
      new RegExp(`${unused}[^]*reclaimed space: 10kB`),
    );
    expect(await names()).toEqual([used]);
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
  ])('POST /volumes/create %j is %i', async (body, status, text) => {
    const answer = await daemon.call('POST', '/volumes/create', body);
    expect(answer.status).toBe(status);
    expect((answer.body as { message: string }).message).toContain(text);
  });

  test.each([
    ['GET', '/volumes?filters={"foo":["x"]}', "Invalid filter 'foo'"],
    ['GET', '/volumes?filters={"dangling":["x"]}', "Invalid filter 'dangling=[x]'"],
    ['POST', '/v1.41/volumes/prune?filters={"all":["1"]}', "Invalid filter 'all'"],
  ])('%s %s is refused', async (method, path, message) => {
    expect(await daemon.call(method, encodeURI(path))).toMatchObject({ status: 400, body: { message } });
  });

  test('what happens to volumes is told', async () => {
    const volume = name();
    const since = String(Date.now() / 1000);
    await daemon.dockerOk(['volume', 'create', volume]);
    const id = await daemon.dockerOk(['run', '-d', '-v', `${volume}:/x`, 'busybox', 'true']);
    await daemon.dockerOk(['wait', id]);
    await daemon.dockerOk(['rm', id]);
    await daemon.dockerOk(['volume', 'rm', volume]);
    const filters = ['--filter', 'type=volume', '--filter', `volume=${volume}`];
    const range = ['--since', since, '--until', String(Date.now() / 1000 + 1)];
    const told = await daemon.dockerOk(['events', ...range, ...filters, '--format', '{{json .}}']);
    for (const line of told.split('\n')) events.push(JSON.parse(line));
    expect(events.map(({ Action }) => Action)).toEqual(['create', 'mount', 'unmount', 'destroy']);
  });
});

test('what the image has at a volume’s place comes into it in one step: no crash leaves the volume without a directory', async () => {
  const volume = name();
  await daemon.dockerOk(['volume', 'create', volume]);
  const mountpoint = await daemon.dockerOk(['volume', 'inspect', '-f', '{{.Mountpoint}}', volume]);
  const told: Array<string | null> = [];
  const watcher = watch(dirname(mountpoint), (kind, file) => void (kind === 'rename' && told.push(file)));
  const id = await daemon.dockerOk(['create', '-v', `${volume}:/bin`, 'busybox']);
  await until('the copy has its name', async () => told.includes('_data'));
  watcher.close();
  // A removal of the empty directory before would have been told as well.
  expect(told.filter((file) => file === '_data')).toHaveLength(1);
  expect(readdirSync(mountpoint)).toContain('busybox');
  await daemon.dockerOk(['rm', id]);
  await daemon.dockerOk(['volume', 'rm', volume]);
});

describe('volumes with a device', () => {
  test('tmpfs: shared while containers run, empty again after the last', async () => {
    const volume = name();
    const options = ['--opt', 'type=tmpfs', '--opt', 'o=size=1m,mode=0750', '--opt', 'device=tmpfs'];
    await daemon.dockerOk(['volume', 'create', ...options, volume]);
    const use = ['-v', `${volume}:/t`, 'busybox'];
    const writer = await daemon.dockerOk(['run', '-d', ...use, 'sh', '-c', 'echo shared > /t/f; sleep 1000']);
    await until(
      'the file is there',
      async () => (await daemon.docker(['exec', writer, 'test', '-e', '/t/f'])).status === 0,
    );
    expect(await daemon.dockerOk(['run', ...use, 'cat', '/t/f'])).toBe('shared');
    expect(mounts()).toHaveLength(1);
    await daemon.kill();
    await daemon.launch();
    expect(await daemon.dockerOk(['run', ...use, 'cat', '/t/f'])).toBe('shared');
    await daemon.dockerOk(['rm', '-f', writer]);
    expect(mounts()).toHaveLength(0);
    expect(await daemon.dockerOk(['run', ...use, 'sh', '-c', 'ls /t; df -k /t | tail -n 1'])).toMatch(/^tmpfs +1024 /);
    await daemon.clean();
    await daemon.dockerOk(['volume', 'rm', volume]);
  });

  test('bind: the directory of the host, which the volume’s removal leaves as it is', async () => {
    const [volume, source] = [name(), join(daemon.directory, name())];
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

  test('a tree of shared mounts that was bound stays mounted on the host', async () => {
    const [volume, tree] = [name(), mkdtempSync(join(tmpdir(), 'ruche-e2e-tree-'))];
    const inner = join(tree, 'inner');
    try {
      await succeed('mount', ['-t', 'tmpfs', 'tree', tree]);
      await succeed('mount', ['--make-shared', tree]);
      mkdirSync(inner);
      await succeed('mount', ['-t', 'tmpfs', 'inner', inner]);
      const options = ['--opt', 'type=none', '--opt', 'o=rbind', '--opt', `device=${tree}`];
      await daemon.dockerOk(['volume', 'create', ...options, volume]);
      expect(await daemon.dockerOk(['run', '-v', `${volume}:/b`, 'busybox', 'ls', '/b'])).toBe('inner');
      await until('the volume is unmounted', async () => mounts().length === 0);
      expect(readFileSync('/proc/self/mountinfo', 'utf8')).toContain(` ${inner} `);
      await daemon.clean();
      await daemon.dockerOk(['volume', 'rm', volume]);
    } finally {
      await succeed('umount', ['-R', tree]);
      rmdirSync(tree);
    }
  });

  test('one that a crash left mounted, and whose server does not answer, keeps no daemon from starting', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'ruche-e2e-mounted-'));
    const warned: unknown[] = [];
    const log = { warn: ({ cause }: { readonly cause?: unknown }) => void warned.push(cause), error: () => undefined };
    const open = (run: typeof runCommand) =>
      new Volumes({
        directory,
        clock: systemClock,
        random: systemRandom,
        launcher: { run: (...order) => run(order[0], order[1]) },
        log,
      });
    const before = open(runCommand);
    await before.load();
    await before.create({ name: 'far', driver: '', options: { type: 'tmpfs', device: 'tmpfs' }, labels: {} });
    const mount = { kind: 'volume', volumeName: 'far', target: '/far' } as ResolvedMount;
    await before.begin({ id: '1'.repeat(64) as ContainerId, mounts: [mount] });
    try {
      const late = embeddedError('engine-tool-failed', { tool: 'mount', why: 'it did not end in time' });
      const after = open(() => Promise.reject(late));
      await after.load();
      await after.recover([]);
      expect(warned).toEqual([late]);
    } finally {
      await succeed('umount', [join(directory, 'far/_data')]);
      rmSync(directory, { recursive: true });
    }
  });

  test('a device that is not there fails the start with its name, and leaves nothing mounted', async () => {
    const volume = name();
    const options = ['--opt', 'type=none', '--opt', 'o=bind', '--opt', 'device=/nowhere'];
    await daemon.dockerOk(['volume', 'create', ...options, volume]);
    const { status, stderr } = await daemon.docker(['run', '-d', '-v', `${volume}:/b`, 'busybox', 'true']);
    expect(status).not.toBe(0);
    expect(stderr).toMatch(/error while mounting volume '.*': failed to mount local volume: .*\/nowhere/);
    expect(mounts()).toHaveLength(0);
    await daemon.clean();
    await daemon.dockerOk(['volume', 'rm', volume]);
  });
});

test('a service makes its volume with driver and labels, and it is seen', async () => {
  const volume = name();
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
  const [seen] = JSON.parse(await daemon.dockerOk(['volume', 'inspect', volume]));
  expect(seen).toMatchObject({ Labels: { of: 'web' }, Options: { type: 'tmpfs', device: 'tmpfs' } });
  await daemon.dockerOk(['service', 'rm', 'web']);
  const ofService = ['ps', '-aq', '--filter', 'label=com.docker.swarm.service.name=web'];
  await until('its container is gone', async () => (await daemon.dockerOk(ofService)) === '');
  expect(mounts()).toHaveLength(0);
  await daemon.dockerOk(['volume', 'rm', volume]);
  await daemon.dockerOk(['swarm', 'leave', '--force']);
});

test('disk usage and prune: what is there, how large, and what can go', async () => {
  await daemon.clean();
  const volume = name();
  const use = [
    '-v',
    `${volume}:/v`,
    'busybox',
    'sh',
    '-c',
    'head -c 5000 /dev/zero > /v/f; head -c 7000 /dev/zero > /f',
  ];
  const id = await daemon.dockerOk(['run', '-d', ...use]);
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

test('docker network ls shows what containers can be connected to', async () => {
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
