// @slow

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { BlobStore } from './blobs.ts';

test('keeps a blob that is added again while its removal is in progress', async () => {
  const root = await mkdtemp(join(tmpdir(), 'ruche-blobs-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const store = await BlobStore.open(root, root);
  const digests = await Promise.all(Array.from({ length: 50 }, (_, index) => store.put(Buffer.of(index))));
  const removal = store.remove(digests);
  expect(store.list()).toEqual([]);
  const digest = await store.put(Buffer.of(49));
  await removal;
  expect(await store.read(digest, 1)).toEqual(Buffer.of(49));
});
