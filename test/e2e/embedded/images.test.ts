import { execFileSync, spawn } from 'node:child_process';
import { once as eventOnce } from 'node:events';
import { lstat, mkdir, mkdtemp, readdir, readFile, readlink, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { createInterface } from 'node:readline';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { computeDigest } from '../../../src/images/digest.ts';
import { DEFAULT_LAYER_LIMITS } from '../../../src/images/layers/limits.ts';
import { unpackLayer } from '../../../src/images/layers/unpack.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { type ArchiveEntry, buildArchive, member } from '../../support/images/archive.ts';
import { neverAborted, singleChunk, type TestStore, testStore } from '../../support/images/store.ts';
import { bundleProgram } from '../../support/program.ts';

let store: TestStore;
const mounts: string[] = [];

beforeEach(async () => {
  store = await testStore();
});
afterEach(async () => {
  for (const path of mounts.splice(0).reverse()) execFileSync('umount', [path]);
  await store.remove();
});

/** Builds a `docker save` archive from `layers`, which are ordered from bottom to top. */
function buildSavedImage(name: string, layers: readonly Buffer[]): Buffer {
  const config = JSON.stringify({ os: 'linux', rootfs: { type: 'layers', diff_ids: layers.map(computeDigest) } });
  const manifest = [{ Config: 'config', RepoTags: [name], Layers: layers.map((_, index) => `${index}.tar`) }];
  return buildArchive([
    ...layers.map((body, index) => ({ name: `${index}.tar`, body })),
    { name: 'config', body: config },
    { name: 'manifest.json', body: JSON.stringify(manifest) },
  ]);
}

/** Loads an image with these layers, mounts it as a container's root file system and returns the mount point. */
async function mountImage(layers: readonly Buffer[]): Promise<string> {
  const images = await store.open();
  await images.load(singleChunk(buildSavedImage('app:v1', layers)), { signal: neverAborted });
  const image = await images.resolve('app:v1');
  const scratch = join(store.directory, 'scratch');
  const root = join(scratch, 'root');
  for (const name of ['upper', 'work', 'root']) await mkdir(join(scratch, name), { recursive: true });
  // Use relative paths, as the container monitors do, because the kernel limits mount options to one page.
  const lower = image?.layers.map((path) => relative(store.directory, path)).join(':');
  const options = `lowerdir=${lower},upperdir=scratch/upper,workdir=scratch/work`;
  execFileSync('mount', ['-t', 'overlay', 'overlay', '-o', options, 'scratch/root'], { cwd: store.directory });
  mounts.push(root);
  return root;
}

describe('layers under overlayfs', () => {
  test('whiteouts and opaque directories hide files in lower layers', async () => {
    const root = await mountImage([
      buildArchive(['gone', 'kept', 'd/a', 'd/b', 'o/x', 'swapped/y', 'low/z'].map(member)),
      buildArchive([
        member('.wh.gone'),
        member('d/.wh.a'),
        member('o/.wh..wh..opq'),
        member('o/new'),
        member('.wh.swapped'),
        member('swapped/'),
        member('swapped/fresh'),
      ]),
      buildArchive([member('top')]),
    ]);
    const list = async (path: string) => (await readdir(join(root, path))).sort();
    expect(await list('')).toEqual(['d', 'kept', 'low', 'o', 'swapped', 'top']);
    expect(await list('d')).toEqual(['b']);
    expect(await list('o')).toEqual(['new']);
    expect(await list('swapped')).toEqual(['fresh']);
  });

  test('an opaque root directory hides all lower layers', async () => {
    const root = await mountImage([
      buildArchive([member('old')]),
      buildArchive([member('.wh..wh..opq'), member('new')]),
    ]);
    expect(await readdir(root)).toEqual(['new']);
  });

  test('preserves owners, setuid bits, devices, timestamps and capabilities from the archive', async () => {
    // This is cap_setuid+ep in the kernel's binary format. It checks that bytes above 127 are preserved.
    const capability = Buffer.from('010000028000000000000000000000000000000000'.slice(0, 40), 'hex').toString('latin1');
    const root = await mountImage([
      buildArchive([
        { name: 'home/', kind: 'directory', mode: 0o2750, uid: 1000, gid: 50 },
        { name: 'home/su', mode: 0o4711, uid: 7, gid: 3_000_000_000, modifiedAt: '123456.5' },
        { name: 'home/hard', kind: 'hardLink', linkName: 'home/su' },
        { name: 'ping', xattrs: new Map([['security.capability', capability]]) },
        { name: 'zero', kind: 'characterDevice', deviceMajor: 1, deviceMinor: 5, mode: 0o666 },
        { name: 'n\xc3\xa4me', body: 'utf8' },
        { name: 'n\xe4me', body: 'latin1' },
      ]),
    ]);
    expect(await stat(join(root, 'home'))).toMatchObject({ uid: 1000, gid: 50, mode: 0o42750 });
    expect(await stat(join(root, 'home/su'))).toMatchObject({
      uid: 7,
      gid: 3_000_000_000,
      mode: 0o104711,
      mtimeMs: 123_456_500,
      nlink: 2,
    });
    expect(execFileSync('getcap', [join(root, 'ping')], { encoding: 'utf8' })).toContain('cap_setuid=ep');
    expect((await stat(join(root, 'zero'))).rdev).toBe((1 << 8) | 5);
    const names = await readdir(Buffer.from(root), { encoding: 'buffer' });
    expect(names.map((name) => name.toString('latin1'))).toEqual(expect.arrayContaining(['n\xc3\xa4me', 'n\xe4me']));
  });

  test('mounts an image with the maximum number of layers', async () => {
    const layers = Array.from({ length: 127 }, (_, at) =>
      buildArchive([member(`layer-${at}`), { name: 'last', body: String(at) }]),
    );
    const root = await mountImage(layers);
    expect(await readdir(root)).toHaveLength(128);
    expect(await readFile(join(root, 'last'), 'utf8')).toBe('126');
  });
});

test('creates implicit parent directories with mode 0755 regardless of the umask', async () => {
  const before = process.umask(0o077);
  try {
    const root = await mountImage([buildArchive([member('deep/er/file')])]);
    expect((await stat(join(root, 'deep/er'))).mode & 0o777).toBe(0o755);
    const images = await store.open();
    const [layer = ''] = (await images.resolve('app:v1'))?.layers ?? [];
    expect((await stat(layer)).mode & 0o777).toBe(0o755);
  } finally {
    process.umask(before);
  }
});

test('reports a full disk and removes all files of the failed image', async () => {
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=1m', 'tmpfs', store.directory]);
  mounts.push(store.directory);
  const images = await store.open();
  const big = buildArchive([{ name: 'big', body: Buffer.alloc(600_000) }]);
  await expect(images.import(singleChunk(Buffer.concat([big, big])), { signal: neverAborted })).rejects.toMatchObject({
    code: 'image-disk-full',
    kind: 'unavailable',
  });
  // The archive fits on the disk, but its unpacked files do not.
  await expect(images.import(singleChunk(big), { signal: neverAborted })).rejects.toMatchObject({
    code: 'image-disk-full',
  });
  await images.collectGarbage();
  expect(await readdir(join(store.directory, 'tmp'))).toEqual([]);
  await images.import(singleChunk(buildArchive([member('small')])), { reference: 'small', signal: neverAborted });
  expect(images.list()).toHaveLength(1);
});

test('keeps every acknowledged image after a SIGKILL at a random time', async () => {
  const random = new SeededRandom(7);
  const acknowledged = new Set<string>();
  const program = join(store.directory, 'importer.mjs');
  await bundleProgram(importer, program);
  for (let round = 0; round < 6; round++) {
    const child = spawn(process.execPath, [program, store.directory, String(round)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const killAfter = 2 + random.below(6);
    let seen = 0;
    for await (const line of createInterface(child.stdout)) {
      acknowledged.add(line);
      // The random delay makes the kill land during the next import instead of between two imports.
      if (++seen === killAfter) setTimeout(() => child.kill('SIGKILL'), random.below(40));
    }
    if (child.exitCode === null && child.signalCode === null) await eventOnce(child, 'exit');
    const images = await store.open();
    for (const name of acknowledged) {
      const image = await images.resolve(name);
      expect(await readFile(join(image?.layers[0] ?? '', 'name'), 'utf8')).toBe(name);
    }
    expect(await readdir(join(store.directory, 'l'))).toHaveLength(images.list().length);
    expect(store.warnings).toEqual([]);
  }
  expect(acknowledged.size).toBeGreaterThan(12);
});

/** Source of a program that imports images in a loop and prints each name once the import is acknowledged. */
const importer = `
  import { openImages } from './src/images/index.ts';
  import { buildArchive } from './test/support/images/archive.ts';
  const [directory, round] = process.argv.slice(2);
  const clock = { now: () => Date.now(), after: () => () => undefined };
  const log = { info() {}, warn(fields) { console.error(fields); } };
  const registries = { insecureRegistries: [], mirrors: [], allowedAddresses: [], isDaemonPort: async () => false,
 metadataAddresses: [], readRoutes: async () => [], certificateDirectories: [], proxy: {} };
  const images = await openImages({ directory, registries, clock, log, isRunning: () => false });
  async function* once(bytes) { yield bytes; }
  for (let at = 0; at < 200; at++) {
    const reference = 'app-' + round + ':' + at;
    await images.import(once(buildArchive([{ name: 'name', body: reference }])), { reference, signal: new AbortController().signal });
    process.stdout.write(reference + '\\n');
  }`;

describe('an archive cannot write outside its layer directory', () => {
  let jail: string;

  beforeEach(async () => {
    jail = await mkdtemp(join(tmpdir(), 'ruche-images-jail-'));
    await mkdir(join(jail, 'etc'));
    await writeFile(join(jail, 'etc/secret'), 'secret');
    await writeFile(join(jail, 'a'), 'a');
  });
  afterEach(async () => {
    await rm(jail, { recursive: true, force: true });
  });

  /** Describes each path in the jail outside the layer, including the attributes that an escape could change. */
  async function snapshotOutsideLayer(): Promise<string[]> {
    const lines = await listPaths('.');
    return await Promise.all(
      lines.sort().map(async (path) => {
        const stats = await lstat(join(jail, path));
        const content = stats.isFile()
          ? await readFile(join(jail, path), 'utf8')
          : stats.isSymbolicLink()
            ? await readlink(join(jail, path))
            : '';
        return [
          path,
          stats.mode,
          stats.uid,
          stats.nlink,
          stats.ino,
          stats.mtimeMs * Number(!stats.isDirectory()),
          content,
        ].join(' ');
      }),
    );
  }

  /**
   * Lists the paths in the jail, excluding the layer. Symlinks are not followed, because they may point anywhere,
   * including back into the jail.
   */
  async function listPaths(folder: string): Promise<string[]> {
    const entries = await readdir(join(jail, folder), { withFileTypes: true });
    const paths = await Promise.all(
      entries.map(async (entry) => {
        const path = join(folder, entry.name);
        if (path === 'deep/layer') return [];
        const inside = entry.isDirectory() ? await listPaths(path) : [];
        return path === 'deep' ? inside : [path, ...inside];
      }),
    );
    return paths.flat();
  }

  async function unpack(archive: Buffer): Promise<unknown> {
    const file = join(jail, 'deep', 'archive');
    await rm(join(jail, 'deep'), { recursive: true, force: true });
    await mkdir(join(jail, 'deep'));
    await writeFile(file, archive);
    const result = unpackLayer(file, join(jail, 'deep/layer'), { limits: DEFAULT_LAYER_LIMITS, signal: neverAborted });
    const outcome = await result.then(
      () => undefined,
      (error: unknown) => error,
    );
    await rm(file);
    return outcome;
  }

  const segment = fc.constantFrom('a', 'b', 'c', 'etc', 'secret', '..', '.', '', '.wh.a', '.wh..wh..opq', '.wh...');
  const path = fc.array(segment, { minLength: 1, maxLength: 5 }).map((segments) => segments.join('/'));
  const kind = fc.constantFrom(
    'file',
    'directory',
    'symlink',
    'symlink',
    'hardLink',
    'characterDevice',
    'blockDevice',
    'fifo',
  );
  const target = fc.oneof(
    path,
    path.map((each) => `/${each}`),
    fc.constant('../..'),
    fc.constant('../../etc/secret'),
    fc.constant('JAIL/etc/secret'),
    fc.constant('JAIL'),
  );
  // The cast is needed because fast-check infers wider types than `ArchiveEntry` allows.
  const hostile = fc.record({
    name: path,
    kind,
    linkName: target,
    mode: fc.constantFrom(0o644, 0o777, 0o4755, 0),
  }) as fc.Arbitrary<ArchiveEntry>;

  test('with links, ".." segments, whiteouts and devices', async () => {
    const before = await snapshotOutsideLayer();
    await fc.assert(
      fc.property(fc.array(hostile, { minLength: 1, maxLength: 12 }), async (members) => {
        const resolvedMembers = members.map((each) => ({
          ...each,
          linkName: (each.linkName ?? '').replace('JAIL', jail),
          body: each.kind === 'file' ? 'harm' : '',
        }));
        const error = await unpack(buildArchive(resolvedMembers));
        // tar rejects some inconsistent archives, which is harmless.
        if (error !== undefined)
          expect(error).toMatchObject({ code: expect.stringMatching(/^image-layer-(unsafe|unpack-failed)$/) });
        expect(await snapshotOutsideLayer()).toEqual(before);
      }),
      { numRuns: 250 },
    );
  });

  test('with random corruption', async () => {
    const before = await snapshotOutsideLayer();
    const validArchive = buildArchive([
      { name: 'a', kind: 'symlink', linkName: '../../etc' },
      { name: 'a/secret', body: 'harm' },
      { name: 'b', kind: 'hardLink', linkName: 'etc/secret' },
      { name: `${'c'.repeat(120)}`, xattrs: new Map([['user.x', 'y']]) },
      { name: 'd/.wh.a' },
    ]);
    const corruptions = fc.array(
      fc.tuple(
        fc.nat(validArchive.length - 1),
        fc.constantFrom(0, 0x2e, 0x2f, 0x30, 0x31, 0x32, 0x35, 0x37, 0x78, 0xff),
      ),
      { minLength: 1, maxLength: 6 },
    );
    await fc.assert(
      fc.property(corruptions, async (changes) => {
        const corrupted = Buffer.from(validArchive);
        for (const [at, value] of changes) corrupted[at] = value;
        await unpack(withChecksums(corrupted));
        expect(await snapshotOutsideLayer()).toEqual(before);
      }),
      { numRuns: 150 },
    );
  });
});

/**
 * Recomputes the checksum of every block that looks like a tar header, so that a corrupted archive passes the checksum
 * test.
 */
function withChecksums(archive: Buffer): Buffer {
  for (let at = 0; at + 512 <= archive.length; at += 512) {
    const block = archive.subarray(at, at + 512);
    if (block.toString('latin1', 257, 262) !== 'ustar') continue;
    block.fill(0x20, 148, 156);
    block.write(
      `${block
        .reduce((sum, byte) => sum + byte, 0)
        .toString(8)
        .padStart(6, '0')}\0 `,
      148,
      'latin1',
    );
  }
  return archive;
}
