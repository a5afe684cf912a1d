import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { succeed, until } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { type Bed, makeBed } from '../../support/engines.ts';

let bed: Bed;
let daemon: Daemon;
let device: string;
beforeAll(async () => {
  bed = await makeBed('embedded');
  ({ daemon } = bed);
  await daemon.initSwarm();
  device = join(daemon.directory, 'small');
  await mkdir(device);
  await succeed('mount', ['-t', 'tmpfs', '-o', 'size=64k', 'small', device]);
}, 60_000);
afterAll(async () => {
  if (device !== undefined) await succeed('umount', [device]);
  await bed?.dispose();
}, 60_000);

test('a device too small for the image’s content fails the task, and its restart policy comes to its turn', async () => {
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
  const show = ['service', 'ps', '--no-trunc', '--format', format, 'filled'];
  const tasks = await until('two attempts failed', async () => {
    const lines = (await daemon.dockerOk(show)).split('\n').filter((line) => /^(Rejected|Failed)/.test(line));
    return lines.length === 2 ? lines : undefined;
  });
  // The second finds what the first has copied, as with Docker, and can't run it.
  expect(tasks[1]).toContain("failed to copy the image's content into volume small");
});
