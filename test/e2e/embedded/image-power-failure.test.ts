// A copy of a loop device's file has only what the file system has written to its disk, like a disk after a power failure.

import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LAYER_SYNC_INTERVAL_MS } from '../../../src/images/store/unsynced-layers.ts';
import { ManualClock } from '../../support/base/manual-clock.ts';
import { succeed } from '../../support/command.ts';
import { buildArchive, inChunks } from '../../support/images/archive.ts';
import { neverAborted as signal, testStore } from '../../support/images/store.ts';

const files = Array.from({ length: 50 }, (_, index) => ({
  name: `bin/${index}`,
  body: `content ${index}\n`.repeat(500),
}));
const archive = buildArchive([...files, { name: 'link', kind: 'symlink', linkName: 'bin/0' }]);

test.each([
  { when: 'before', isSynced: false },
  { when: 'after', isSynced: true },
])('an image is complete if the power fails $when its files are synced', async ({ isSynced }) => {
  const store = await testStore();
  onTestFinished(() => store.remove());
  const clock = new ManualClock(0);
  const diskOf = (boot: string) => join(store.directory, `${boot}.img`);
  async function boot(name: string) {
    const mountPoint = join(store.directory, name);
    await mkdir(mountPoint);
    await succeed('mount', ['-o', 'loop', diskOf(name), mountPoint]);
    onTestFinished(async () => void (await succeed('umount', [mountPoint])));
    const bootIdFile = join(store.directory, 'boot');
    await writeFile(bootIdFile, name);
    return await store.open({ directory: join(mountPoint, 'images'), bootIdFile, clock });
  }

  await succeed('mkfs.ext4', ['-q', '-E', 'lazy_itable_init=0', diskOf('first'), '32M']);
  const before = await boot('first');
  await before.import(inChunks(archive), { reference: 'app', signal });
  if (isSynced) {
    const stop = new AbortController();
    const syncing = before.syncLayersPeriodically(stop.signal);
    const readAfterInterval = () => {
      clock.advance(LAYER_SYNC_INTERVAL_MS);
      return readFile(join(store.directory, 'first/images/images.json'), 'utf8');
    };
    await expect.poll(readAfterInterval, { timeout: 30_000 }).not.toContain('unsyncedInBoot');
    stop.abort();
    await syncing;
  }
  await succeed('cp', [diskOf('first'), diskOf('second')]);

  const after = await boot('second');
  const [layer = ''] = (await after.resolve('app'))?.layers ?? [];
  const read = (name: string) => readFile(join(layer, name), 'utf8');
  expect(await Array.fromAsync(files, ({ name }) => read(name))).toEqual(files.map(({ body }) => body));
  expect([await read('link'), store.warnings]).toEqual([files[0]?.body, []]);
});
