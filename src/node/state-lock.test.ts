import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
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

/** Another process that has the lock and does nothing else. */
async function holder(): Promise<ChildProcess> {
  const module = JSON.stringify(join(import.meta.dirname, 'state-lock.ts'));
  const code = `const { lockState } = await import(${module}); await lockState(process.argv[1]); console.log('locked'); setInterval(() => 0, 1e6);`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', code, directory], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.push(child);
  if (child.stdout !== null) await once(child.stdout, 'data');
  return child;
}

test('a state directory whose place a file has is refused with what to do', async () => {
  await writeFile(directory, '');
  await expect(lockState(directory)).rejects.toThrow('a file is in its place. Choose another one with --state');
});

test('a second daemon on the same state is refused with the process that holds it', async () => {
  const release = await lockState(directory);
  await expect(lockState(directory)).rejects.toThrow(`process ${process.pid}`);
  await release();
  await (await lockState(directory))();
  expect(await readdir(directory)).toEqual([]);
});

test('of several that start at once one gets the lock', async () => {
  const tries = await Promise.allSettled(Array.from({ length: 3 }, () => lockState(directory)));
  const got = tries.filter((one) => one.status === 'fulfilled');
  expect(got).toHaveLength(1);
  await got[0]?.value();
});

test('a daemon that was killed leaves no lock, and one that stands still keeps it', async () => {
  const child = await holder();
  await expect(lockState(directory)).rejects.toThrow(`process ${child.pid}`);
  child.kill('SIGSTOP');
  await expect(lockState(directory)).rejects.toMatchObject({ code: 'already-running' });
  const ended = once(child, 'exit');
  child.kill('SIGKILL');
  await ended;
  await (await lockState(directory))();
});

test('a copy of the directory is another one', async () => {
  const release = await lockState(directory);
  const copy = join(parent, 'copy');
  await cp(directory, copy, { recursive: true });
  await (await lockState(copy))();
  await release();
});
