import { randomUUID } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { Semaphore } from '../../../base/index.ts';
import { computeDigest, type Digest, digestHex } from '../../../images/index.ts';
import { isDiskFull, readIfExists, removeTree } from '../../../os/index.ts';
import { ignoreMissing } from '../host/path-exists.ts';

/** Increase this when the same inputs start to give another result, so that older records are no longer found. */
const FORMAT_VERSION = 3;
/** Even the smallest entry takes one block of the disk. */
const MIN_ENTRY_BYTES = 4096;
/** The directories whose entries are single files. */
const FILE_KINDS = ['records', 'layers', 'chunks'];

// <root>/records/<key>: JSON values, such as the results of steps
// <root>/layers/<diff ID>: the layer archives of steps
// <root>/chunks/<key>: the parts of the contexts that `ruche deploy` has sent
// <root>/mounts/<key>: the directories of cache mounts
// The modification time of an entry is that of its last use. A step sees only a subdirectory of its mount, so it cannot change that time.
/** The build cache. Nothing is synced to disk, so a file may be incomplete after a power failure. */
export class BuildCache {
  readonly root: string;
  readonly #measure: (directory: string) => Promise<number>;
  /** The sizes of the entries that have not changed since `trim` measured them, by path. */
  readonly #sizes = new Map<string, number>();
  /** The paths of the mounts of running steps, once for each use. */
  readonly #mounted: string[] = [];
  /** Keeps a mount from being created twice, or evicted while a step takes it. */
  readonly #lock = new Semaphore(1);
  #hasGrown = true;

  /** @param measure Returns the bytes in an untrusted directory, or a negative number if it fails. */
  constructor(root: string, measure: (directory: string) => Promise<number>) {
    this.root = root;
    this.#measure = measure;
  }

  /** Returns what `write` has last stored for the same inputs, which can be any JSON value. */
  async read<T>(inputs: unknown): Promise<T | undefined> {
    const path = this.#pathOf('records', inputs);
    const [text] = await Promise.all([readIfExists(path), touch(path)]);
    try {
      return text === undefined ? undefined : (JSON.parse(text) as T);
    } catch {
      // The step runs again, and its result replaces the incomplete record.
      return undefined;
    }
  }

  async write(inputs: unknown, value: unknown): Promise<void> {
    const path = this.#pathOf('records', inputs);
    const temporary = join(this.root, randomUUID());
    await mkdir(dirname(path), { recursive: true });
    await writeFile(temporary, JSON.stringify(value));
    await rename(temporary, path);
    this.#markChanged(path);
  }

  /** Returns the path of a layer archive, if the cache has it. */
  async useLayer(diffId: Digest): Promise<string | undefined> {
    const path = this.#layerPath(diffId);
    return (await touch(path)) ? path : undefined;
  }

