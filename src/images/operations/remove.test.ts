// @slow

import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { buildArchive, dockerSaveArchive, member } from '../../../test/support/images/archive.ts';
import { neverAborted, singleChunk, type TestStore, testStore } from '../../../test/support/images/store.ts';
import type { ContainerId } from '../../model/index.ts';
import type { Images } from '../images.ts';
import { ContentStore } from '../store/content.ts';
import { ImageReferences } from './references.ts';
import { removeImage } from './remove.ts';

const silentLogger = { info: () => undefined, warn: () => undefined };

let store: TestStore;
let images: Images;

beforeEach(async () => {
  store = await testStore();
  images = await store.open();
});
afterEach(async () => {
  await images.close();
  await store.remove();
});

async function importNamed(reference: string): Promise<string> {
  return await images.import(singleChunk(buildArchive([{ name: 'file', body: reference }])), {
    reference,
    signal: neverAborted,
  });
}

describe('remove', () => {
  const container = 'c'.repeat(64) as ContainerId;

  test('deletes the image and its files when the last name is removed', async () => {
    const id = await importNamed('a:1');
    await images.tag('a:1', 'b:1');
    expect(await images.remove('a:1')).toEqual([{ Untagged: 'a:1' }]);
    const layer = (await images.resolve(id))?.layers[0] ?? '';
    expect(await images.remove('b:1')).toEqual([
      { Untagged: 'b:1' },
      { Deleted: id },
      { Deleted: expect.stringMatching(/^sha256:/) },
    ]);
    expect(images.list()).toEqual([]);
    await expect(stat(layer)).rejects.toThrow('ENOENT');
    expect(await readdir(join(store.directory, 'blobs/sha256'))).toEqual([]);
    await expect(images.remove('a:1')).rejects.toThrow('No such image: a:1');
  });

  test('removes a single name by ID, and requires force for multiple repositories', async () => {
    const id = await importNamed('a:1');
    await images.tag('a:1', 'b:1');
    await expect(images.remove(id)).rejects.toThrow(
      `conflict: unable to delete ${id.slice(7, 19)} (must be forced) - image is referenced in multiple repositories`,
    );
    await images.remove('b:1');
    expect(await images.remove(id)).toMatchObject([{ Untagged: 'a:1' }, { Deleted: id }, {}]);
  });

  test('preserves a layer that another image shares', async () => {
    const layers = [buildArchive([member('base')]), buildArchive([member('top')])];
    const first = dockerSaveArchive(['a:1'], layers);
    const second = dockerSaveArchive(['b:1'], layers.slice(0, 1));
    await images.load(singleChunk(first.archive), { signal: neverAborted });
    await images.load(singleChunk(second.archive), { signal: neverAborted });
    expect(await images.remove('a:1')).toHaveLength(3);
    const [remaining = ''] = (await images.resolve('b:1'))?.layers ?? [];
    expect(await readdir(remaining)).toEqual(['base']);
  });

  test('requires force for an image of a stopped container, and retains its layers until the container is removed', async () => {
    const id = await importNamed('a:1');
    expect(images.retain(id, container)).toBe(true);
    await expect(images.remove('a:1')).rejects.toThrow(
      `conflict: unable to remove repository reference "a:1" (must force) - container cccccccccccc is using its referenced image ${id.slice(7, 19)}`,
    );
    await expect(images.remove(id)).rejects.toThrow(
      '(must be forced) - image is being used by stopped container cccccccccccc',
    );
    const layer = (await images.resolve('a:1'))?.layers[0] ?? '';
    expect(await images.remove(id, { force: true })).toEqual([{ Untagged: 'a:1' }, { Deleted: id }]);
    expect(await images.resolve(id)).toBeUndefined();
    expect(await readdir(layer)).toEqual(['file']);
    // References are lost on restart. No layer may be deleted before they are registered again.
    images = await store.open();
    expect(images.retain(id, container)).toBe(true);
    await images.collectGarbage();
    expect(await readdir(layer)).toEqual(['file']);
    images.release(container);
    await images.collectGarbage();
    await expect(stat(layer)).rejects.toThrow('ENOENT');
    expect(images.retain(id, container)).toBe(false);
  });

  test("cannot force the deletion of a running container's image, but can untag it", async () => {
    images = await store.open({ isRunning: () => true });
    const id = await importNamed('a:1');
    images.retain(id, container);
    await expect(images.remove(id, { force: true })).rejects.toThrow(
      '(cannot be forced) - image is being used by running container cccccccccccc',
    );
    expect(await images.remove('a:1', { force: true })).toEqual([{ Untagged: 'a:1' }]);
    expect(images.list().map(({ Id, RepoTags }) => [Id, RepoTags])).toEqual([[id, []]]);
  });

  test('prunes dangling images, or all unused images with dangling=false', async () => {
    const dangling = await images.import(singleChunk(buildArchive([member('x')])), { signal: neverAborted });
    const inUse = await importNamed('held:1');
    await importNamed('free:1');
    images.retain(inUse, container);
    expect((await images.prune()).ImagesDeleted).toContainEqual({ Deleted: dangling });
    const { SpaceReclaimed } = await images.prune(new Map([['dangling', ['false']]]));
    expect(SpaceReclaimed).toBe('free:1'.length);
    expect((await images.prune(new Map([['dangling', ['false']]]))).SpaceReclaimed).toBe(0);
    expect(images.list().flatMap(({ RepoTags }) => RepoTags)).toEqual(['held:1']);
  });

  test("reports the size of the deleted files, so that concurrent additions do not skew a prune's total", async () => {
    const small = await importNamed('small:1');
    const content = await ContentStore.open({ directory: store.directory, clock: store.clock, log: silentLogger });
    const { removals, sizeBytes } = await removeImage(content, new ImageReferences(() => false), 'small:1', true);
    expect(removals).toContainEqual({ Deleted: small });
    expect(sizeBytes).toBe('small:1'.length);
  });
});
