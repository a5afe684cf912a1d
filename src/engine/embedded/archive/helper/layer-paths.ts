import { basename, dirname, join } from 'node:path/posix';
import { BARE_HEADER, type TarHeader } from '../../../../images/tar/index.ts';
import { embeddedError } from '../../errors.ts';
import { displayName, MAX_LINKS, splitPath } from '../../rootfs/descriptors.ts';
import type { FileTree } from './file-tree.ts';
import { headerOf } from './pack.ts';

export type Owner = Pick<TarHeader, 'uid' | 'gid'>;

interface Node {
  readonly header: TarHeader;
  /** Whether this is a directory whose lower content stays visible. */
  readonly isMerged: boolean;
}

/**
 * Decides where files go in a new layer, as if they were written to the image below it.
 *
 * overlayfs shows the topmost version of each directory. A layer must therefore repeat the owner and mode of each parent,
 * and it must not have a directory where the image has a symlink to one.
 */
export class LayerPaths {
  readonly #image: FileTree;
  /** The entries of the layer, by their resolved absolute paths. */
  readonly #nodes = new Map<string, Node>([['/', { header: { ...BARE_HEADER, kind: 'directory' }, isMerged: true }]]);
  /** The entries that `take` has not returned yet. */
  #pending: TarHeader[] = [];

  constructor(image: FileTree) {
    this.#image = image;
  }

  /** Adds a directory and its parents, and returns its resolved path. The missing ones are created for `owner`. */
  addDirectory(path: string, owner: Owner): string {
    const remaining = splitPath(path).reverse();
    let directory = '/';
    let links = 0;
    for (let name = remaining.pop(); name !== undefined; name = remaining.pop()) {
      const next = join(directory, name);
      const header = this.#find(next) ?? newDirectory(owner);
      if (header.kind === 'symlink') {
        if (++links > MAX_LINKS) throw embeddedError('container-path-loops', { path: displayName(path) });
        if (header.linkName.startsWith('/')) directory = '/';
        remaining.push(...splitPath(header.linkName).reverse());
        continue;
      }
      if (header.kind !== 'directory') throw embeddedError('container-path-not-directory', { path: displayName(next) });
      if (!this.#nodes.has(next)) this.#record(next, header);
      directory = next;
    }
    return directory;
  }

  /** Adds an entry, which replaces what has its name. Its name, and the target of a hard link, are absolute paths. */
  add(header: TarHeader, parentOwner: Owner): void {
    const resolve = (path: string) => join(this.addDirectory(dirname(path), parentOwner), basename(path));
    const linkName = header.kind === 'hardLink' ? resolve(header.linkName).slice(1) : header.linkName;
    this.#record(resolve(header.name), { ...header, linkName });
  }

  /** Adds the parents of a path, and returns the kind of the file that is there now. */
  kindAt(path: string, parentOwner: Owner): TarHeader['kind'] | undefined {
    return this.#find(join(this.addDirectory(dirname(path), parentOwner), basename(path)))?.kind;
  }

  /** Returns the entries that were added since the last call, in order. */
  take(): TarHeader[] {
    return this.#pending.splice(0);
  }

  #record(path: string, header: TarHeader): void {
    const isDirectory = header.kind === 'directory';
    const isMerged = isDirectory && (this.#nodes.get(path)?.isMerged ?? this.#find(path)?.kind === 'directory');
    this.#nodes.set(path, { header, isMerged });
    this.#pending.push({ ...header, name: isDirectory ? `${path.slice(1)}/` : path.slice(1) });
  }

  /** Looks up a path whose parent is in the layer. */
  #find(path: string): TarHeader | undefined {
    const node = this.#nodes.get(path);
    if (node !== undefined) return node.header;
    if (!this.#nodes.get(dirname(path))?.isMerged) return undefined;
    using location = this.#image.resolve(path);
    using entry = location && this.#image.open(location.directory, location.name);
    if (location === undefined || entry === undefined) return undefined;
    const header = entry.stats.isFile() ? undefined : headerOf(entry.stats, path);
    return { ...(header ?? BARE_HEADER), linkName: this.#image.readLink(location.directory, location.name) ?? '' };
  }
}

function newDirectory(owner: Owner): TarHeader {
  return {
    ...BARE_HEADER,
    ...owner,
    kind: 'directory',
    mode: 0o755,
    modifiedAt: String(Math.floor(Date.now() / 1000)),
  };
}