  #layerPath(diffId: Digest): string {
    return join(this.root, 'layers', digestHex(diffId));
  }

  /** Moves a layer archive into the cache. The image store deletes layers that no image uses, such as those of early stages. */
  async keepLayer(diffId: Digest, archive: string): Promise<void> {
    await mkdir(join(this.root, 'layers'), { recursive: true });
    await rename(archive, this.#layerPath(diffId));
    this.#markChanged(this.#layerPath(diffId));
  }

  /** Reports whether the cache has a chunk of a stack's context, and counts that as a use. Stacks share no chunks. */
  hasChunk(stack: string, digest: Digest): Promise<boolean> {
    return touch(this.#pathOf('chunks', [stack, digest]));
  }

  readChunk(stack: string, digest: Digest): Promise<Buffer | undefined> {
    return ignoreMissing(readFile(this.#pathOf('chunks', [stack, digest])));
  }

  /** Does nothing if the disk is full. Readers verify a chunk, so it needs no atomic write. */
  async keepChunk(stack: string, digest: Digest, bytes: Buffer): Promise<void> {
    const path = this.#pathOf('chunks', [stack, digest]);
    try {
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, bytes);
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      await rm(path, { force: true });
    }
    this.#markChanged(path);
  }

  /**
   * Returns the directory of a cache mount, which is not evicted until `cleanup` is disposed of.
   *
   * @param create Returns a directory to move into the cache, if that has none for these inputs.
   */
  useMount(inputs: unknown, create: () => Promise<string>, cleanup: AsyncDisposableStack): Promise<string> {
    const path = this.#pathOf('mounts', inputs);
    return this.#lock.run(async () => {
      await mkdir(dirname(path), { recursive: true });
      if (!(await touch(path))) await rename(await create(), path);
      this.#mounted.push(path);
      cleanup.defer(() => {
        this.#mounted.splice(this.#mounted.indexOf(path), 1);
        this.#markChanged(path);
      });
      return path;
    });
  }

  /**
   * Evicts the least recently used entries until the rest fits in `maxBytes`, and returns whether there were any. The mounts of running
   * steps count once those have ended.
   *
   * @param trash A directory that receives the entries, so that no build sees half of one. The caller deletes it.
   */
  trim(maxBytes: number, trash: string): Promise<boolean> {
    return this.#lock.run(async () => {
      if (!this.#hasGrown) return false;
      this.#hasGrown = false;
      // A mount with too many files to measure would otherwise stay forever, and delay the end of every build.
      const entries = await this.#idleEntries(maxBytes + 1);
      let excessBytes = entries.reduce((sum, { bytes }) => sum + bytes, 0) - maxBytes;
      if (excessBytes <= 0) return false;
      const ranked = [];
      // An entry that can never fit goes first, or it would push out all others.
      for (const entry of entries)
        ranked.push({ ...entry, rank: entry.bytes > maxBytes ? 0 : (await stat(entry.path)).mtimeMs });
      for (const { path, bytes } of ranked.sort((a, b) => a.rank - b.rank)) {
        if (excessBytes <= 0) break;
        await rename(path, join(trash, basename(path)));
        this.#sizes.delete(path);
        excessBytes -= bytes;
      }
      return true;
    });
  }

  /**
   * Evicts all entries except the mounts of running steps, and returns whether there were any. It works on a full disk.
   *
   * @param createTrash Returns a directory that receives the mounts, so that no build sees half of one. The caller deletes it.
   */
  evictAll(createTrash: () => Promise<string>): Promise<boolean> {
    return this.#lock.run(async () => {
      const files = (await Array.fromAsync(FILE_KINDS, (kind) => this.#pathsOf(kind))).flat();
      // The files go first, because creating the trash needs space.
      for (const path of files) await rm(path, { force: true });
      const mounts = (await this.#pathsOf('mounts')).filter((path) => !this.#mounted.includes(path));
      for (const path of mounts) await rename(path, join(await createTrash(), basename(path)));
      this.#sizes.clear();
      return files.length + mounts.length > 0;
    });
  }

  async #pathsOf(kind: string): Promise<string[]> {
    const names = (await ignoreMissing(readdir(join(this.root, kind)))) ?? [];
    return names.map((name) => join(this.root, kind, name));
  }

  /** Deletes everything. No build may be running. */
  async clear(): Promise<void> {
    this.#sizes.clear();
    await removeTree(this.root);
  }

  async #idleEntries(unknownBytes: number): Promise<Array<{ readonly path: string; readonly bytes: number }>> {
    const entries = [];
    for (const kind of [...FILE_KINDS, 'mounts']) {
      for (const path of await this.#pathsOf(kind)) {
        if (this.#mounted.includes(path)) continue;
        const size = this.#sizes.get(path) ?? (kind === 'mounts' ? await this.#measure(path) : (await stat(path)).size);
        if (size >= 0) this.#sizes.set(path, size);
        entries.push({ path, bytes: size < 0 ? unknownBytes : Math.max(size, MIN_ENTRY_BYTES) });
      }
    }
    return entries;
  }

  #markChanged(path: string): void {
    this.#sizes.delete(path);
    this.#hasGrown = true;
  }

  #pathOf(kind: string, inputs: unknown): string {
    return join(this.root, kind, digestHex(computeDigest(Buffer.from(JSON.stringify([FORMAT_VERSION, inputs])))));
  }
}

/** Records the use of an entry, and returns whether it exists. */
async function touch(path: string): Promise<boolean> {
  const now = new Date();
  return (await ignoreMissing(utimes(path, now, now).then(() => true))) ?? false;
}
