// @slow

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { lockState } from './state-lock.ts';

let parent: string;
let directory: string;
const children: ChildProcess[] = [];
beforeEach(async () => {
  parent = await mkdtemp(join(tmpdir(), 'ruche-lock-'));
  directory = join(parent, 'state');
});
afterEach(async () => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  await rm(parent, { recursive: true });
});

/** Spawns a process that takes the lock and then idles. */
async function spawnLockOwner(): Promise<ChildProcess> {
  const module = JSON.stringify(join(import.meta.dirname, 'state-lock.ts'));
  const code = `const { lockState } = await import(${module}); await lockState(process.argv[1]); console.log('locked'); setInterval(() => 0, 1e6);`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', code, directory], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.push(child);
  if (child.stdout !== null) await once(child.stdout, 'data');
  return child;
}

test("explains what to do when a file exists at the state directory's path", async () => {
  await writeFile(directory, '');
  await expect(lockState(directory)).rejects.toThrow(
    'a file exists at that path. Choose another directory with --state',
  );
});

test("rejects a second daemon on the same state directory and names the lock's owner", async () => {
  const release = await lockState(directory);
  await expect(lockState(directory)).rejects.toThrow(`process ${process.pid}`);
  await release();
  await (await lockState(directory))();
  expect(await readdir(directory)).toEqual([]);
});

test('grants the lock to exactly one of several concurrent callers', async () => {
  const attempts = await Promise.allSettled(Array.from({ length: 3 }, () => lockState(directory)));
  const acquired = attempts.filter((result) => result.status === 'fulfilled');
  expect(acquired).toHaveLength(1);
  await acquired[0]?.value();
});

test('keeps the lock while a daemon is stopped, and releases it when the daemon is killed', async () => {
  const child = await spawnLockOwner();
  await expect(lockState(directory)).rejects.toThrow(`process ${child.pid}`);
  child.kill('SIGSTOP');
  await expect(lockState(directory)).rejects.toMatchObject({ code: 'already-running' });
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
  await (await lockState(directory))();
});

test('locks a copy of the directory independently', async () => {
  const release = await lockState(directory);
  const copy = join(parent, 'copy');
  await cp(directory, copy, { recursive: true });
  await (await lockState(copy))();
  await release();
});

test('a new directory gets its mode despite the umask', async () => {
  const module = JSON.stringify(join(import.meta.dirname, 'state-lock.ts'));
  const code = `const { ensureDirectory } = await import(${module}); process.umask(0o077); await ensureDirectory(process.argv[1], { flag: '--run', mode: 0o755 });`;
  await once(spawn(process.execPath, ['--input-type=module', '-e', code, directory], { stdio: 'inherit' }), 'exit');
  expect((await stat(directory)).mode & 0o777).toBe(0o755);
});
