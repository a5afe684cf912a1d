import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { identify } from '../../../os/index.ts';
import { stopForHostShutdown } from './host-shutdown.ts';
import { RECORD_VERSION } from './record.ts';

test.each([
  { name: 'sends the stop signal', stopSignal: 'SIGUSR2', StopTimeout: -1, bootId: 'now', endedBy: 'SIGUSR2' },
  { name: 'kills after the grace period', stopSignal: 'SIGWINCH', StopTimeout: 0.1, bootId: 'now', endedBy: 'SIGKILL' },
  { name: 'ignores a PID from another boot', stopSignal: 'SIGUSR2', StopTimeout: 0, bootId: 'old', endedBy: 'SIGTERM' },
])('$name', async ({ name, stopSignal, StopTimeout, bootId, endedBy }) => {
  const directory = mkdtempSync(join(tmpdir(), 'ruche-shutdown-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const child = spawn('sleep', ['300']);
  const exited = once(child, 'exit');
  const id = 'a'.repeat(64);
  const state = { kind: 'running', startedAt: '', bootId, ...(await identify(Number(child.pid))) };
  const image = { id, reference: '', layers: [], config: {} };
  const unused = { name, image, createdAt: '', args: [], env: [], hostname: '', user: {}, mounts: [], log: {} };
  const record = { version: RECORD_VERSION, id, state, stopSignal, create: { StopTimeout }, ...unused };
  mkdirSync(join(directory, 'containers', id), { recursive: true });
  writeFileSync(join(directory, 'containers', id, 'container.json'), JSON.stringify(record));

  await stopForHostShutdown(directory, 'now');
  child.kill('SIGTERM');
  expect(await exited).toEqual([null, endedBy]);
});
