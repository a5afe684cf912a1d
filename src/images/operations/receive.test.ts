// @slow
import { glob, mkdir, readdir, readFile, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { buildArchive, dockerSaveArchive, inChunks } from '../../../test/support/images/archive.ts';
import { neverAborted as signal, type TestStore, testStore } from '../../../test/support/images/store.ts';
import { computeDigest, digestHex, parseDigest } from '../digest.ts';
import type { Images } from '../images.ts';
import { type ImageSource, readContents } from '../replicas/image-source.ts';
import { ReplicaStore } from '../replicas/replica-store.ts';
import { VERIFIED_FOR_MS } from '../store/blobs.ts';

const layer = (body: string) => buildArchive([{ name: 'file', body }]);
const [base, top] = [layer('base'), layer('one')];
const saved = dockerSaveArchive(['app:v1'], [base, top]);
const id = parseDigest(saved.id, 'the test');
const LAST_FILE = 'x'.repeat(2 * 1024 * 1024);
const LAST_BYTES = 8192;
const large = buildArchive([
  { name: 'first', body: 'one' },
  { name: 'last', body: LAST_FILE },
]);
const savedLarge = dockerSaveArchive(['app:v2'], [base, large]);

let store: TestStore;
let images: Images;
let replicas: ReplicaStore;
let clock: ManualClock;

const engineFile = (bytes: Buffer) => join(store.directory, 'blobs/sha256', digestHex(computeDigest(bytes)));
const replicaFile = (bytes: Buffer) => join(store.directory, 'copies/blobs/sha256', digestHex(computeDigest(bytes)));
const inodeOf = async (path: string) => (await stat(path)).ino;

beforeEach(async () => {
  store = await testStore();
  clock = new ManualClock(0);
  images = await store.open({ clock });
  const directory = join(store.directory, 'copies');
  await mkdir(directory);
  replicas = await ReplicaStore.open({ directory, clock, hasSpace: async () => true, onDamaged: () => undefined });
});
afterEach(async () => {
  await images.close();
  await store.remove();
});

const addReplica = () => replicas.addArchive(id, () => inChunks(saved.archive), signal);

async function receive(source: ImageSource) {
  return await images.receive({ source, contents: await readContents(source, id, signal), signal });
}

/** A source on another host, which has no files to link. */
function remoteSource(readLayer: (bytes: Buffer) => Buffer = (bytes) => bytes): ImageSource {
  const { sizes, read } = replicas.source(id);
  return {
    sizes,
    read: (digest) => (digest === computeDigest(top) ? inChunks(readLayer(top)) : read(digest, signal)),
  };
}

async function topFile(): Promise<string> {
  const [directory = ''] = (await images.resolve(id))?.layers ?? [];
  return await readFile(join(directory, 'file'), 'utf8');
}

function copyFromEngine(): Promise<void> {
  const save = (isPresent: (diffId: string) => boolean) => images.saveLayers(id, isPresent, signal);
  return replicas.addArchive(id, save, signal, (isPresent) => images.layerFiles(id, isPresent, signal));
}

test("the engine shares the files of a manager's copy, and keeps them when the copy is deleted", async () => {
  await addReplica();
  await receive(replicas.source(id));
  expect(await inodeOf(engineFile(top))).toBe(await inodeOf(replicaFile(top)));
  await replicas.collect(() => []);
  expect(await readFile(engineFile(top))).toEqual(top);
  expect(await topFile()).toBe('one');
});

test("a manager's copy shares the engine's files, and keeps them when the image is removed", async () => {
  await images.load(inChunks(saved.archive), { signal });
  await copyFromEngine();
  expect(await inodeOf(replicaFile(top))).toBe(await inodeOf(engineFile(top)));
  await images.remove(id, { force: true });
  expect(Buffer.concat(await Array.fromAsync(replicas.source(id).read(computeDigest(top), signal)))).toEqual(top);
});

test("a manager's copy has the uncompressed form of a layer that the engine stores compressed", async () => {
  const imported = parseDigest(await images.import(inChunks(gzipSync(top)), { signal }), 'the test');
  const save = (isPresent: (diffId: string) => boolean) => images.saveLayers(imported, isPresent, signal);
  await replicas.addArchive(imported, save, signal, (isPresent) => images.layerFiles(imported, isPresent, signal));
  expect(await readFile(replicaFile(top))).toEqual(top);
});

test('a layer that cannot be linked is copied', async () => {
  await addReplica();
  const source = replicas.source(id);
  // A file of procfs is on another file system.
  await receive({ ...source, verifiedFile: async (digest) => ({ digest, path: '/proc/version', sizeBytes: 0 }) });
  expect(await readFile(engineFile(top))).toEqual(top);
});

test('a download reads only the layers that the engine lacks', async () => {
  await addReplica();
  await images.import(inChunks(base), { signal });
  expect(await receive(remoteSource())).toEqual([{ digest: computeDigest(top), sizeBytes: top.length }]);
  expect(await topFile()).toBe('one');
});

test.each([
  ['other bytes', layer('owl'), 'verification failed'],
  ['too many bytes', Buffer.concat([top, top]), 'is larger than'],
  ['too few bytes', top.subarray(0, 512), 'verification failed'],
])('a download with %s adds no image', async (_name, forged, message) => {
  await addReplica();
  await expect(receive(remoteSource(() => forged))).rejects.toThrow(message);
  expect([await images.resolve(id), await readdir(join(store.directory, 'tmp'))]).toEqual([undefined, []]);
});

/** Returns a source that pauses before the end of the top layer, until the file in that layer has been unpacked. */
function pausingSource(source: ImageSource, rest: () => Buffer): ImageSource {
  const isUnpacked = async () => (await Array.fromAsync(glob(join(store.directory, 'tmp/*/first')))).length > 0;
  return {
    sizes: source.sizes,
    async *read(digest) {
      if (digest !== computeDigest(large)) return yield* source.read(digest, signal);
      yield large.subarray(0, -LAST_BYTES);
      await expect.poll(isUnpacked, { timeout: 20_000 }).toBe(true);
      yield rest();
    },
  };
}

describe('a layer that is still arriving', () => {
  const largeId = parseDigest(savedLarge.id, 'the test');
  const genuine = () => large.subarray(-LAST_BYTES);
  const forged = () => Buffer.alloc(LAST_BYTES, 'y');
  let origin: ImageSource;
  beforeEach(async () => {
    const directory = join(store.directory, 'origin');
    await mkdir(directory);
    const other = await ReplicaStore.open({ directory, clock, hasSpace: async () => true, onDamaged: () => undefined });
    await other.addArchive(largeId, () => inChunks(savedLarge.archive), signal);
    origin = other.source(largeId);
  });
  const receiveLarge = async (source: ImageSource) =>
    images.receive({ source, contents: await readContents(source, largeId, signal), signal });
  const lastFile = async () => readFile(join((await images.resolve(largeId))?.layers[0] ?? '', 'last'), 'utf8');
  const copy = (rest: () => Buffer) => replicas.copyFrom(pausingSource(origin, rest), largeId, signal);

  test('is unpacked during its download', async () => {
    await receiveLarge(pausingSource(origin, genuine));
    expect(await lastFile()).toBe(LAST_FILE);
  });

  test('leaves no files if it turns out to be forged', async () => {
    await expect(receiveLarge(pausingSource(origin, forged))).rejects.toThrow('verification failed');
    expect([await images.resolve(largeId), await readdir(join(store.directory, 'tmp'))]).toEqual([undefined, []]);
  });

  test('is unpacked while a manager copies it, and is stored once', async () => {
    await receiveLarge(replicas.arrivingSource(largeId, copy(genuine)));
    expect(await lastFile()).toBe(LAST_FILE);
    expect(await inodeOf(engineFile(large))).toBe(await inodeOf(replicaFile(large)));
  });

  test('is unpacked again if the manager had to turn to another source', async () => {
    const copies = copy(forged).catch(() => replicas.copyFrom(origin, largeId, signal));
    await receiveLarge(replicas.arrivingSource(largeId, copies));
    expect(await lastFile()).toBe(LAST_FILE);
  });

  test("fails with the error of the manager's copy", async () => {
    await expect(receiveLarge(replicas.arrivingSource(largeId, copy(forged)))).rejects.toThrow('verification failed');
    expect([await images.resolve(largeId), await readdir(join(store.directory, 'tmp'))]).toEqual([undefined, []]);
  });
});

test('a file that was written to after its verification is not shared', async () => {
  await addReplica();
  await writeFile(replicaFile(top), layer('owl'));
  await utimes(replicaFile(top), 1, 1);
  await expect(receive(replicas.source(id))).rejects.toThrow('was damaged');
  expect(replicas.hasBlob(computeDigest(top))).toBe(false);
});

test('a file is verified again after some time, because a disk can corrupt it silently', async () => {
  await addReplica();
  const read = () => Array.fromAsync(replicas.source(id).read(computeDigest(top), signal));
  await utimes(replicaFile(top), 1, 1);
  await read();
  await writeFile(replicaFile(top), layer('owl'));
  await utimes(replicaFile(top), 1, 1);
  // Only a read that does not hash the file can succeed now.
  await read();
  clock.advance(VERIFIED_FOR_MS);
  await expect(receive(replicas.source(id))).rejects.toThrow('was damaged');
});

test("a damaged file of the engine does not become a manager's copy", async () => {
  await images.load(inChunks(saved.archive), { signal });
  await rm(engineFile(top));
  await writeFile(engineFile(top), layer('owl'));
  await expect(copyFromEngine()).rejects.toThrow('is damaged');
  expect(await replicas.find(id)).toBeUndefined();
});

test.each([
  ['load', () => images.load(inChunks(saved.archive), { signal })],
  ['import', () => images.import(inChunks(top), { signal })],
])("the next %s repairs a damaged file that the engine shares with a manager's copy", async (_name, supplyAgain) => {
  await images.load(inChunks(saved.archive), { signal });
  await copyFromEngine();
  await writeFile(replicaFile(top), layer('owl'));
  clock.advance(VERIFIED_FOR_MS);
  const readCopy = async () =>
    Buffer.concat(await Array.fromAsync(replicas.source(id).read(computeDigest(top), signal)));
  await expect(readCopy()).rejects.toThrow('was damaged');
  await expect(copyFromEngine()).rejects.toThrow('build or load the image again');

  await supplyAgain();
  await copyFromEngine();
  expect([await readCopy(), await topFile()]).toEqual([top, 'one']);
});
