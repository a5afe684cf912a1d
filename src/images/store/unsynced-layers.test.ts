// @slow
import { readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { buildArchive, inChunks } from '../../../test/support/images/archive.ts';
import { neverAborted as signal, type TestStore, testStore } from '../../../test/support/images/store.ts';
import { computeDigest, digestHex } from '../digest.ts';
import type { Images } from '../images.ts';
import { LAYER_SYNC_INTERVAL_MS } from './unsynced-layers.ts';

const archive = buildArchive([
  { name: 'file', body: 'content' },
  { name: 'pipe', kind: 'fifo' },
  { name: 'link', kind: 'symlink', linkName: '/missing' },
]);

let store: TestStore;
let images: Images;
let clock: ManualClock;
/** The unpacked layer. */
let directory: string;

async function restartDaemon(boot: string): Promise<void> {
  const bootIdFile = join(store.directory, 'boot');
  await writeFile(bootIdFile, boot);
  images = await store.open({ clock, bootIdFile });
}

beforeEach(async () => {
  store = await testStore();
  clock = new ManualClock(0);
  await restartDaemon('first');
  await images.import(inChunks(gzipSync(archive)), { reference: 'app', signal });
  directory = (await images.resolve('app'))?.layers[0] ?? expect.unreachable('the image has a layer');
});
afterEach(() => store.remove());

const inode = async () => (await stat(join(directory, 'file'))).ino;

test.each([
  ['has emptied a file', () => writeFile(join(directory, 'file'), '')],
  ['has lost the directory', () => rm(directory, { recursive: true })],
])('restores a new layer after a power failure that %s', async (_name, lose) => {
  for (const boot of ['second', 'third']) {
    await lose();
    await restartDaemon(boot);
    expect((await images.resolve('app'))?.layers).toEqual([directory]);
    expect(await readFile(join(directory, 'file'), 'utf8')).toBe('content');
  }
  expect(store.warnings).toEqual([]);
});

test('keeps the files when only the daemon restarts, because containers still use them', async () => {
  const before = await inode();
  await restartDaemon('first');
  expect(await inode()).toBe(before);
});

test('keeps the files of a synced layer after a reboot', async () => {
  const before = await inode();
  const stop = new AbortController();
  const syncing = images.syncLayersPeriodically(stop.signal);
  const readAfterInterval = () => {
    clock.advance(LAYER_SYNC_INTERVAL_MS);
    return readFile(join(store.directory, 'images.json'), 'utf8');
  };
  await expect.poll(readAfterInterval, { timeout: 20_000 }).not.toContain('unsyncedInBoot');
  stop.abort();
  await syncing;
  await restartDaemon('second');
  expect([await inode(), store.warnings]).toEqual([before, []]);
});

test('drops an image whose layer cannot be restored, instead of running incomplete files', async () => {
  const blob = join(store.directory, 'blobs/sha256', digestHex(computeDigest(gzipSync(archive))));
  await writeFile(blob, buildArchive([{ name: 'other' }]));
  await restartDaemon('second');
  expect(await images.resolve('app')).toBeUndefined();
  expect(store.warnings).toHaveLength(2);
});
