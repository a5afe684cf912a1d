import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { succeed, waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';

let fixture: DaemonFixture;
let daemon: Daemon;
let device: string;
beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  ({ daemon } = fixture);
  await daemon.initSwarm();
  device = join(daemon.directory, 'small');
  await mkdir(device);
  await succeed('mount', ['-t', 'tmpfs', '-o', 'size=64k', 'small', device]);
});
afterAll(async () => {
  if (device !== undefined) await succeed('umount', [device]);
  await fixture?.dispose();
});

test("fails a task whose volume is too small for the image's content and applies its restart policy", async () => {
  const options = ['volume-opt=type=none', 'volume-opt=o=bind', `volume-opt=device=${device}`].join(',');
  const mount = ['--mount', `type=volume,source=small,target=/bin,volume-driver=local,${options}`];
  const policy = ['--restart-condition', 'any', '--restart-max-attempts', '1', '--restart-delay', '100ms'];
  await daemon.dockerOk([
    'service',
    'create',
    '-d',
    '--name',
    'filled',
    ...mount,
    ...policy,
    'busybox',
    'sleep',
    '1000',
  ]);
  const format = '{{.CurrentState}} {{.Error}}';
  const psArgs = ['service', 'ps', '--no-trunc', '--format', format, 'filled'];
  const tasks = await waitFor('two attempts have failed', async () => {
    const lines = (await daemon.dockerOk(psArgs)).split('\n').filter((line) => /^(Rejected|Failed)/.test(line));
    return lines.length === 2 ? lines : undefined;
  });
  // As with Docker, the second attempt finds the partial copy from the first one and cannot run it.
  expect(tasks[1]).toContain("failed to copy the image's content into volume small");
});
