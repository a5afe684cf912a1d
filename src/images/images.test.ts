// @slow

import { mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  type ArchiveEntry,
  buildArchive,
  dockerSaveArchive,
  inChunks,
  member,
  readMembers,
} from '../../test/support/images/archive.ts';
import { neverAborted, singleChunk, type TestStore, testStore } from '../../test/support/images/store.ts';
import { computeDigest } from './digest.ts';
import type { Images } from './images.ts';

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

const rootfs = buildArchive([
  { name: 'etc/', kind: 'directory', mode: 0o755 },
  { name: 'etc/hostname', body: 'hive\n' },
  { name: 'bin', kind: 'symlink', linkName: 'usr/bin' },
  { name: 'bin/sh', mode: 0o4755, body: 'elf' },
]);

async function importNamed(reference: string, body = reference, changes: readonly string[] = []): Promise<string> {
  return await images.import(singleChunk(buildArchive([{ name: 'file', body }])), {
    reference,
    changes,
    signal: neverAborted,
  });
}

test('save fails if a stored layer is damaged', async () => {
  await images.import(singleChunk(rootfs), { reference: 'busybox', signal: neverAborted });
  const name = computeDigest(rootfs).slice('sha256:'.length);
  await writeFile(join(store.directory, 'blobs', 'sha256', name), Buffer.alloc(rootfs.length));
  await expect(Array.fromAsync(images.save(['busybox'], neverAborted))).rejects.toThrow('is damaged');
});

describe('import', () => {
  test.each([
    ['plain', (bytes: Buffer) => bytes],
    ['gzip', (bytes: Buffer) => gzipSync(bytes)],
    ['zstd', (bytes: Buffer) => zstdCompressSync(bytes)],
  ])('unpacks a %s archive as a layer', async (_name, compress) => {
    const id = await images.import(inChunks(compress(rootfs), 1000), { reference: 'busybox', signal: neverAborted });
    const image = await images.resolve('busybox');
    expect(image).toMatchObject({ id, repoDigests: [], config: {} });
    const [layer = ''] = image?.layers ?? [];
    expect(await readFile(join(layer, 'etc/hostname'), 'utf8')).toBe('hive\n');
    expect((await stat(join(layer, 'usr/bin/sh'))).mode & 0o7777).toBe(0o4755);
    expect((await stat(layer)).mode & 0o777).toBe(0o755);
    expect(images.inspect('busybox').RootFS).toEqual({ Type: 'layers', Layers: [computeDigest(rootfs)] });
  });

  test('applies Dockerfile instructions and the message', async () => {
    await images.import(singleChunk(rootfs), {
      reference: 'app:v1',
      changes: ['ENV PATH=/bin A="b c"', 'CMD ["sh", "-c", "x"]', 'LABEL tier=web', 'EXPOSE 80 53/udp'],
      message: 'made here',
      signal: neverAborted,
    });
    expect(images.inspect('app:v1')).toMatchObject({
      RepoTags: ['app:v1'],
      Comment: 'made here',
      Created: '2026-01-01T00:00:00.000Z',
      Size: 8,
      Config: {
        Env: ['PATH=/bin', 'A=b c'],
        Cmd: ['sh', '-c', 'x'],
        Labels: { tier: 'web' },
        ExposedPorts: { '80/tcp': {}, '53/udp': {} },
        Entrypoint: null,
      },
    });
    expect(images.history('app:v1')).toMatchObject([{ Comment: 'made here', Size: 8, Tags: ['app:v1'] }]);
  });

  test('leaves no files behind when the archive is invalid', async () => {
    await expect(
      images.import(singleChunk(Buffer.from('no archive at all, and long enough for one block'.repeat(20))), {
        signal: neverAborted,
      }),
    ).rejects.toThrow('invalid archive');
    await expect(
      images.import(singleChunk(buildArchive([member('../x')])), { signal: neverAborted }),
    ).rejects.toMatchObject({
      code: 'image-layer-unsafe',
    });
    await expect(images.import(singleChunk(Buffer.from('PK\x03\x04')), { signal: neverAborted })).rejects.toThrow(
      'zip',
    );
    await expect(
      images.import(singleChunk(gzipSync(rootfs).subarray(0, 90)), { signal: neverAborted }),
    ).rejects.toMatchObject({
      code: 'image-archive-invalid',
    });
    await images.collectGarbage();
    expect(images.list()).toEqual([]);
    expect(await readdir(join(store.directory, 'l'))).toEqual([]);
    expect(await readdir(join(store.directory, 'blobs/sha256'))).toEqual([]);
    expect(await readdir(join(store.directory, 'tmp'))).toEqual([]);
  });

  test('stops when aborted', async () => {
    const stop = new AbortController();
    async function* endless() {
      yield rootfs.subarray(0, 512);
      stop.abort(new Error('client gone'));
      for (;;) yield Buffer.alloc(1024, 1);
    }
    await expect(images.import(endless(), { signal: stop.signal })).rejects.toThrow('client gone');
  });
});

