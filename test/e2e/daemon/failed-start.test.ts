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

/** Runs a daemon that is expected to fail. It reuses the first daemon's configuration file for the socket group. */
const start = (...flags: string[]) =>
  run(process.execPath, [
    ...['dist/ruche.mjs', 'daemon', '--config', join(daemon.directory, 'ruche.json')],
    ...['--state', join(directory, 'state'), '--run', join(directory, 'run')],
    ...['--socket', join(directory, 'ruche.sock'), ...flags],
  ]);

test('fails if the socket is in use and leaves no files behind', async () => {
  const result = await start('--socket', daemon.socket);
  expect(result).toMatchObject({ status: 1, stderr: expect.stringContaining('is already in use by another process') });
  expect(await readdir(directory)).toEqual([]);
  expect((await daemon.get('/_ping')).status).toBe(200);
});

test('fails if the state directory is in use, names the owning process, and creates no run directory', async () => {
  const result = await start('--state', join(daemon.directory, 'state'), '--socket', daemon.socket);
  expect(result).toMatchObject({ status: 1, stderr: expect.stringContaining(`process ${daemon.pid}`) });
  expect(await readdir(directory)).toEqual([]);
});

test('fails before creating any files if the socket directory is missing, and suggests the mkdir command', async () => {
  const result = await start('--socket', join(directory, 'missing/ruche.sock'));
  expect(result).toMatchObject({ status: 1, stderr: expect.stringContaining(`mkdir -p ${directory}/missing`) });
  expect(await readdir(directory)).toEqual([]);
});

test('fails to start a swarm member with a different engine, and resumes with the original one', async () => {
  await daemon.stop();
  const state = join(daemon.directory, 'state');
  const before = await readdir(state);
  const other = ['--state', state, '--engine', 'docker', '--docker-socket', join(directory, 'docker.sock')];
  const result = await start(...other);
  expect(result).toMatchObject({ status: 1, stderr: expect.stringContaining('start with --engine embedded') });
  expect(await readdir(state)).toEqual(before);
  expect(existsSync(join(directory, 'run'))).toBe(false);
  await daemon.launch();
  expect(await daemon.dockerOk(['info', '--format', '{{.Swarm.LocalNodeState}}'])).toBe('active');
  expect(await daemon.dockerOk(['info', '--format', '{{.ServerVersion}}'])).toContain('+ruche');
});
