import { createHash } from 'node:crypto';
import { posix } from 'node:path';
import { isWithinPath } from '../../model/index.ts';
import { invalidDocument } from '../documents/json.ts';
import { readTar, type TarEntry } from '../tar/reader.ts';

const WHITEOUT = '.wh.';
const OPAQUE_WHITEOUT = '.wh..wh..opq';
/** Projects add such files only so that a directory exists. */
const PLACEHOLDERS = ['.gitkeep', '.keep', '.gitignore'];
const MAX_WHITEOUTS = 100_000;

export interface ReadableLayer {
  readonly digest: string;
  /** Opens the uncompressed layer. */
  open(): AsyncIterable<Buffer>;
}

/**
 * Returns those of some normalized directories in which an image has files, and other ones than an earlier image. Only names
 * and contents count, because each build gives its files new times. The layers on which both images are built are not read.
 *
 * @param layers Bottom first.
 * @param earlier The layers of the earlier image. Without any, every file is a change.
 */
export async function findChangedPaths(
  layers: readonly ReadableLayer[],
  earlier: readonly ReadableLayer[],
  paths: readonly string[],
): Promise<string[]> {
  const firstOwn = layers.findIndex(({ digest }, at) => digest !== earlier[at]?.digest);
  if (firstOwn === -1) return [];
  const after = await checksumsOf(layers.slice(firstOwn), paths);
  if (after.size === 0) return [];
  const before = await checksumsOf(earlier.slice(firstOwn), [...after.keys()]);
  return paths.filter((path) => after.get(path) !== before.get(path));
}

/** Returns a checksum for each directory that has files. It adds up their hashes, so their order does not matter. */
async function checksumsOf(layers: readonly ReadableLayer[], paths: readonly string[]): Promise<Map<string, bigint>> {
  const checksums = new Map<string, bigint>();
  /** The number of the highest layer that deletes each path. It hides that path in the layers below. */
  const deletedBy = new Map<string, number>();
  const isHidden = (path: string, layer: number): boolean =>
    (deletedBy.get(path) ?? -1) > layer || (path !== '/' && isHidden(posix.dirname(path), layer));
  const addWhiteout = (dir: string, base: string, layer: number): void => {
    const deleted = base === OPAQUE_WHITEOUT ? dir : posix.join(dir, base.slice(WHITEOUT.length));
    if (!deletedBy.has(deleted)) deletedBy.set(deleted, layer);
    if (deletedBy.size > MAX_WHITEOUTS) throw invalidDocument('the image', 'its layers delete too many files');
  };
  const addFile = async (entry: TarEntry, path: string, layer: number): Promise<void> => {
    const parents = paths.filter((each) => isWithinPath(posix.dirname(path), each));
    if (parents.length === 0 || isHidden(path, layer)) return;
    const hash = await hashOf(path, entry);
    for (const parent of parents) checksums.set(parent, (checksums.get(parent) ?? 0n) + hash);
  };
  for (const [number, layer] of [...layers.entries()].reverse()) {
    for await (const entry of readTar(layer.open())) {
      const path = posix.resolve('/', entry.header.name);
      const { dir, base } = posix.parse(path);
      if (base.startsWith(WHITEOUT)) addWhiteout(dir, base, number);
      else if (entry.header.kind !== 'directory' && !PLACEHOLDERS.includes(base)) await addFile(entry, path, number);
    }
  }
  return checksums;
}

async function hashOf(path: string, entry: TarEntry): Promise<bigint> {
  const hash = createHash('sha256').update(`${path}\0${entry.header.linkName}\0`);
  for await (const chunk of entry.storedBody()) hash.update(chunk);
  return BigInt(`0x${hash.digest('hex')}`);
}
