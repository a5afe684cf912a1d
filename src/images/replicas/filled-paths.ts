import { posix } from 'node:path';
import { isWithinPath } from '../../model/index.ts';
import { invalidDocument } from '../documents/json.ts';
import { readTar } from '../tar/reader.ts';

const WHITEOUT = '.wh.';
const OPAQUE_WHITEOUT = '.wh..wh..opq';
/** Projects add such files only so that a directory exists. */
const PLACEHOLDERS = ['.gitkeep', '.keep', '.gitignore'];
const MAX_WHITEOUTS = 100_000;

/**
 * Returns those of some normalized directories in which an image has anything but directories.
 *
 * @param layers Each opens an uncompressed layer, bottom first.
 */
export async function findFilledPaths(
  layers: ReadonlyArray<() => AsyncIterable<Buffer>>,
  paths: readonly string[],
): Promise<string[]> {
  const filled = new Set<string>();
  /** The number of the highest layer that deletes each path. It hides that path in the layers below. */
  const deletedBy = new Map<string, number>();
  const isHidden = (path: string, layer: number): boolean =>
    (deletedBy.get(path) ?? -1) > layer || (path !== '/' && isHidden(posix.dirname(path), layer));
  const addWhiteout = (dir: string, base: string, layer: number): void => {
    const deleted = base === OPAQUE_WHITEOUT ? dir : posix.join(dir, base.slice(WHITEOUT.length));
    if (!deletedBy.has(deleted)) deletedBy.set(deleted, layer);
    if (deletedBy.size > MAX_WHITEOUTS) throw invalidDocument('the image', 'its layers delete too many files');
  };
  const addFile = (dir: string, path: string, layer: number): void => {
    for (const each of paths) if (isWithinPath(dir, each) && !isHidden(path, layer)) filled.add(each);
  };
  for (const [layer, open] of [...layers.entries()].reverse()) {
    for await (const { header } of readTar(open())) {
      const path = posix.resolve('/', header.name);
      const { dir, base } = posix.parse(path);
      if (base.startsWith(WHITEOUT)) addWhiteout(dir, base, layer);
      else if (header.kind !== 'directory' && !PLACEHOLDERS.includes(base)) addFile(dir, path, layer);
      if (filled.size === paths.length) return [...filled];
    }
  }
  return [...filled];
}
