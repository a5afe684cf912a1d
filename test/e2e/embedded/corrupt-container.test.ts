import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { until } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { type Bed, makeBed } from '../../support/engines.ts';
import { startService } from '../../support/services.ts';

let bed: Bed;
let daemon: Daemon;
beforeAll(async () => {
  bed = await makeBed('embedded');
  ({ daemon } = bed);
  await daemon.initSwarm();
});
afterAll(() => bed?.dispose());

interface Shown {
  readonly Status: {
    readonly State: string;
    readonly Err?: string;
    readonly ContainerStatus?: { readonly ContainerID?: string };
  };
}

test('the task of a container whose record is damaged fails with a message and is replaced', async () => {
  await startService(daemon, 'steady');
  const container = await daemon.dockerOk(['ps', '-q', '--no-trunc']);
  const containers = join(daemon.directory, 'state', 'engine', 'containers');
  await daemon.stop();
  await writeFile(join(containers, container, 'container.json'), '{"version":1');
  await daemon.launch();
  const other = await until('another container runs', async () => {
    const { stdout } = await daemon.docker(['ps', '-q', '--no-trunc']);
    return stdout.trim() !== '' && stdout.trim() !== container && stdout.trim();
  });
  const tasks = await until('the new task is shown as running', async () => {
    const { status, body } = await daemon.get('/tasks');
    const shown = status === 200 ? (body as readonly Shown[]) : [];
    return (
      shown.some(({ Status }) => Status.State === 'running' && Status.ContainerStatus?.ContainerID === other) && shown
    );
  });
  const lost = tasks.find(({ Status }) => Status.ContainerStatus?.ContainerID === container);
  expect(lost?.Status.State).toBe('failed');
  expect(lost?.Status.Err).toMatch(/container/);
  expect(tasks).toHaveLength(2);
  // What can't be read is kept for people to look at, and its processes have ended.
  const aside = `${container}.damaged`;
  expect(await readdir(containers)).toContain(aside);
  await rm(join(containers, aside), { recursive: true });
});