describe('load', () => {
  test('loads a docker save archive with symlinked layers, tags the image and reports progress', async () => {
    const layer = buildArchive([member('a')]);
    const document = JSON.stringify({
      os: 'linux',
      rootfs: { type: 'layers', diff_ids: [computeDigest(layer), computeDigest(layer)] },
    });
    const archive = buildArchive([
      { name: '1/layer.tar', body: layer },
      { name: '2/layer.tar', kind: 'symlink', linkName: '../1/layer.tar' },
      { name: 'c.json', body: document },
      {
        name: 'manifest.json',
        body: JSON.stringify([
          { Config: 'c.json', RepoTags: ['busybox:1', 'busybox:2'], Layers: ['1/layer.tar', '2/layer.tar'] },
        ]),
      },
    ]);
    const progress: string[] = [];
    const [id] = await images.load(inChunks(gzipSync(archive)), {
      onProgress: ({ stream }) => stream && progress.push(stream),
      signal: neverAborted,
    });
    expect(id).toBe(computeDigest(document));
    expect(progress).toEqual(['Loaded image: busybox:1\n', 'Loaded image: busybox:2\n']);
    // overlayfs does not accept the same directory twice.
    expect((await images.resolve('busybox:2'))?.layers).toHaveLength(1);
    expect(images.inspect('busybox:1').RootFS.Layers).toHaveLength(2);
  });

  test('saves an archive that loads as the same image in another store', async () => {
    await images.import(singleChunk(gzipSync(rootfs)), {
      reference: 'app:v1',
      changes: ['CMD ["sh"]'],
      signal: neverAborted,
    });
    await images.tag('app:v1', 'other/app:v2');
    const chunks: Buffer[] = [];
    for await (const chunk of images.save(['app:v1', 'other/app:v2'], neverAborted)) chunks.push(chunk);
    const archive = Buffer.concat(chunks);
    const second = await testStore();
    try {
      const destination = await second.open();
      await destination.load(inChunks(archive, 5000), { signal: neverAborted });
      const moved = destination.inspect('app:v1');
      expect(moved).toEqual({ ...images.inspect('app:v1'), GraphDriver: moved.GraphDriver, Metadata: moved.Metadata });
      expect(moved.RepoTags).toEqual(['app:v1', 'other/app:v2']);
    } finally {
      await second.remove();
    }
    const names = (await readMembers(inChunks(archive))).map(({ header }) => header.name);
    expect(names).toContain('oci-layout');
    // Without Docker's manifest.json, the archive is a plain OCI layout.
    const oci = buildArchive(
      (await readMembers(inChunks(archive)))
        .filter(({ header }) => header.name !== 'manifest.json')
        .map(({ header, body }) => ({ ...header, body: Buffer.from(body, 'latin1') })),
    );
    const third = await testStore();
    try {
      const destination = await third.open();
      await destination.load(singleChunk(oci), { signal: neverAborted });
      expect(destination.inspect('other/app:v2').Id).toBe(images.inspect('app:v1').Id);
    } finally {
      await third.remove();
    }
  });

  /** Saves the images and returns the files in the archive by name. */
  async function savedFiles(...names: string[]): Promise<Map<string, Buffer>> {
    const chunks = await Array.fromAsync(images.save(names, neverAborted));
    const members = await readMembers(inChunks(Buffer.concat(chunks)));
    return new Map(members.map(({ header, body }) => [header.name, Buffer.from(body, 'latin1')]));
  }

  test('saves each tag of a repository once when no tag is specified', async () => {
    await importNamed('app:v1');
    await images.tag('app:v1', 'app:v2');
    await images.tag('app:v1', 'application:v3');
    const read = async (...names: string[]) =>
      JSON.parse(String((await savedFiles(...names)).get('manifest.json'))).map(
        ({ RepoTags }: { RepoTags: string[] }) => RepoTags,
      );
    expect(await read('app')).toEqual([['app:v1', 'app:v2']]);
    expect(await read('app', 'app:v2', 'application:v3')).toEqual([['app:v1', 'app:v2', 'application:v3']]);
    await expect(read('nothing')).rejects.toThrow('No such image: nothing:latest');
  });

  test('saves zstd layers uncompressed for Docker versions without zstd support', async () => {
    const { archive, id } = dockerSaveArchive(['app:v1'], [rootfs]);
    const packed = (await readMembers(inChunks(archive))).map(({ header, body }) => {
      const bytes = Buffer.from(body, 'latin1');
      return { ...header, body: bytes.equals(rootfs) ? zstdCompressSync(bytes) : bytes };
    });
    await images.load(singleChunk(buildArchive(packed)), { signal: neverAborted });
    const files = await savedFiles('app:v1');
    const [{ Layers }] = JSON.parse(String(files.get('manifest.json')));
    expect(files.get(Layers[0])?.equals(rootfs)).toBe(true);
    const second = await testStore();
    try {
      const destination = await second.open();
      await destination.load(singleChunk(Buffer.concat(await Array.fromAsync(images.save(['app'], neverAborted)))), {
        signal: neverAborted,
      });
      expect(destination.inspect('app:v1').Id).toBe(id);
    } finally {
      await second.remove();
    }
  });

  test('completes a save even if the image is removed concurrently', async () => {
    await importNamed('app:v1');
    const saving = images.save(['app:v1'], neverAborted);
    const chunks = [(await saving.next()).value ?? Buffer.alloc(0)];
    await images.remove('app:v1');
    for await (const chunk of saving) chunks.push(chunk);
    expect(images.list()).toEqual([]);
    await images.load(singleChunk(Buffer.concat(chunks)), { signal: neverAborted });
    expect(images.list().flatMap(({ RepoTags }) => RepoTags)).toEqual(['app:v1']);
  });

  test('leaves the old image dangling when a loaded image takes its tag', async () => {
    const old = await importNamed('busybox');
    const { archive, id } = dockerSaveArchive(['busybox:latest'], [buildArchive([member('b')])]);
    const progress: unknown[] = [];
    await images.load(singleChunk(archive), { onProgress: (line) => progress.push(line), signal: neverAborted });
    expect(progress).toContainEqual({
      stream: `The image busybox:latest already exists, renaming the old one with ID ${old} to empty string\n`,
    });
    expect(images.list(new Map([['dangling', ['true']]])).map(({ Id }) => Id)).toEqual([old]);
    expect(images.inspect('busybox').Id).toBe(id);
  });

  test.each<[string, ArchiveEntry[], string]>([
    ['without a manifest', [member('a')], 'neither manifest.json nor index.json'],
    [
      'with a missing layer',
      [
        { name: 'manifest.json', body: '[{"Config":"c","Layers":["x"]}]' },
        { name: 'c', body: `{"rootfs":{"diff_ids":["sha256:${'a'.repeat(64)}"]}}` },
      ],
      'it does not contain layer sha256:aaaa',
    ],
    ['with a malformed manifest', [{ name: 'manifest.json', body: '[{' }], 'manifest.json is invalid'],
    [
      'with fewer layers than its configuration lists',
      [
        { name: 'manifest.json', body: '[{"Config":"c","Layers":[]}]' },
        { name: 'c', body: `{"rootfs":{"diff_ids":["sha256:${'a'.repeat(64)}"]}}` },
      ],
      '1 layers in its configuration, 0 in the archive',
    ],
  ])('rejects an archive %s', async (_case, members, message) => {
    await expect(images.load(singleChunk(buildArchive(members)), { signal: neverAborted })).rejects.toThrow(message);
    expect(await readdir(join(store.directory, 'tmp'))).toEqual([]);
  });

  test('rejects a layer whose digest does not match the configuration', async () => {
    const { archive } = dockerSaveArchive(['a:1'], [buildArchive([member('a')])]);
    const offset = archive.indexOf('sha256:', archive.indexOf('diff_ids')) + 'sha256:'.length;
    archive.write(archive[offset] === 0x30 ? '1' : '0', offset);
    await expect(images.load(singleChunk(archive), { signal: neverAborted })).rejects.toMatchObject({
      code: 'image-digest-mismatch',
    });
    expect(images.list()).toEqual([]);
  });
});

