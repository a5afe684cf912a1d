import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import type { ContainerId } from '../../../model/index.ts';
import { runCommand } from '../../../os/index.ts';
import { Volumes, type VolumeUser } from './volumes.ts';

const POLL = { timeout: 10_000, interval: 5 };
const definition = { name: 'data', driver: 'fake', labels: {}, options: { password: 'hunter2' } };
let directory: string;
let server: Server;
let clock: ManualClock;
let volumes: Volumes;
let calls: string[];
let warnings: string[];
/** The plugin does not respond to a method that has no entry. */
let responses: Record<string, object | undefined>;

async function open(users: Parameters<Volumes['recover']>[0] = []): Promise<void> {
  const warn = (_fields: unknown, event: string) => void warnings.push(event);
  volumes = new Volumes({
    directory: join(directory, 'volumes'),
    pluginDirectories: [join(directory, 'plugins')],
    clock,
    random: new SeededRandom(7),
    launcher: { run: (file, args) => runCommand(file, args) },
    log: { warn, error: warn },
  });
  await volumes.load();
  await volumes.recover(users);
}

async function claim(digit: string): Promise<VolumeUser> {
  const id = digit.repeat(64) as ContainerId;
  const { name: volumeName, path: source } = await volumes.claim(definition, id);
  const flags = { readOnly: false, shallowReadOnly: false, recursive: true, propagation: '' };
  return { id, mounts: [{ kind: 'volume', source, target: '/x', volumeName, ...flags }] };
}

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-plugins-'));
  for (const name of ['plugins', 'storage']) await mkdir(join(directory, name));
  [calls, warnings, clock] = [[], [], new ManualClock(0)];
  responses = {
    Activate: { Implements: ['VolumeDriver'] },
    Get: { Err: 'not found' },
    Create: {},
    Mount: { Mountpoint: join(directory, 'storage') },
    Unmount: {},
    Remove: {},
  };
  server = createServer(async (request, response) => {
    const method = request.url?.split('.')[1] ?? '';
    const { ID = '' } = (await json(request)) as { ID?: string };
    calls.push(method + ID.slice(0, 1));
    if (responses[method] !== undefined) response.end(JSON.stringify(responses[method]));
  });
  await once(server.listen(join(directory, 'outside.sock')), 'listening');
  await writeFile(join(directory, 'plugins/fake.spec'), `unix://${directory}/outside.sock\n`);
  await open();
});
afterEach(async () => {
  volumes.close();
  server.close().closeAllConnections();
  await rm(directory, { recursive: true, force: true });
});

test('uses only Unix sockets that the plugin directories name', async () => {
  await writeFile(join(directory, 'plugins/remote.json'), '{"Addr":"tcp://localhost:1"}');
  expect(await volumes.drivers()).toEqual(['local', 'fake']);
  await expect(volumes.create({ ...definition, driver: 'remote' })).rejects.toThrow('unix:// address');
  await expect(volumes.create({ ...definition, driver: '../outside' })).rejects.toThrow('not found');
});

test("removes credentials from a plugin's error", async () => {
  responses.Create = { Err: 'hunter2 is wrong' };
  await expect(volumes.create(definition)).rejects.toThrow('volume plugin fake failed: <password> is wrong');
  expect(volumes.list(new Map())).toEqual([]);
});

test.each([
  ['fake', { Volume: { Name: 'data' } }],
  [undefined, { Err: 'not found' }],
])('a volume that a container only names gets the driver %s if the plugin responds with %j', async (driver, Get) => {
  responses.Get = Get;
  const claimed = await volumes.claim({ name: 'data', labels: {}, options: {} }, '1'.repeat(64) as ContainerId);
  expect(claimed.driver).toBe(driver);
  expect(calls).not.toContain('Create');
});

test('does not substitute a local volume with the same name', async () => {
  await volumes.create({ ...definition, driver: '', options: {} });
  await expect(claim('1')).rejects.toThrow('already exists with the driver local');
});

test('releases a mount that timed out, and retries until the plugin responds', async () => {
  const user = await claim('1');
  responses.Mount = responses.Unmount = undefined;
  const failure = expect(volumes.mount(user)).rejects.toThrow('no response within 90s');
  await expect.poll(() => calls, POLL).toContain('Mount1');
  clock.advance(90_000);
  await failure;
  await volumes.unmount(user);
  await expect.poll(() => calls, POLL).toContain('Unmount1');
  clock.advance(90_000);
  await expect.poll(() => warnings, POLL).toHaveLength(1);
  calls = [];
  clock.advance(30_000);
  await expect.poll(() => calls, POLL).toContain('Unmount1');
});

test('unmounts only the containers that exited while the daemon was down', async () => {
  const [running, exited] = [await claim('1'), await claim('2')];
  for (const user of [running, exited]) await volumes.mount(user);
  calls = [];
  await open([{ ...running, isRunning: true }]);
  await expect.poll(() => calls, POLL).toEqual(['Activate', 'Unmount2']);
  await volumes.unmount(running);
  await volumes.release(running.id);
  await volumes.remove('data', { force: false });
  expect(calls.slice(2)).toEqual(['Unmount1', 'Remove']);
});

test('keeps the data when it forgets a mounted volume whose plugin is gone', async () => {
  await volumes.mount(await claim('1'));
  await writeFile(join(directory, 'storage/file'), 'kept');
  await rm(join(directory, 'plugins/fake.spec'));
  await open();
  expect((await volumes.prune(new Map([['all', ['true']]]))).VolumesDeleted).toEqual([]);
  await expect(volumes.remove('data', { force: false })).rejects.toThrow('plugin "fake" not found');
  await volumes.remove('data', { force: true });
  expect(volumes.list(new Map())).toEqual([]);
  expect(await readFile(join(directory, 'storage/file'), 'utf8')).toBe('kept');
});
