// @slow

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { buildArchive } from '../../test/support/images/archive.ts';
import { TestRegistry } from '../../test/support/images/registry.ts';
import {
  buildLayer,
  NO_REGISTRIES,
  neverAborted,
  singleChunk,
  type TestStore,
  testStore,
} from '../../test/support/images/store.ts';
import type { ContainerId } from '../model/index.ts';
import type { Images } from './images.ts';

let store: TestStore;
let daemons: readonly [Images, Images];
beforeEach(async () => {
  store = await testStore();
  daemons = await Promise.all([store.open({ sharedAs: 'a' }), store.open({ sharedAs: 'b' })]);
});
afterEach(() => store.remove());

const importAs = (images: Images, reference: string, body: string) =>
  images.import(singleChunk(buildArchive([{ name: 'file', body }])), { reference, signal: neverAborted });
const readContent = async (images: Images, name: string) => {
  const [layer = ''] = (await images.resolve(name))?.layers ?? [];
  return await readFile(join(layer, 'file'), 'utf8');
};

describe('daemons that share a store', () => {
  test("immediately see each other's images and tags", async () => {
    const [first, second] = daemons;
    const id = await importAs(first, 'web:1', 'one');
    expect(second.inspect('web:1').Id).toBe(id);
    expect(await readContent(second, 'web:1')).toBe('one');
    await second.tag('web:1', 'web:2');
    expect(first.list()[0]?.RepoTags).toEqual(['web:1', 'web:2']);
  });

  test('do not prune tagged images, which another daemon may be using', async () => {
    const [first, second] = daemons;
    await importAs(first, 'web:1', 'old');
    const id = await importAs(first, 'web:1', 'new');
    await second.prune(new Map([['dangling', ['false']]]));
    expect(first.list().map(({ Id }) => Id)).toEqual([id]);
  });

  test('lose no updates when they change the metadata concurrently', async () => {
    const names = Array.from({ length: 8 }, (_, index) => `image:${index}`);
    await Promise.all(
      names.map((name, index) => importAs(daemons[index % 2 === 0 ? 0 : 1], name, `body ${index % 3}`)),
    );
    for (const images of daemons) {
      expect(
        images
          .list()
          .flatMap(({ RepoTags }) => RepoTags ?? [])
          .sort(),
      ).toEqual(names);
      expect(await Promise.all(names.map((name) => readContent(images, name)))).toEqual(
        names.map((_, index) => `body ${index % 3}`),
      );
    }
    expect(await readdir(join(store.directory, 'l'))).toHaveLength(3);
  });

  test('download and unpack an image once when all pull it', async () => {
    const registry = await TestRegistry.start();
    try {
      const { manifest } = registry.addImage('1', [buildLayer([{ name: 'file', body: 'pulled' }])]);
      const registries = { ...NO_REGISTRIES, insecureRegistries: [registry.host] };
      const pulling = await Promise.all(['a', 'b', 'c'].map((sharedAs) => store.open({ sharedAs, registries })));
      await Promise.all(pulling.map((images) => images.pull(`${registry.host}/app:1`, { signal: neverAborted })));
      const layer = manifest.layers[0]?.digest ?? '';
      expect(registry.requests.filter(({ path }) => path.endsWith(layer))).toHaveLength(1);
      expect(await readdir(join(store.directory, 'l'))).toHaveLength(1);
      expect(await readContent(daemons[0], `${registry.host}/app:1`)).toBe('pulled');
      await Promise.all(pulling.map((images) => images.close()));
    } finally {
      await registry.stop();
    }
  });

  test('unlist a removed image but keep its layers for containers of other daemons', async () => {
    const [first, second] = daemons;
    const id = await importAs(first, 'web:1', 'one');
    const [layer = ''] = (await second.resolve('web:1'))?.layers ?? [];
    const container = 'c' as ContainerId;
    expect(second.retain(id, container)).toBe(true);
    await first.remove('web:1', { force: true });
    await first.collectGarbage();
    expect([...first.list(), ...second.list()]).toEqual([]);
    expect(await readFile(join(layer, 'file'), 'utf8')).toBe('one');
    // Simulate a restart of the second daemon, which then retains its images again.
    const restarted = await store.open({ sharedAs: 'b' });
    expect(restarted.retain(id, container)).toBe(true);
    expect((await importAs(restarted, 'web:1', 'one')).length).toBe(id.length);
    expect(await readContent(first, 'web:1')).toBe('one');
  });
});
