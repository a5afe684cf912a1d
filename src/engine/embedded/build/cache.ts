import { randomUUID } from 'node:crypto';
import { chmod, chown, mkdir, rename, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { computeDigest, type Digest, digestHex } from '../../../images/index.ts';
import { readIfExists } from '../../../os/index.ts';
import { pathExists } from '../host/path-exists.ts';
import type { CacheMount } from './steps.ts';

/** Increase this when the same inputs start to give another result, so that older records are no longer found. */
const FORMAT_VERSION = 2;

// <root>/records/<key>: JSON values, such as the results of steps
// <root>/layers/<diff ID>: the layer archives of steps
// <root>/mounts/<key>: the directories of cache mounts
/** The build cache. Nothing is synced to disk, so a file may be incomplete after a power failure. */
export class BuildCache {
  readonly root: string;

  constructor(root: string) {
    this.root = root;
  }

  /** Returns what `write` has last stored for the same inputs, which can be any JSON value. */
  async read<T>(inputs: unknown): Promise<T | undefined> {
    const text = await readIfExists(this.#pathOf('records', inputs));
    try {
      return text === undefined ? undefined : (JSON.parse(text) as T);
    } catch {
      // The step runs again, and its result replaces the incomplete record.
      return undefined;
    }
  }

  async write(inputs: unknown, value: unknown): Promise<void> {
    const path = this.#pathOf('records', inputs);
    const temporary = `${path}.${randomUUID()}`;
    await mkdir(dirname(path), { recursive: true });
    await writeFile(temporary, JSON.stringify(value));
    await rename(temporary, path);
  }

  layerPath(diffId: Digest): string {
    return join(this.root, 'layers', digestHex(diffId));
  }

  /** Moves a layer archive into the cache. The image store deletes layers that no image uses, such as those of early stages. */
  async keepLayer(diffId: Digest, archive: string): Promise<void> {
    await mkdir(join(this.root, 'layers'), { recursive: true });
    await rename(archive, this.layerPath(diffId));
  }

  /** Returns the directory of a cache mount, and creates it if necessary. */
  async mountSource({ id, uid, gid, mode }: CacheMount): Promise<string> {
    const path = this.#pathOf('mounts', [id, uid, gid, mode]);
    if (await pathExists(path)) return path;
    await mkdir(path, { recursive: true });
    await chown(path, uid, gid);
    await chmod(path, mode);
    return path;
  }

  #pathOf(kind: string, inputs: unknown): string {
    return join(this.root, kind, digestHex(computeDigest(Buffer.from(JSON.stringify([FORMAT_VERSION, inputs])))));
  }
}
