// @slow

import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { lstat, mkdir, mkdtemp, readFile, readlink, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { download } from './download.ts';

let root: string;
let server: Server;
const at = (path: string) => join(root, path);
const copy = (source: string, destination: string) => download(at('api.sock'), 'task', source, at(destination), {});

/** Serves the directory `task/data` as a daemon does for `docker cp`. */
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'ruche-cp-'));
  await mkdir(at('task/data'), { recursive: true });
  await mkdir(at('out'));
  await writeFile(at('task/data/settings'), 'first');
  const description = Buffer.from(JSON.stringify({ mode: 2 ** 31 })).toString('base64');
  server = createServer(({ method }, response) => {
    response.setHeader('x-docker-container-path-stat', description);
    response.end(method === 'GET' ? execFileSync('tar', ['-c', '--owner=991', '-C', at('task'), 'data']) : undefined);
  });
  await once(server.listen(at('api.sock')), 'listening');
});

afterEach(async () => {
  server.closeAllConnections();
  server.close();
  await rm(root, { recursive: true });
});

test.each(['/only/in/the/task', '/usr'])('downloads a directory with a link to %s a second time', async (target) => {
  await symlink(target, at('task/data/link'));
  await copy('/data', 'out');
  await writeFile(at('task/data/settings'), 'second');
  await copy('/data', 'out');
  expect(await readlink(at('out/data/link'))).toBe(target);
  expect(await readFile(at('out/data/settings'), 'utf8')).toBe('second');
});

test('writes nothing through a link from an earlier download', async () => {
  await mkdir(at('private'));
  await writeFile(at('private/settings'), 'mine');
  await mkdir(at('out/data'));
  await symlink(at('private/settings'), at('out/data/settings'));
  await copy('/data', 'out');
  expect(await readFile(at('out/data/settings'), 'utf8')).toBe('first');

  await rm(at('out/data'), { recursive: true });
  await symlink(at('private'), at('out/data'));
  await expect(copy('/data', 'out')).rejects.toThrow('non-directory');
  expect(await readFile(at('private/settings'), 'utf8')).toBe('mine');
});

test('copies the contents of a directory into one that the user names through a link', async () => {
  await symlink('out', at('alias'));
  await copy('/data/.', 'alias');
  expect(await readFile(at('out/settings'), 'utf8')).toBe('first');
});

test('does not replace a pipe or a device', async () => {
  execFileSync('mkfifo', [at('pipe')]);
  await expect(copy('/data', 'pipe')).rejects.toThrow('is neither a file nor a directory');
  expect((await lstat(at('pipe'))).isFIFO()).toBe(true);
});

test('gives the files to the user, even if that is root', async () => {
  await copy('/data', 'out');
  expect((await lstat(at('out/data/settings'))).uid).toBe(process.getuid?.());
});

test('names the way to copy the root directory', async () => {
  await expect(copy('/', 'out')).rejects.toThrow('use - as the destination');
});
