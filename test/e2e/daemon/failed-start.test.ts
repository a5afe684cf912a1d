import { existsSync } from 'node:fs';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';

let daemon: Daemon;
let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-refused-'));
  daemon = await Daemon.start({ engine: 'embedded' });
  await daemon.initSwarm();
});
afterAll(async () => {
  await daemon?.dispose();
  await rm(directory, { recursive: true });
});

/** A daemon that is to be refused, with the group of the file that the first one was started with. */
const start = (...flags: string[]) =>
  run(process.execPath, [
    ...['dist/ruche.mjs', 'daemon', '--config', join(daemon.directory, 'ruche.json')],
    ...['--state', join(directory, 'state'), '--run', join(directory, 'run')],
    ...['--socket', join(directory, 'ruche.sock'), ...flags],
  ]);

test('a daemon whose socket another one serves leaves nothing behind', async () => {
  const refused = await start('--socket', daemon.socket);
  expect(refused).toMatchObject({ status: 1, stderr: expect.stringContaining('is served by another process already') });
  expect(await readdir(directory)).toEqual([]);
  expect((await daemon.get('/_ping')).status).toBe(200);
});

test('a daemon whose state directory another one has is told its process, and makes no run directory', async () => {
  const refused = await start('--state', join(daemon.directory, 'state'), '--socket', daemon.socket);
  expect(refused).toMatchObject({ status: 1, stderr: expect.stringContaining(`process ${daemon.pid}`) });
  expect(await readdir(directory)).toEqual([]);
});

test('a socket in a directory that is not there is refused with the command that makes it, before anything is made', async () => {
  const refused = await start('--socket', join(directory, 'missing/ruche.sock'));
  expect(refused).toMatchObject({ status: 1, stderr: expect.stringContaining(`mkdir -p ${directory}/missing`) });
  expect(await readdir(directory)).toEqual([]);
});

test('a swarm is not taken up on another engine, and goes on with its own', async () => {
  await daemon.stop();
  const state = join(daemon.directory, 'state');
  const before = await readdir(state);
  const other = ['--state', state, '--engine', 'docker', '--docker-socket', join(directory, 'docker.sock')];
  const refused = await start(...other);
  expect(refused).toMatchObject({ status: 1, stderr: expect.stringContaining('start with --engine embedded') });
  expect(await readdir(state)).toEqual(before);
  expect(existsSync(join(directory, 'run'))).toBe(false);
  await daemon.launch();
  expect(await daemon.dockerOk(['info', '--format', '{{.Swarm.LocalNodeState}}'])).toBe('active');
  expect(await daemon.dockerOk(['info', '--format', '{{json .Plugins.Network}}'])).toBe('["host","null"]');
});
