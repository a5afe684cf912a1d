// Creates the layer of COPY, ADD or WORKDIR. The rules are those of the Dockerfile reference and of BuildKit.
import { basename, dirname, join } from 'node:path/posix';
import { RucheError } from '../../../../base/index.ts';
import { decompress } from '../../../../images/layers/index.ts';
import type { TarHeader } from '../../../../images/tar/index.ts';
import {
  END_OF_ARCHIVE,
  encodeHeader,
  hasWildcards,
  nameMatcher,
  PathPatterns,
  padding,
  readTar,
  startsWithTarHeader,
} from '../../../../images/tar/index.ts';
import { reportProgress } from '../../../../os/index.ts';
import { embeddedError } from '../../errors.ts';
import { displayName, splitPath, toRawName } from '../../rootfs/descriptors.ts';
import { applyModeChange } from '../file-mode.ts';
import { ContextTree } from './context-tree.ts';
import { FileTree } from './file-tree.ts';
import { LayerPaths, type Owner } from './layer-paths.ts';
import { ArchiveWriter } from './pack.ts';
import type { CopyOperation, CopySource } from './protocol.ts';
import type { Tree, TreeEntry } from './tree.ts';

const ROOT: Owner = { uid: 0, gid: 0 };

/** One file or directory to copy. */
interface Match {
  readonly tree: Tree;
  readonly path: string;
  /** The name that a file gets in a destination directory. */
  readonly name: string;
  readonly source: CopySource;
}

/** The part of a directory that `--parents` and `--exclude` select. */
interface Selection {
  readonly tree: Tree;
  readonly writer: ArchiveWriter;
  readonly included: PathPatterns;
  readonly destination: string;
  /** Adds the ancestors of the current file that are copied only if something in them is. */
  readonly pendingParents: Array<() => Promise<unknown>>;
}

const invalid = (reason: string) => embeddedError('container-copy-invalid', { reason });

/** Sends the layer that `operation` adds to `image`. It has no entries if nothing changes. */
export async function writeCopyLayer(
  image: FileTree,
  operation: CopyOperation,
  send: (bytes: Buffer) => void,
): Promise<void> {
  const { root, isContext } = operation.from;
  using context = isContext ? await ContextTree.load(root) : undefined;
  const tree = context ?? new FileTree(root);
  const matches = operation.sources.flatMap((source) => findMatches(source, tree, operation.from));
  using existing = image.find(operation.destination);
  const exists = existing?.stats.isDirectory() === true;
  const layer = new CopyLayer(image, operation, send, exists || operation.destination.endsWith('/'));
  if (operation.sources.length === 0 && !exists) layer.addDestination();
  for (const match of matches) await layer.copy(match);
  send(END_OF_ARCHIVE);
}

/** Wildcards may match nothing, but the path before the first one must exist. */
function findMatches(source: CopySource, tree: Tree, from: CopyOperation['from']): Match[] {
  if (source.kind === 'file')
    return [{ tree: new FileTree(dirname(source.file)), path: basename(source.file), name: source.name, source }];
  const requirePath = (path: string) => {
    using location = tree.resolve(path);
    using entry = location && tree.open(location.directory, location.name);
    if (entry === undefined) throw invalid(`file not found in ${from.name}: ${displayName(path)}`);
  };
  const names = splitPath(source.path);
  const firstWildcard = source.kind === 'entry' ? -1 : names.findIndex(hasWildcards);
  if (firstWildcard >= 0) requirePath(names.slice(0, firstWildcard).join('/'));
  else if (source.kind === 'parents' && !hasWildcards(source.pattern))
    requirePath(join(source.path, toRawName(source.pattern)));
  else requirePath(source.path);
  const paths = firstWildcard >= 0 ? expandWildcards(tree, source.path) : [source.path];
  return paths.map((path) => ({ tree, path, name: basename(path), source }));
}

/** Returns the existing paths that match a pattern, sorted. A match is never interpreted as a pattern again. */
function expandWildcards(tree: Tree, pattern: string): string[] {
  let paths = [''];
  for (const part of splitPath(pattern)) {
    const isMatch = nameMatcher(displayName(part));
    paths = paths.flatMap((path) => {
      reportProgress();
      using directory = tree.find(path);
      const names = directory?.stats.isDirectory() ? tree.list(directory) : [];
      return names.filter((name) => isMatch(displayName(name))).map((name) => join(path, name));
    });
  }
  return paths;
}

class CopyLayer {
  readonly #image: FileTree;
  readonly #operation: CopyOperation;
  readonly #send: (bytes: Buffer) => void;
  readonly #paths: LayerPaths;
  readonly #excluded: PathPatterns;
  /** Whether a file goes into the destination, instead of replacing it. */
  #intoDirectory: boolean;

  constructor(image: FileTree, operation: CopyOperation, send: (bytes: Buffer) => void, intoDirectory: boolean) {
    this.#image = image;
    this.#excluded = new PathPatterns(operation.excludes);
    this.#intoDirectory = intoDirectory;
    this.#operation = operation;
    this.#send = send;
    this.#paths = new LayerPaths(image);
  }

  /** Adds the destination as a directory, and returns its resolved path. */
  addDestination(): string {
    const path = this.#paths.addDirectory(this.#operation.destination, this.#operation.owner ?? ROOT);
    this.#intoDirectory = true;
    this.#send(this.#encodePending());
    return path;
  }

