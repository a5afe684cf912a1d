import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { arch } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { identify, isAliveSync, sendSignal } from './processes.ts';

/** The number of the exit system call, which terminates only the calling thread. */
const EXIT = arch() === 'arm64' ? 93 : 60;

test('a process whose main thread has exited counts as alive and can be signaled', async () => {
  const child = spawn('perl', ['-Mthreads', '-e', `threads->create(sub { sleep 60 }); syscall(${EXIT}, 0)`]);
  onTestFinished(() => void child.kill('SIGKILL'));
  const exited = once(child, 'exit');
  const pid = child.pid ?? 0;
  while (!(await readFile(`/proc/${pid}/stat`, 'utf8')).includes(') Z ')) await sleep(5);
  const identity = await identify(pid);
  expect(identity).toMatchObject({ pid });
  expect(identity && isAliveSync(identity)).toBe(true);
  expect(isAliveSync({ pid, startTicks: '1' })).toBe(false);
  expect(identity && (await sendSignal(identity, 9))).toBe(true);
  expect(await exited).toEqual([null, 'SIGKILL']);
  expect(identity && (await sendSignal(identity, 9))).toBe(false);
  expect(identity && isAliveSync(identity)).toBe(false);
});
