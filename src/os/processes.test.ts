import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { arch } from 'node:os';
import { setTimeout as rest } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { identify, signalTo } from './processes.ts';

/** The system call that ends a thread and not its process. */
const EXIT = arch() === 'arm64' ? 93 : 60;

test('a process whose first thread has ended lives on in the others, and can be signalled', async () => {
  const child = spawn('perl', ['-Mthreads', '-e', `threads->create(sub { sleep 60 }); syscall(${EXIT}, 0)`]);
  onTestFinished(() => void child.kill('SIGKILL'));
  const ended = once(child, 'exit');
  const pid = child.pid ?? 0;
  while (!(await readFile(`/proc/${pid}/stat`, 'utf8')).includes(') Z ')) await rest(5);
  const identity = await identify(pid);
  expect(identity).toMatchObject({ pid });
  expect(identity && (await signalTo(identity, 9))).toBe(true);
  expect(await ended).toEqual([null, 'SIGKILL']);
  expect(identity && (await signalTo(identity, 9))).toBe(false);
});
