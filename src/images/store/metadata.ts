import { readFileSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { messageOf, Semaphore } from '../../base/index.ts';
import { errorCode, replaceFile } from '../../os/index.ts';
import { type Digest, isDigest } from '../digest.ts';
import { imageError } from '../errors.ts';
import { COMPRESSIONS, type Compression } from '../layers/decompress.ts';
import { explainDiskFull } from './files.ts';
import { type KeyedLock, noopLock } from './keyed-lock.ts';

/** The daemon cannot start with another version, so raising it also blocks `docker swarm leave --force`. */
const FORMAT_VERSION = 1;

/** An unpacked layer. */
export interface LayerRecord {
  /** The directory name under `l/`. It is short because an image's overlayfs mount options must fit in one page. */
  readonly directory: string;
  /** Total size of the layer's files. */
  readonly sizeBytes: number;
  /** Whether the layer root is opaque, which hides all lower layers. */
  readonly hidesBelow: boolean;
  /** Digest of the original layer archive, which may be compressed. */
  readonly blob: Digest;
  readonly compression: Compression;
  /** See `LayerInfo`. A layer that version 0.5 has unpacked has none. */
  readonly caveatPaths?: readonly string[];
  /** The ID of the boot in which the layer was unpacked, until its files have been synced. See `unsynced-layers.ts`. */
  readonly unsyncedInBoot?: string;
}

export interface ImageRecord {
  /** When the image was last tagged on this host, in RFC 3339 format. */
  readonly taggedAt?: string;
  /** When each of its current names was built, loaded, tagged or pulled on request. The keys are those of `names`. */
  readonly namedAt?: Readonly<Record<string, string>>;
  /**
   * Set if the image was removed while a container may still use it. The image is hidden and has no names, and its
   * layers remain until the container is removed.
   */
  readonly isRemoved?: true;
}

export interface StoreState {
  /** The number of the next layer directory. Numbers are never reused. */
  readonly nextLayer: number;
  /** Keyed by diff ID, the digest of the uncompressed layer archive. */
  readonly layers: ReadonlyMap<Digest, LayerRecord>;
  /** Keyed by image ID, the digest of the config blob. */
  readonly images: ReadonlyMap<Digest, ImageRecord>;
  /** Image IDs keyed by canonical name. A name has either a tag or the digest of the pulled manifest. */
  readonly names: ReadonlyMap<string, Digest>;
}

const EMPTY: StoreState = { nextLayer: 0, layers: new Map(), images: new Map(), names: new Map() };

/**
 * The persistent index of images, layers and names.
 *
 * Updates are serialized, and each one replaces the file atomically. Readers see an update immediately, and it is
 * rolled back if the write fails. Its promise resolves when it is on disk. If the file is shared between processes,
 * every read checks whether the file was replaced, which takes about 3 µs.
 */
export class Metadata {
  readonly #path: string;
  #state: StoreState;
  readonly #mutex = new Semaphore(1);
  readonly #locks: KeyedLock;
  /** Inode and modification time of the file that was last read. Used only when the file is shared. */
  #fileVersion = '';

  private constructor(path: string, state: StoreState, locks: KeyedLock) {
    this.#path = path;
    this.#state = state;
    this.#locks = locks;
  }

  /** Loads the metadata. `locks` coordinates with other processes that write the same file. */
  static async open(path: string, locks: KeyedLock = noopLock): Promise<Metadata> {
    return new Metadata(path, await readState(path), locks);
  }

  get state(): StoreState {
    if (this.#locks !== noopLock) this.#reloadIfChanged();
    return this.#state;
  }

  #reloadIfChanged(): void {
    const file = statSync(this.#path, { bigint: true, throwIfNoEntry: false });
    const version = file === undefined ? '' : `${file.ino} ${file.mtimeNs}`;
    if (version === this.#fileVersion) return;
    this.#state = parseState(this.#path, readFileSync(this.#path, 'utf8'));
    this.#fileVersion = version;
  }

  /** Applies `change` to the state after all earlier updates. Nothing is written if it returns the same state. */
  async update(change: (state: StoreState) => StoreState | Promise<StoreState>): Promise<void> {
    await this.#mutex.run(() => this.#locks.withLock('list', undefined, () => this.#apply(change)));
  }

  async #apply(change: (state: StoreState) => StoreState | Promise<StoreState>): Promise<void> {
    const before = this.state;
    const changed = change(before);
    // A synchronous change takes effect immediately, so that nothing can pin a layer after it was found to be unused.
    const after = changed instanceof Promise ? await changed : changed;
    if (after === before) return;
    this.#state = after;
    try {
      await replaceFile(this.#path, encodeState(after));
    } catch (error) {
      this.#state = before;
      throw explainDiskFull(error, dirname(this.#path));
    }
  }
}

function encodeState(state: StoreState): string {
  return `${JSON.stringify({
    version: FORMAT_VERSION,
    nextLayer: state.nextLayer,
    layers: Object.fromEntries(state.layers),
    images: Object.fromEntries(state.images),
    names: Object.fromEntries(state.names),
  })}\n`;
}

async function readState(path: string): Promise<StoreState> {
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return EMPTY;
    throw imageError('image-store-unreadable', { path, reason: messageOf(error), cause: error });
  }
  return parseState(path, text);
}

function parseState(path: string, text: string): StoreState {
  try {
    return decodeState(JSON.parse(text));
  } catch (error) {
    const reason = `${messageOf(error)}; to reset the image store, delete this file while no containers are running, then pull or load the images again`;
    throw imageError('image-store-unreadable', { path, reason, cause: error });
  }
}

function decodeState(document: unknown): StoreState {
  const file = decodeObject(document, 'the file');
  if (file.version !== FORMAT_VERSION) throw new Error(`its version is ${String(file.version)}, not ${FORMAT_VERSION}`);
  const { nextLayer } = file;
  if (typeof nextLayer !== 'number' || !Number.isSafeInteger(nextLayer)) throw new Error('nextLayer is not a number');
  return {
    nextLayer,
    layers: decodeMap(file.layers, digest, decodeLayer),
    images: decodeMap(file.images, digest, decodeImage),
    names: decodeMap(file.names, text, digest),
  };
}

function decodeLayer(value: unknown): LayerRecord {
  const layer = decodeObject(value, 'a layer');
  const { sizeBytes, hidesBelow } = layer;
  if (typeof sizeBytes !== 'number' || typeof hidesBelow !== 'boolean') throw new Error('a layer is missing a field');
  const directory = text(layer.directory);
  if (!/^[0-9a-z]+$/.test(directory)) throw new Error('a layer has an invalid directory name');
  return {
    directory,
    sizeBytes,
    hidesBelow,
    blob: digest(layer.blob),
    compression: decodeCompression(text(layer.compression)),
    ...(Array.isArray(layer.caveatPaths) && { caveatPaths: layer.caveatPaths.map(text) }),
    ...(layer.unsyncedInBoot !== undefined && { unsyncedInBoot: text(layer.unsyncedInBoot) }),
  };
}

function decodeCompression(name: string): Compression {
  const compression = COMPRESSIONS.find((known) => known === name);
  if (compression !== undefined) return compression;
  throw new Error(`unknown compression ${name}`);
}

function decodeImage(value: unknown): ImageRecord {
  const { taggedAt, namedAt, isRemoved } = decodeObject(value, 'an image');
  return {
    ...(typeof taggedAt === 'string' ? { taggedAt } : {}),
    ...(namedAt === undefined ? {} : { namedAt: Object.fromEntries(decodeMap(namedAt, text, text)) }),
    ...(isRemoved === true ? { isRemoved } : {}),
  };
}

function decodeMap<K, V>(value: unknown, key: (value: unknown) => K, item: (value: unknown) => V): Map<K, V> {
  return new Map(Object.entries(decodeObject(value, 'a map')).map(([name, entry]) => [key(name), item(entry)]));
}

function decodeObject(value: unknown, what: string): Record<string, unknown> {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) throw new Error(`${what} is not an object`);
  return { ...value };
}

function text(value: unknown): string {
  if (typeof value !== 'string') throw new Error('expected a string');
  return value;
}

function digest(value: unknown): Digest {
  const encoded = text(value);
  if (!isDigest(encoded)) throw new Error(`${encoded} is not a digest`);
  return encoded;
}