describe('names', () => {
  test('finds an image by name, ID or ID prefix', async () => {
    const id = await importNamed('busybox');
    for (const text of [
      'busybox',
      'busybox:latest',
      'docker.io/library/busybox',
      id,
      id.slice(7),
      id.slice(7, 19),
      id.slice(0, 12),
    ]) {
      expect((await images.resolve(text))?.id).toBe(id);
    }
    expect(await images.resolve('busybox:1')).toBeUndefined();
    await expect(images.resolve('Busybox')).rejects.toThrow('must be lowercase');
    expect(() => images.inspect('nothere')).toThrow('No such image: nothere:latest');
    expect(() => images.inspect('a'.repeat(64))).toThrow(`No such image: ${'a'.repeat(64)}`);
  });

  test('adds a tag and moves a tag that is already in use', async () => {
    const first = await importNamed('a:1');
    const second = await importNamed('b:1');
    await images.tag('a:1', 'c');
    await images.tag(second, 'a:1');
    expect(images.inspect(first).RepoTags).toEqual(['c:latest']);
    expect(images.inspect('a:1').RepoTags).toEqual(['a:1', 'b:1']);
    await expect(images.tag('zzz', 'x')).rejects.toThrow('No such image: zzz:latest');
    await expect(images.tag('c', `x@${first}`)).rejects.toThrow('refusing to create a tag with a digest reference');
  });
});

