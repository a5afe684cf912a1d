import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { runCommand } from '../../../os/index.ts';
import { releaseInitProcess } from './exec-fifo.ts';

let directory: string;
let fifo: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-fifo-'));
  fifo = join(directory, 'exec.fifo');
  await runCommand('mkfifo', [fifo]);
});
afterEach(() => rm(directory, { recursive: true }));

/** Spawns a script that mimics runc init, which blocks on the FIFO and then continues. */
function spawnInit(script: string) {
  const child = spawn('sh', ['-c', script, 'sh', fifo], { stdio: ['ignore', 'pipe', 'inherit'] });
  if (child.pid === undefined) throw new Error('the process failed to start');
  return { pid: child.pid, exited: once(child, 'close'), output: once(child.stdout, 'data') };
}

test.each([
  ['that is already waiting', 'printf 0 > "$1"; echo gone'],
  ['that reaches the FIFO late', 'sleep 0.05; printf 0 > "$1"; echo gone'],
])('releases a process %s and marks the container as running', async (_which, script) => {
  const child = spawnInit(script);
  expect(await releaseInitProcess(fifo, child.pid)).toBe(true);
  expect(String(await child.output)).toBe('gone\n');
  expect(existsSync(fifo)).toBe(false);
  await child.exited;
});

test('resolves only after the exec, because an earlier signal would kill runc init', async () => {
  const child = spawnInit('printf 0 > "$1"; sleep 0.1; exec sleep 60');
  expect(await releaseInitProcess(fifo, child.pid)).toBe(true);
  expect(readFileSync(`/proc/${child.pid}/comm`, 'utf8')).toBe('sleep\n');
  process.kill(child.pid);
  await child.exited;
});

test('returns false if no process is waiting, so that runc can report the reason', async () => {
  const child = spawnInit('echo');
  await child.exited;
  expect(await releaseInitProcess(fifo, child.pid)).toBe(false);
  expect(existsSync(fifo)).toBe(true);
  expect(await releaseInitProcess(join(directory, 'none'), child.pid)).toBe(false);
});

test('times out if a live process never reaches the FIFO', async () => {
  const stuck = spawnInit('exec sleep 60');
  await expect(releaseInitProcess(fifo, stuck.pid, 30)).rejects.toMatchObject({ code: 'engine-tool-failed' });
  process.kill(stuck.pid);
  await stuck.exited;
});
