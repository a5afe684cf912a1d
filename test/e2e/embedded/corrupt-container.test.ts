import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

let fixture: DaemonFixture;
let daemon: Daemon;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  ({ daemon } = fixture);
  await daemon.initSwarm();
});
afterAll(() => fixture?.dispose());

interface TaskResponse {
  readonly Status: {
    readonly State: string;
    readonly Err?: string;
    readonly ContainerStatus?: { readonly ContainerID?: string };
  };
}

test('fails and replaces a task whose container record is corrupt', async () => {
  await startService(daemon, 'steady');
  const container = await daemon.dockerOk(['ps', '-q', '--no-trunc']);
  const containers = join(daemon.directory, 'state', 'engine', 'containers');
  await daemon.stop();
  await writeFile(join(containers, container, 'container.json'), '{"version":1');
  await daemon.launch();
  const replacement = await waitFor('a replacement container is running', async () => {
    const { stdout } = await daemon.docker(['ps', '-q', '--no-trunc']);
    return stdout.trim() !== '' && stdout.trim() !== container && stdout.trim();
  });
  const tasks = await waitFor('the new task is reported as running', async () => {
    const { status, body } = await daemon.get('/tasks');
    const listed = status === 200 ? (body as readonly TaskResponse[]) : [];
    return (
      listed.some(({ Status }) => Status.State === 'running' && Status.ContainerStatus?.ContainerID === replacement) &&
      listed
    );
  });
  const failedTask = tasks.find(({ Status }) => Status.ContainerStatus?.ContainerID === container);
  expect(failedTask?.Status.State).toBe('failed');
  expect(failedTask?.Status.Err).toMatch(/container/);
  expect(tasks).toHaveLength(2);
  // The engine keeps the unreadable container directory so that an operator can inspect it.
  const quarantined = `${container}.damaged`;
  expect(await readdir(containers)).toContain(quarantined);
  await rm(join(containers, quarantined), { recursive: true });
});
