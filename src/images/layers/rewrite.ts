import { imageError } from '../errors.ts';
import { END_OF_ARCHIVE, encodeHeader, padding } from '../tar/encode.ts';
import { BARE_HEADER, type TarHeader } from '../tar/header.ts';
import { readTar, type TarEntry } from '../tar/reader.ts';
import { CaveatCollector } from './caveats.ts';
import { LayerTree, type Placement, unsafeEntryError, WHITEOUT_PREFIX } from './layer-tree.ts';
import { type LayerLimits, MAX_PATH_BYTES, MAX_XATTR_NAME_BYTES, MAX_XATTR_VALUE_BYTES } from './limits.ts';

const META_PREFIX = '.wh..wh.';
const OPAQUE_MARKER = '.wh..wh..opq';
const OPAQUE_XATTR = 'trusted.overlay.opaque';
/** Small chunks are batched up to this size before they are written to the pipe. */
const OUTPUT_BYTES = 64 * 1024;

/** Information collected while rewriting a layer. It is complete only after the whole output has been consumed. */
export interface LayerInfo {
  entries: number;
  /** Total size of all files, which Docker reports as the layer size. */
  sizeBytes: number;
  /** Whether the layer root is opaque, which hides all lower layers. */
  isOpaque: boolean;
  /** Some of the files that may not work in a user namespace. It is absent if there are none. */
  caveatPaths?: readonly string[];
}

/**
 * Rewrites a layer archive so that any tar implementation can safely unpack it into an empty directory for overlayfs.
 *
 * - Names become relative and contain no `..` or symlinks. The layer's symlinks are resolved here, within the layer
 *   root.
 * - Whiteouts become 0:0 character devices, and opaque markers become the trusted.overlay.opaque attribute.
 * - Hard links must point to a file in the same layer. Overlayfs attributes in the archive are dropped.
 * - Devices, FIFOs, setuid bits, owners and other attributes are preserved, as in Docker. This is safe because only
 *   root can enter the directory that contains the layers, and the device cgroup controls which devices a container can
 *   open.
 *
 * The whiteout format is defined in layer.md of the OCI image specification.
 */
export async function* rewriteLayer(
  source: AsyncIterable<Buffer>,
  limits: LayerLimits,
  info: LayerInfo,
): AsyncGenerator<Buffer> {
  const layer = new LayerRewriter(limits, info);
  let buffered: Buffer[] = [];
  let bufferedBytes = 0;
  for await (const chunk of layer.run(source)) {
    buffered.push(chunk);
    bufferedBytes += chunk.length;
    if (bufferedBytes >= OUTPUT_BYTES) {
      yield buffered.length === 1 ? chunk : Buffer.concat(buffered);
      buffered = [];
      bufferedBytes = 0;
    }
  }
  yield Buffer.concat(buffered);
}

class LayerRewriter {
  readonly #limits: LayerLimits;
  readonly #info: LayerInfo;
  readonly #tree = new LayerTree();
  readonly #opaque = new Set<string>();
  readonly #caveats = new CaveatCollector();

  constructor(limits: LayerLimits, info: LayerInfo) {
    this.#limits = limits;
    this.#info = info;
  }

  async *run(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const entry of readTar(source)) {
      this.#count(entry.header);
      const header = this.#rewrite(entry.header);
      if (header === undefined) continue;
      this.#caveats.add(header);
      yield* emit(header, entry);
    }
    const { paths } = this.#caveats;
    if (paths.length > 0) this.#info.caveatPaths = paths;
    // Written last, because a directory entry that follows its opaque marker would otherwise clear the attribute.
    for (const path of this.#opaque) yield encodeHeader(this.#opaqueHeader(path));
    yield END_OF_ARCHIVE;
  }

  #count(header: TarHeader): void {
    const { maxEntries, maxBytes } = this.#limits;
    this.#info.entries += 1;
    this.#info.sizeBytes += header.sizeBytes;
    if (this.#info.entries > maxEntries)
      throw imageError('image-layer-too-large', { what: 'entries', limit: maxEntries });
    if (this.#info.sizeBytes > maxBytes) throw imageError('image-layer-too-large', { what: 'bytes', limit: maxBytes });
  }

  #rewrite(header: TarHeader): TarHeader | undefined {
    const components = this.#tree.components(header.name);
    const last = components.at(-1) ?? '';
    // Skip the metadata files of the legacy AUFS storage driver. Only the opaque marker is meaningful.
    if (components.some((component) => component.startsWith(META_PREFIX)) && last !== OPAQUE_MARKER) return undefined;
    if (last === OPAQUE_MARKER) return this.#markOpaque(components.slice(0, -1), header.name);
    if (last.startsWith(WHITEOUT_PREFIX)) return this.#addWhiteout(components, header);
    return this.#addEntry(components, header);
  }

