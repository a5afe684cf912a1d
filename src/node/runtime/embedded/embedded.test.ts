import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { identify, readBoot } from '../../../os/index.ts';
import { stopEmbeddedContainers } from './embedded.ts';

test('stops the containers of a host that has a boot ID file', async () => {
  const stateDirectory = mkdtempSync(join(tmpdir(), 'ruche-shutdown-'));
  onTestFinished(() => rmSync(stateDirectory, { recursive: true }));
  const bootIdFile = join(stateDirectory, 'boot-id');
  writeFileSync(bootIdFile, 'first');
  const { id: bootId } = await readBoot(bootIdFile);

  const child = spawn('sleep', ['300']);
  const exited = once(child, 'exit');
  const id = 'a'.repeat(64);
  const state = { kind: 'running', startedAt: '', bootId, ...(await identify(Number(child.pid))) };
  const image = { id, reference: '', layers: [], config: {} };
  const unused = { name: 'web', image, createdAt: '', args: [], env: [], hostname: '', user: {}, mounts: [], log: {} };
  const record = { version: 1, id, state, stopSignal: 'SIGUSR2', create: {}, ...unused };
  const directory = join(stateDirectory, 'engine/containers', id);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'container.json'), JSON.stringify(record));

  await stopEmbeddedContainers({ stateDirectory, bootIdFile });
  child.kill('SIGTERM');
  expect(await exited).toEqual([null, 'SIGUSR2']);
});