  /** Copies the content of a directory or an archive, or a single file. A source that is itself a symlink is followed. */
  async copy({ tree, path, name, source }: Match): Promise<void> {
    const { destination } = this.#operation;
    using location = tree.resolve(path, { followLast: true });
    using entry = location && tree.open(location.directory, location.name);
    if (location === undefined || entry === undefined)
      throw invalid(`file not found in ${this.#operation.from.name}: ${displayName(path)}`);
    const isDirectory = entry.stats.isDirectory();
    if (!isDirectory && this.#excluded.matches(displayName(name))) return;
    if ('mayUnpack' in source && source.mayUnpack && (await isArchive(tree, entry)))
      return await this.#unpack(readDecompressed(tree, entry), this.addDestination());
    const writer = new ArchiveWriter(tree, this.#send, (header) => this.#encodeCopy(header));
    if (source.kind === 'entry') {
      // The result becomes the source of a mount on the node, so it must not be a symlink or a device.
      if (!isDirectory && !entry.stats.isFile()) throw invalid(`${displayName(path)} is not a file or a directory`);
      await writer.add(location.directory, location.name, destination);
    } else if (isDirectory) {
      const included = new PathPatterns([
        source.kind === 'parents' && source.pattern !== '' ? `/${source.pattern}` : '*',
      ]);
      await this.#copyContents(entry, '', {
        tree,
        writer,
        included,
        destination: this.addDestination(),
        pendingParents: [],
      });
    } else if (this.#intoDirectory) {
      await writer.add(location.directory, location.name, join(destination, name));
    } else {
      using target = this.#image.resolve(destination, { followLast: true });
      await writer.add(location.directory, location.name, target?.path ?? destination);
    }
    writer.drain();
  }

  /** `prefix` is the directory's path within the source. Symlinks are copied as they are. */
  async #copyContents(directory: TreeEntry, prefix: string, selection: Selection): Promise<void> {
    const { tree, writer, included, destination, pendingParents } = selection;
    for (const name of tree.list(directory)) {
      reportProgress();
      const path = join(prefix, name);
      const text = displayName(path);
      const isIncluded = included.matches(text);
      if ((!isIncluded && !included.mayMatchBelow(text)) || this.#excluded.matchesTree(text)) continue;
      const withContents = isIncluded && !this.#excluded.mayMatchBelow(text);
      pendingParents.push(() => writer.add(directory, name, join(destination, path), { withContents }));
      if (isIncluded && !this.#excluded.matches(text)) for (const add of pendingParents.splice(0)) await add();
      using entry = withContents ? undefined : tree.open(directory, name);
      if (entry?.stats.isDirectory()) await this.#copyContents(entry, path, selection);
      pendingParents.pop();
    }
  }

  async #unpack(archive: AsyncIterable<Buffer>, directory: string): Promise<void> {
    const locate = (name: string) => {
      const path = join('/root', name);
      if (!`${path}/`.startsWith('/root/'))
        throw embeddedError('container-archive-outside', {
          name: displayName(name),
          directory: displayName(directory),
        });
      return join(directory, join('/', name));
    };
    for await (const { header, body } of readTar(archive)) {
      reportProgress();
      // The destination directory itself is left unchanged.
      if (splitPath(join('/', header.name)).length === 0) continue;
      const linkName = header.kind === 'hardLink' ? locate(header.linkName) : header.linkName;
      this.#send(this.#encode({ ...header, name: locate(header.name), linkName }));
      if (header.sizeBytes === 0) continue;
      for await (const chunk of body()) this.#send(chunk);
      this.#send(padding(header.sizeBytes));
    }
  }

  /** Unlike the files of an archive, a copied file gets the requested mode, and it cannot replace a directory or the reverse. */
  #encodeCopy(header: TarHeader): Buffer {
    const { owner = ROOT, mode } = this.#operation;
    const isDirectory = header.kind === 'directory';
    const existing = this.#paths.kindAt(header.name, owner);
    if (existing !== undefined && (existing === 'directory') !== isDirectory)
      throw invalid(`cannot replace the ${existing} ${displayName(join(header.name, '.'))} with a ${header.kind}`);
    if (mode === undefined || header.kind === 'symlink') return this.#encode(header);
    return this.#encode({ ...header, mode: applyModeChange(mode, header.mode, isDirectory) });
  }

  /** Returns the bytes of a header with the requested owner, after those of its missing parents. */
  #encode(header: TarHeader): Buffer {
    const { owner } = this.#operation;
    this.#paths.add({ ...header, ...owner }, owner ?? ROOT);
    return this.#encodePending();
  }

  #encodePending(): Buffer {
    return Buffer.concat(this.#paths.take().map(encodeHeader));
  }
}

function readDecompressed(tree: Tree, file: TreeEntry): AsyncGenerator<Buffer> {
  async function* content(): AsyncGenerator<Buffer> {
    yield* tree.readContent(file);
  }
  return decompress(content());
}

/**
 * As in Docker, a file is an archive if it starts with a tar header. Its name does not matter.
 *
 * Compressed data that cannot be decoded fails the step, because copying it would leave the image without the files of a damaged archive.
 */
async function isArchive(tree: Tree, entry: TreeEntry): Promise<boolean> {
  if (!entry.stats.isFile()) return false;
  try {
    return await startsWithTarHeader(readDecompressed(tree, entry));
  } catch (cause) {
    if (!(cause instanceof RucheError) || cause.code === 'image-decompressor-missing') throw cause;
    if (cause.code === 'image-compression-unknown') return false;
    throw invalid(`${displayName(basename(entry.path))}: ${cause.message}; use COPY to add the file as it is`);
  }
}
