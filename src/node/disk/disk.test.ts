import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { toImage, web } from '../../../test/support/control/specs.ts';
import { World } from '../../../test/support/control/world.ts';
import { findShortage } from '../../os/disk-space.ts';
import { isImageNeeded } from './needed-images.ts';
import { PulledImages, type PulledImagesOptions } from './pulled-images.ts';

const GIB = 1024 ** 3;

describe('thresholds', () => {
  const defaults = { diskPressurePercent: 10, diskPressureBytes: 2 * GIB };
  const disk = (total: number, free: number) => ({
    totalBytes: total * GIB,
    freeBytes: free * GIB,
    totalInodes: 0,
    freeInodes: 0,
  });

  test.each([
    [4000, 20, undefined],
    [4000, 1.9, 'space'],
    [8, 1.5, undefined],
    [8, 0.7, 'space'],
  ])('a disk of %d GiB with %d GiB free is short of %s', (total, free, expected) => {
    expect(findShortage(disk(total, free), defaults, false)).toBe(expected);
  });

  test('pressure ends only well above the threshold', () => {
    expect(findShortage(disk(100, 2.5), defaults, false)).toBeUndefined();
    expect(findShortage(disk(100, 2.5), defaults, true)).toBe('space');
    expect(findShortage(disk(100, 3), defaults, true)).toBeUndefined();
  });

  test('detects a shortage of inodes, unless detection is off', () => {
    const usage = { ...disk(100, 50), totalInodes: 6_000_000, freeInodes: 900 };
    expect(findShortage(usage, defaults, false)).toBe('inodes');
    expect(findShortage(usage, { ...defaults, diskPressureBytes: 0 }, false)).toBeUndefined();
    expect(findShortage(usage, { ...defaults, diskPressurePercent: 0 }, false)).toBeUndefined();
  });
});

test('the current and the previous image of a service are needed, and digests match across names', () => {
  const world = new World();
  const { ID } = world.createService(web(0));
  world.updateService(ID, toImage('web:2@sha256:22'));
  world.updateService(ID, toImage('web:3'));
  const needed = ['web:1', 'docker.io/library/web@sha256:22', 'web:3'].map((name) =>
    isImageNeeded(world.view, { references: [name] }),
  );
  expect(needed).toEqual([false, true, true]);
});

test('a needed image is recognized under any spelling of its name', () => {
  const world = new World();
  const { ID } = world.createService(web(0));
  world.updateService(ID, toImage('docker.io/library/web'));
  const needed = ['web', 'web:latest', 'library/web:1', 'other/web'].map((name) =>
    isImageNeeded(world.view, { references: [name] }),
  );
  expect(needed).toEqual([true, true, true, false]);
});

describe('pulled images', () => {
  let directory: string;
  /** The image ID of each tag. An image exists while it has a tag. */
  let tags: Map<string, string>;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-pulled-'));
    tags = new Map();
  });
  afterEach(() => rm(directory, { recursive: true }));

  const image = (id: string) => ({ id, repoDigests: [] });
  const tagsOf = (id: string) => [...tags.keys()].filter((tag) => tags.get(tag) === id);
  const find = (name: string) =>
    tagsOf(name).length > 0 ? image(name) : tags.has(name) ? image(tags.get(name) ?? '') : undefined;
  const ignore = () => undefined;
  const open = (isNeeded: PulledImagesOptions['isNeeded'] = async () => false) =>
    PulledImages.open({
      file: join(directory, 'pulled.json'),
      engine: { findImage: async (name) => find(name) },
      storage: { tagsOf: async (id) => tagsOf(id), removeImage: async (name) => void tags.delete(name) },
      log: { debug: ignore, info: ignore, warn: ignore },
      isNeeded,
    });
  function pull(images: PulledImages, tag: string, id: string): void {
    const previous = find(tag);
    tags.set(tag, id);
    images.record(tag, image(id), previous);
  }
  async function reclaim(images: PulledImages, needsSpace = () => true): Promise<string[]> {
    await images.reclaim(async () => needsSpace(), new AbortController().signal);
    await images.flush();
    return [...tags.keys()];
  }

  test('removes the least recently pulled images until there is enough space, even after a restart', async () => {
    const images = await open();
    for (const id of ['a', 'b', 'c']) pull(images, `app:${id}`, id);
    await images.flush();
    expect(await reclaim(await open(), () => tags.size > 1)).toEqual(['app:c']);
  });

  test('keeps images that a user loaded, tagged or rebuilt, and images that a service needs', async () => {
    const images = await open(async ({ references }) => references.includes('needed'));
    tags.set('loaded', 'a');
    for (const [tag, id] of Object.entries({ loaded: 'a', tagged: 'b', rebuilt: 'c', needed: 'd', unused: 'e' }))
      pull(images, tag, id);
    tags.set('mine', 'b').set('rebuilt', 'f');
    expect(await reclaim(images)).toEqual(['loaded', 'tagged', 'rebuilt', 'needed', 'mine']);
  });

  test('a new copy from a manager removes the earlier copies, unless they are needed or a user has tagged them', async () => {
    const [unused = '', needed = '', tagged = '', newest = ''] = [...'abcd'].map(
      (digit) => `sha256:${digit.repeat(64)}`,
    );
    const stored = new Set([unused, needed, tagged, newest]);
    const queried: string[] = [];
    tags.set('mine', tagged);
    const images = await PulledImages.open({
      file: join(directory, 'pulled.json'),
      engine: { findImage: async (name) => (stored.has(name) ? image(name) : undefined) },
      storage: { tagsOf: async (id) => tagsOf(id), removeImage: async (id) => void stored.delete(id) },
      log: { debug: ignore, info: ignore, warn: ignore },
      isNeeded: async ({ references: [id = ''] }) => {
        queried.push(id);
        return id === needed;
      },
    });
    for (const id of [unused, needed, tagged, newest]) images.recordCopy(id, id);
    await expect.poll(() => queried).toContain(tagged);
    await images.close();
    expect([...stored]).toEqual([needed, tagged, newest]);
  });

  test('removes an image whose tag has moved, although a service still uses the tag', async () => {
    const stored = new Set(['old', 'new']);
    const images = await PulledImages.open({
      file: join(directory, 'pulled.json'),
      engine: { findImage: async (name) => (stored.has(name) ? image(name) : find(name)) },
      storage: { tagsOf: async (id) => tagsOf(id), removeImage: async (id) => void stored.delete(id) },
      log: { debug: ignore, info: ignore, warn: ignore },
      isNeeded: async ({ references }) => references.includes('app:latest'),
    });
    for (const id of stored) pull(images, 'app:latest', id);
    await reclaim(images);
    expect([...stored]).toEqual(['new']);
  });

  test('removes nothing if no manager responds', async () => {
    const images = await open(() => Promise.reject(new Error('no leader')));
    pull(images, 'app', 'a');
    await images.flush();
    await expect(reclaim(images)).rejects.toThrow('no leader');
    expect(tags.size).toBe(1);
  });

  test('removes nothing if its file is corrupt', async () => {
    tags.set('app', 'a');
    await writeFile(join(directory, 'pulled.json'), '[["a", 1]]');
    expect(await reclaim(await open())).toEqual(['app']);
  });
});
