import type { RucheError } from '../../base/index.ts';
import { imageError } from '../errors.ts';
import type { TarHeader } from '../tar/header.ts';
import { MAX_COMPONENT_BYTES, MAX_PATH_BYTES, MAX_SYMLINK_HOPS } from './limits.ts';

/** File name prefix that marks a whiteout (see rewrite.ts). Names with this prefix are never written to disk. */
export const WHITEOUT_PREFIX = '.wh.';

export type Node =
  | { readonly kind: 'directory'; readonly header?: TarHeader }
  | { readonly kind: 'symlink'; readonly target: string }
  | { readonly kind: 'whiteout' | 'other' };

/** Result of `LayerTree.insert`: the entry used a free path, merged with a directory, or replaced an existing entry. */
export type Placement = 'new' | 'merged' | 'replaced' | 'replacedWhiteout';

/**
 * In-memory model of the directory tree that a layer will have on disk.
 *
 * It resolves the layer's own symlinks within the layer root, so the unpacker never has to follow one. Paths are
 * relative, and `''` is the root.
 */
export class LayerTree {
  readonly #nodes = new Map<string, Node>([['', { kind: 'directory' }]]);

  at(path: string): Node | undefined {
    return this.#nodes.get(path);
  }

  /** Splits an entry name into components: `./a//b/../c` becomes `['a', 'c']`. Rejects names that escape the root. */
  components(name: string): string[] {
    if (name.length > MAX_PATH_BYTES)
      throw unsafeEntryError(`${name.slice(0, 100)}…`, `its name is longer than ${MAX_PATH_BYTES} bytes`);
    if (name.includes('\0')) throw unsafeEntryError(name, 'its name contains a NUL byte');
    const components: string[] = [];
    for (const component of name.split('/')) {
      if (component === '' || component === '.') continue;
      if (component.length > MAX_COMPONENT_BYTES)
        throw unsafeEntryError(name, `a component of its name is longer than ${MAX_COMPONENT_BYTES} bytes`);
      if (component !== '..') components.push(component);
      else if (components.pop() === undefined) throw unsafeEntryError(name, 'it is outside the image root');
    }
    return components;
  }

  /** Returns an entry's on-disk path and adds missing parents. Follows symlinks, except in the last component. */
  resolvePath(components: readonly string[], name: string): string {
    const last = components.at(-1);
    if (last === undefined) return '';
    return join(this.resolveDirectory(components.slice(0, -1), name), last);
  }

  /** Resolves components to a directory, following symlinks as in a chroot: `..` and `/` cannot escape the root. */
  resolveDirectory(components: readonly string[], name: string): string {
    const remaining = [...components].reverse();
    let path = '';
    let hops = 0;
    for (let component = remaining.pop(); component !== undefined; component = remaining.pop()) {
      if (component === '' || component === '.') continue;
      if (component === '..') {
        path = parentOf(path);
        continue;
      }
      if (component.startsWith(WHITEOUT_PREFIX)) throw unsafeEntryError(name, 'a parent directory has a whiteout name');
      const next = join(path, component);
      const node = this.#nodes.get(next);
      if (node?.kind === 'symlink') {
        if (++hops > MAX_SYMLINK_HOPS) throw unsafeEntryError(name, 'too many levels of symbolic links');
        remaining.push(...node.target.split('/').reverse());
        if (node.target.startsWith('/')) path = '';
        continue;
      }
      if (node !== undefined && node.kind !== 'directory') throw unsafeEntryError(name, 'a parent is not a directory');
      if (node === undefined) this.#nodes.set(next, { kind: 'directory' });
      path = next;
      if (path.length > MAX_PATH_BYTES) throw unsafeEntryError(name, `its path is longer than ${MAX_PATH_BYTES} bytes`);
    }
    return path;
  }

  /** Records the node at `path`. Rejects replacing a directory with a non-directory, which would drop its contents. */
  insert(path: string, node: Node, name: string): Placement {
    const existing = this.#nodes.get(path);
    if (existing?.kind === 'directory' && node.kind !== 'directory') {
      throw unsafeEntryError(name, 'it would replace a directory in the same layer');
    }
    this.#nodes.set(path, node);
    if (existing === undefined) return 'new';
    if (existing.kind === 'directory') return 'merged';
    return existing.kind === 'whiteout' ? 'replacedWhiteout' : 'replaced';
  }
}

export function unsafeEntryError(path: string, reason: string): RucheError {
  return imageError('image-layer-unsafe', { path: Buffer.from(path, 'latin1').toString(), reason });
}

function join(directory: string, name: string): string {
  return directory === '' ? name : `${directory}/${name}`;
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')));
}