describe('list', () => {
  test('filters as Docker does', async () => {
    await importNamed('one:1', 'x', ['LABEL tier=web']);
    store.clock.after(5000, () => undefined);
    await new Promise((resolve) => setImmediate(resolve));
    await importNamed('user/two:2', 'y', ['LABEL tier=db']);
    const names = (filters: Record<string, string[]>) =>
      images.list(new Map(Object.entries(filters))).flatMap(({ RepoTags }) => RepoTags);
    expect(names({})).toEqual(['user/two:2', 'one:1']);
    expect(names({ label: ['tier=web'] })).toEqual(['one:1']);
    expect(names({ label: ['tier'], before: ['user/two:2'] })).toEqual(['one:1']);
    expect(names({ since: ['one:1'] })).toEqual(['user/two:2']);
    expect(names({ reference: ['one'] })).toEqual(['one:1']);
    expect(names({ reference: ['o*:?', 'user/*'] })).toEqual(['user/two:2', 'one:1']);
    expect(names({ reference: ['*'] })).toEqual(['one:1']);
    expect(names({ reference: ['[a-o]ne:[0-9]'] })).toEqual(['one:1']);
    expect(names({ dangling: ['true'] })).toEqual([]);
    expect(names({ until: ['2s'] })).toEqual(['one:1']);
    expect(() => names({ colour: ['red'] })).toThrow("invalid filter 'colour'");
    expect(() => names({ dangling: ['maybe'] })).toThrow("invalid filter 'dangling=[maybe]'");
    expect(() => names({ reference: ['[a'] })).toThrow('syntax error in pattern');
  });
});

describe('after a crash', () => {
  test('keeps the images and removes leftover files', async () => {
    await importNamed('a:1');
    const before = images.list();
    await writeFile(join(store.directory, 'tmp', '7'), 'half a download');
    await mkdir(join(store.directory, 'l', 'zz'));
    await writeFile(join(store.directory, 'blobs/sha256', 'f'.repeat(64)), 'unreferenced blob');
    await writeFile(join(store.directory, '.images.json.new'), '{"version":1,');
    images = await store.open();
    expect(images.list()).toEqual(before);
    expect(await readdir(join(store.directory, 'tmp'))).toEqual([]);
    expect(await readdir(join(store.directory, 'l'))).toHaveLength(1);
    expect(await readdir(join(store.directory, 'blobs/sha256'))).toHaveLength(2);
  });

  test('drops an image with missing files, logs a warning and keeps the others', async () => {
    await importNamed('a:1');
    await importNamed('b:1');
    await rm((await images.resolve('a:1'))?.layers[0] ?? '', { recursive: true });
    images = await store.open();
    expect(images.list().flatMap(({ RepoTags }) => RepoTags)).toEqual(['b:1']);
    expect(store.warnings).toHaveLength(1);
  });

  test('rejects unreadable metadata without overwriting it', async () => {
    for (const text of ['{"version":2}', '{"version":1', '[]']) {
      await writeFile(join(store.directory, 'images.json'), text);
      await expect(store.open()).rejects.toMatchObject({ code: 'image-store-unreadable' });
      expect(await readFile(join(store.directory, 'images.json'), 'utf8')).toBe(text);
    }
  });
});