  #markOpaque(components: readonly string[], name: string): undefined {
    const path = this.#tree.resolveDirectory(components, name);
    if (path === '') this.#info.isOpaque = true;
    else this.#opaque.add(path);
  }

  #addWhiteout(components: readonly string[], header: TarHeader): TarHeader | undefined {
    const hidden = (components.at(-1) ?? '').slice(WHITEOUT_PREFIX.length);
    if (hidden === '' || hidden === '.' || hidden === '..')
      throw unsafeEntryError(header.name, 'it is a whiteout without a valid target name');
    const path = this.#tree.resolvePath([...components.slice(0, -1), hidden], header.name);
    const node = this.#tree.at(path);
    // A whiteout applies only to lower layers, so an entry of this layer at the same path is preserved. A file already
    // hides the lower entry, but a directory must be marked opaque.
    if (node?.kind === 'directory') this.#opaque.add(path);
    if (node !== undefined) return undefined;
    this.#tree.insert(path, { kind: 'whiteout' }, header.name);
    return { ...BARE_HEADER, name: path, kind: 'characterDevice', mode: 0 };
  }

  #addEntry(components: readonly string[], header: TarHeader): TarHeader | undefined {
    const path = this.#tree.resolvePath(components, header.name);
    if (path.length > MAX_PATH_BYTES)
      throw unsafeEntryError(header.name, `its path is longer than ${MAX_PATH_BYTES} bytes`);
    const rewritten: TarHeader = {
      ...header,
      name: path === '' ? './' : path,
      linkName: this.#linkName(header),
      xattrs: filterXattrs(header),
    };
    if (header.kind === 'hardLink' && rewritten.linkName === path) return undefined;
    const placement = this.#record(path, rewritten, header.name);
    if (header.kind === 'directory' && placement === 'replacedWhiteout') this.#opaque.add(path);
    return rewritten;
  }

  #record(path: string, header: TarHeader, name: string): Placement {
    if (header.kind === 'directory') return this.#tree.insert(path, { kind: 'directory', header }, name);
    if (header.kind === 'symlink') return this.#tree.insert(path, { kind: 'symlink', target: header.linkName }, name);
    const linked = header.kind === 'hardLink' ? this.#tree.at(header.linkName) : undefined;
    if (linked?.kind === 'symlink') return this.#tree.insert(path, linked, name);
    return this.#tree.insert(path, { kind: 'other' }, name);
  }

  #linkName(header: TarHeader): string {
    if (header.kind === 'symlink') {
      const { linkName } = header;
      if (linkName === '' || linkName.length >= MAX_PATH_BYTES || linkName.includes('\0')) {
        throw unsafeEntryError(header.name, 'it is a symbolic link with an invalid target');
      }
      return linkName;
    }
    if (header.kind !== 'hardLink') return '';
    const target = this.#tree.resolvePath(this.#tree.components(header.linkName), header.name);
    const node = this.#tree.at(target);
    if (node === undefined || node.kind === 'directory' || node.kind === 'whiteout') {
      throw unsafeEntryError(header.name, 'it is a hard link whose target is not a file in this layer');
    }
    return target;
  }

  #opaqueHeader(path: string): TarHeader {
    const node = this.#tree.at(path);
    const header = node?.kind === 'directory' ? node.header : undefined;
    const base = header ?? { ...BARE_HEADER, kind: 'directory' as const, mode: 0o755 };
    return { ...base, name: path, xattrs: new Map([...base.xattrs, [OPAQUE_XATTR, 'y']]) };
  }
}

async function* emit(header: TarHeader, entry: TarEntry): AsyncGenerator<Buffer> {
  yield encodeHeader(header);
  if (header.sizeBytes === 0) return;
  yield* entry.body();
  yield padding(header.sizeBytes);
}

/**
 * Returns the extended attributes to preserve: capabilities, `user.*` and `trusted.*`. Overlayfs attributes are dropped
 * because they would let a layer redirect to, or read data from, another path.
 */
function filterXattrs(header: TarHeader): ReadonlyMap<string, string> {
  const filtered = new Map<string, string>();
  for (const [name, value] of header.xattrs) {
    const isOverlay = name.startsWith('trusted.overlay.') || name.startsWith('user.overlay.');
    const isAllowed = name === 'security.capability' || name.startsWith('user.') || name.startsWith('trusted.');
    if (!isAllowed || isOverlay) continue;
    if (!/^[\x21-\x3c\x3e-\x7e]+$/.test(name) || name.length > MAX_XATTR_NAME_BYTES) {
      throw unsafeEntryError(header.name, 'an extended attribute name contains invalid characters or is too long');
    }
    if (value.length > MAX_XATTR_VALUE_BYTES)
      throw unsafeEntryError(header.name, `its extended attribute ${name} is too large`);
    filtered.set(name, value);
  }
  return filtered;
}
