import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readlinkSync } from 'node:fs';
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
  expect(await releaseInitProcess(fifo, 'read', child.pid)).toBe(true);
  expect(String(await child.output)).toBe('gone\n');
  expect(existsSync(fifo)).toBe(false);
  await child.exited;
});

test.each([
  ['read', 'exec 3<&-; printf 0 > "$1"'],
  ['write', 'head -c 1 <&3 > /dev/null'],
] as const)(
  'resolves only after the exec, because an earlier signal would kill the runtime (%s)',
  async (access, wait) => {
    // Like the init process of a runtime, the subshell has not executed a program since its fork.
    const child = spawnInit(`exec 3<> "$1"; (${wait}; sleep 0.1; exec sleep 60) & echo $!; wait`);
    const pid = Number(String(await child.output));
    expect(await releaseInitProcess(fifo, access, pid)).toBe(true);
    expect(readlinkSync(`/proc/${pid}/exe`)).toMatch(/sleep$/);
    process.kill(pid);
    await child.exited;
  },
);

test('returns false if no process is waiting, so that runc can report the reason', async () => {
  const child = spawnInit('echo');
  await child.exited;
  expect(await releaseInitProcess(fifo, 'read', child.pid)).toBe(false);
  expect(await releaseInitProcess(fifo, 'write', child.pid)).toBe(false);
  expect(existsSync(fifo)).toBe(true);
  expect(await releaseInitProcess(join(directory, 'none'), 'read', child.pid)).toBe(false);
});

test('times out if a live process never reaches the FIFO', async () => {
  const stuck = spawnInit('exec sleep 60');
  await expect(releaseInitProcess(fifo, 'read', stuck.pid, 30)).rejects.toMatchObject({ code: 'engine-tool-failed' });
  process.kill(stuck.pid);
  await stuck.exited;
});
