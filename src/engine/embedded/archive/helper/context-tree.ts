/**
 * The files of a build context, without a file on disk for each. Creating thousands of them, only to pack them into a layer
 * and to delete them again, would be most of the work of a small change.
 *
 * The daemon writes two files: one with all contents, and an index. The archive helper loads them for each step. The tree
 * equals what `unpack` would create for root, and no name in it ever reaches the kernel.
 */
import { closeSync, openSync, readSync } from 'node:fs';
import { open, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path/posix';
import { assert } from '../../../../base/index.ts';
import { buildError, invalidArchive } from '../../../../images/index.ts';
import { BARE_HEADER, readTar, type TarHeader } from '../../../../images/tar/index.ts';
import { reportProgress } from '../../../../os/index.ts';
import { embeddedError } from '../../errors.ts';
import { displayName, splitPath } from '../../rootfs/descriptors.ts';
import { CHUNK_BYTES, checkPathLength, DIRECTORY_MODE, type EntryStats, Tree, TreeEntry } from './tree.ts';

const CONTENTS_FILE = 'contents';
const INDEX_FILE = 'index';
/** Each entry takes a few hundred bytes of memory. */
const MAX_ENTRIES = 1_000_000;
const ENTRIES_PER_LINE = 2_000;
const SYMLINK_MODE = 0o777;

/** Hard links have the same `inode`. */
interface Node extends Pick<TarHeader, 'kind' | 'mode' | 'sizeBytes' | 'linkName' | 'deviceMajor' | 'deviceMinor'> {
  readonly inode: number;
  /** In Unix seconds. */
  readonly modifiedAt: number;
  /** Where the content starts in `CONTENTS_FILE`. */
  readonly offset: number;
}

class ContextEntry extends TreeEntry {
  readonly node: Node;
  readonly isKernelFile = false;
  #stats: EntryStats | undefined;

  constructor(path: string, node: Node) {
    super(path);
    this.node = node;
  }

  get stats(): EntryStats {
    this.#stats ??= statsOf(this.node);
    return this.#stats;
  }

  [Symbol.dispose](): void {
    // An entry holds no descriptor.
  }
}

export class ContextTree extends Tree<ContextEntry> implements Disposable {
  readonly #directory: string;
  /** By absolute path. A directory comes before its entries. */
  readonly #nodes = new Map<string, Node>();
  /** The names in each directory. */
  readonly #names = new Map<string, Set<string>>();
  readonly #root: Node;
  #contentsFd: number | undefined;
  #lastInode = 0;

  private constructor(directory: string) {
    super();
    this.#directory = directory;
    this.#root = this.#newDirectory();
  }

  /** Writes the contents of an uncompressed tar archive to an empty directory. `save` completes that directory. */
  static async create(directory: string, archive: AsyncIterable<Buffer>): Promise<ContextTree> {
    const tree = new ContextTree(directory);
    await writeFile(join(directory, CONTENTS_FILE), tree.#addAll(archive), { flag: 'wx' });
    return tree;
  }

  static async load(directory: string): Promise<ContextTree> {
    const tree = new ContextTree(directory);
    await using index = await open(join(directory, INDEX_FILE));
    for await (const line of index.readLines()) {
      reportProgress();
      for (const [path, node] of JSON.parse(line) as Array<[string, Node]>) tree.#set(path, node);
    }
    return tree;
  }

  async save(): Promise<void> {
    await using index = await open(join(this.#directory, INDEX_FILE), 'wx');
    const entries = [...this.#nodes];
    for (let start = 0; start < entries.length; start += ENTRIES_PER_LINE)
      await index.writeFile(`${JSON.stringify(entries.slice(start, start + ENTRIES_PER_LINE))}\n`);
  }

  /** Removes a file or a symlink. */
  remove(path: string): void {
    using location = this.resolve(path);
    if (location === undefined || this.#nodes.get(location.path)?.kind === 'directory') return;
    this.#nodes.delete(location.path);
    this.#names.get(location.directory.path)?.delete(location.name);
  }

  open(directory: ContextEntry, name: string): ContextEntry | undefined {
    const path = directory.childPath(name);
    checkPathLength(path);
    const node = name === '.' ? directory.node : this.#nodes.get(path);
    return node && new ContextEntry(path, node);
  }

  list(directory: ContextEntry): string[] {
    return [...(this.#names.get(directory.path) ?? [])].sort();
  }

  readLink(directory: ContextEntry, name: string): string | undefined {
    const node = this.#nodes.get(directory.childPath(name));
    return node?.kind === 'symlink' ? node.linkName : undefined;
  }

  *readContent({ node }: ContextEntry): Generator<Buffer> {
    this.#contentsFd ??= openSync(join(this.#directory, CONTENTS_FILE), 'r');
    for (let done = 0; done < node.sizeBytes;) {
      const chunk = Buffer.allocUnsafe(Math.min(node.sizeBytes - done, CHUNK_BYTES));
      const bytesRead = readSync(this.#contentsFd, chunk, { position: node.offset + done });
      assert(bytesRead > 0, 'the contents of a context are complete');
      yield chunk.subarray(0, bytesRead);
      done += bytesRead;
      reportProgress();
    }
  }

  /** The extended attributes of a context are ignored. */
  readAttribute(): undefined {
    return undefined;
  }

  [Symbol.dispose](): void {
    if (this.#contentsFd !== undefined) closeSync(this.#contentsFd);
  }

  protected openRoot(): ContextEntry {
    return new ContextEntry('/', this.#root);
  }

  protected createDirectory(parent: ContextEntry, name: string): void {
    this.#set(parent.childPath(name), this.#newDirectory());
  }

  /** Adds the entries of an archive, and yields their contents in large pieces. */
  async *#addAll(archive: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    const pending: Buffer[] = [];
    let offset = 0;
    let yieldedBytes = 0;
    for await (const { header, body } of readTar(archive)) {
      this.#add(header, offset);
      if (header.sizeBytes === 0) continue;
      for await (const chunk of body()) {
        pending.push(chunk);
        offset += chunk.length;
        if (offset - yieldedBytes < CHUNK_BYTES) continue;
        yield Buffer.concat(pending.splice(0));
        yieldedBytes = offset;
      }
    }
    yield Buffer.concat(pending);
  }

  #add(header: TarHeader, offset: number): void {
    const names = splitName(header.name);
    const name = names.pop();
    // The root is left unchanged.
    if (name === undefined) return;
    using directory = this.ensureDirectory(names.join('/'), () => undefined);
    using existing = this.open(directory, name);
    const wasDirectory = existing?.node.kind === 'directory';
    if (existing !== undefined && wasDirectory !== (header.kind === 'directory'))
      throw embeddedError('container-archive-type-mismatch', { name: displayName(name), isDirectory: wasDirectory });
    const node = header.kind === 'hardLink' ? this.#linkTarget(header.linkName) : this.#newNode(header, offset);
    this.#set(directory.childPath(name), node);
  }

  #linkTarget(target: string): Node {
    using location = this.resolve(splitName(target).join('/'));
    const node = location && this.#nodes.get(location.path);
    if (node === undefined || node.kind === 'directory')
      throw invalidArchive(`hard link target ${displayName(target)} does not exist`);
    return node;
  }

  #newNode(header: TarHeader, offset: number): Node {
    const { kind, sizeBytes, linkName, deviceMajor, deviceMinor } = header;
    const mode = kind === 'symlink' ? SYMLINK_MODE : header.mode;
    const modifiedAt = Math.floor(Number(header.modifiedAt));
    return { inode: ++this.#lastInode, kind, mode, modifiedAt, offset, sizeBytes, linkName, deviceMajor, deviceMinor };
  }

  #newDirectory(): Node {
    const modifiedAt = String(Date.now() / 1000);
    return this.#newNode({ ...BARE_HEADER, kind: 'directory', mode: DIRECTORY_MODE, modifiedAt }, 0);
  }

  #set(path: string, node: Node): void {
    if (this.#nodes.size >= MAX_ENTRIES) {
      const reason = `the context has more than ${MAX_ENTRIES} files; add those that the build does not need to .dockerignore`;
      throw buildError('build-failed', { reason });
    }
    this.#nodes.set(path, node);
    this.#names.getOrInsertComputed(dirname(path), () => new Set()).add(basename(path));
  }
}

function splitName(name: string): string[] {
  if (name.includes('\0')) throw invalidArchive('a name contains a NUL byte');
  const names = splitPath(name);
  if (!names.includes('..')) return names;
  const { message } = embeddedError('container-archive-outside', { name: displayName(name), directory: '/' });
  throw buildError('build-failed', { reason: message.replace(/"\/"$/, 'the build context') });
}

function statsOf({ kind, inode, mode, sizeBytes, modifiedAt, deviceMajor, deviceMinor }: Node): EntryStats {
  const minor = BigInt(deviceMinor);
  return {
    dev: 0n,
    ino: BigInt(inode),
    // Links are not counted, so each file may have another name.
    nlink: 2n,
    mode: BigInt(mode),
    uid: 0n,
    gid: 0n,
    // See makedev(3).
    rdev: (BigInt(deviceMajor) << 8n) | (minor & 0xffn) | ((minor & 0xfff00n) << 12n),
    size: BigInt(sizeBytes),
    mtimeMs: BigInt(modifiedAt) * 1000n,
    isFile: () => kind === 'file',
    isDirectory: () => kind === 'directory',
    isSymbolicLink: () => kind === 'symlink',
    isFIFO: () => kind === 'fifo',
    isSocket: () => false,
    isBlockDevice: () => kind === 'blockDevice',
  };
}
