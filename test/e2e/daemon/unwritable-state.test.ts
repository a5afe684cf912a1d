import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { succeed, waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';
import { suspendProcess } from '../../support/suspend.ts';

let fixture: DaemonFixture;
let daemon: Daemon;
let container: string;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  ({ daemon } = fixture);
  await daemon.initSwarm();
  await startService(daemon, 'steady');
  container = await daemon.dockerOk(['ps', '-q', '--no-trunc']);
});
afterAll(() => fixture?.dispose());

const create = (name: string) =>
  daemon.call('POST', '/services/create', {
    Name: name,
    TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
    Mode: { Replicated: { Replicas: 0 } },
  });

/** Asserts that the next write is not acknowledged and that the daemon exits with a matching fatal log message. */
async function expectExitOnNextWrite(message: RegExp): Promise<void> {
  const response = await create('lost').catch(() => undefined);
  expect(response?.status).not.toBe(201);
  expect(await daemon.waitForExit()).toBe(1);
  const fatal = daemon.output.split('\n').findLast((line) => line.includes('"level":"fatal"'));
  expect(fatal).toMatch(message);
  expect(daemon.output).not.toContain('uncaught exception');
}

const containerPid = (id: string) => daemon.dockerOk(['inspect', '--format', '{{.State.Pid}}', id]);

test('the daemon exits if its state becomes unwritable, and containers and acknowledged writes survive', async () => {
  const files = join(daemon.directory, 'state', 'swarm', 'log');
  const pid = await containerPid(container);
  await succeed('chattr', ['-R', '+i', files]);
  try {
    await expectExitOnNextWrite(/the log failed|operation not permitted/i);
  } finally {
    await succeed('chattr', ['-R', '-i', files]);
  }
  await daemon.launch();
  await waitFor('the manager is back', async () => (await daemon.get('/services')).status === 200);
  expect((await daemon.get('/services/lost')).status).toBe(404);
  expect(await containerPid(container)).toBe(pid);
});

test('the daemon exits without acknowledging a write if its state is deleted, and containers survive', async () => {
  const pid = await containerPid(container);
  // Pause the daemon. Otherwise its newly started agent could rewrite its state file while the directory is being
  // removed.
  await suspendProcess(daemon.pid);
  try {
    await rm(join(daemon.directory, 'state', 'swarm'), { recursive: true });
  } finally {
    process.kill(daemon.pid, 'SIGCONT');
  }
  await expectExitOnNextWrite(/removed/);
  expect(await readdir(`/proc/${pid}/task`)).not.toEqual([]);
  await daemon.launch();
  expect(await containerPid(container)).toBe(pid);
  expect((await create('anew')).body).toMatchObject({ message: expect.stringContaining('not a swarm manager') });
  // The agent of the new swarm cleans up the networks of the orphaned tasks.
  await daemon.initSwarm();
  await daemon.dockerOk(['rm', '-f', container]);
});
