// Creates the layer of COPY, ADD or WORKDIR. The rules are those of the Dockerfile reference and of Docker's classic builder.
import { createReadStream } from 'node:fs';
import { basename, dirname, join } from 'node:path/posix';
import { RucheError } from '../../../../base/index.ts';
import { decompress } from '../../../../images/layers/index.ts';
import type { TarHeader } from '../../../../images/tar/index.ts';
import { END_OF_ARCHIVE, encodeHeader, padding, readTar, startsWithTarHeader } from '../../../../images/tar/index.ts';
import { reportProgress } from '../../../../os/index.ts';
import { embeddedError } from '../../errors.ts';
import { descriptorPath, displayName, splitPath } from '../../rootfs/descriptors.ts';
import { hasWildcards, nameMatcher } from '../wildcards.ts';
import { type Entry, FileTree } from './file-tree.ts';
import { LayerPaths, type Owner } from './layer-paths.ts';
import { ArchiveWriter } from './pack.ts';
import type { CopyOperation } from './protocol.ts';

const ROOT: Owner = { uid: 0, gid: 0 };

/** One file or directory to copy. */
interface Match {
  readonly tree: FileTree;
  readonly path: string;
  /** The name that a file gets in a destination directory. It is empty for a URL without one. */
  readonly name: string;
  readonly mayUnpack: boolean;
}

const invalid = (reason: string) => embeddedError('container-copy-invalid', { reason });

/** Sends the layer that `operation` adds to `image`. It has no entries if nothing changes. */
export async function writeCopyLayer(
  image: FileTree,
  operation: CopyOperation,
  send: (bytes: Buffer) => void,
): Promise<void> {
  const matches = findSources(operation);
  using existing = image.find(operation.destination);
  const exists = existing?.stats.isDirectory() === true;
  const intoDirectory = exists || operation.destination.endsWith('/');
  if (matches.length > 1 && !intoDirectory)
    throw invalid('with more than one source file, the destination must be a directory and end with a /');
  const layer = new CopyLayer(image, operation, send);
  if (matches.length === 0 && !exists) layer.addDestination(ROOT);
  for (const match of matches) await layer.copy(match, intoDirectory);
  send(END_OF_ARCHIVE);
}

function findSources({ from, sources, unpacksArchives }: CopyOperation): Match[] {
  const tree = new FileTree(from.root);
  const matches = sources.flatMap((source): Match[] => {
    if (source.kind === 'file')
      return [{ tree: new FileTree(dirname(source.file)), path: basename(source.file), ...source, mayUnpack: false }];
    const paths = hasWildcards(source.pattern) ? expandWildcards(tree, source.pattern) : [source.pattern];
    return paths.map((path) => ({ tree, path, name: basename(path), mayUnpack: unpacksArchives }));
  });
  if (sources.length > 0 && matches.length === 0) throw invalid(`no source files were found in ${from.name}`);
  for (const match of matches) {
    using entry = match.tree.find(match.path);
    if (entry === undefined) throw invalid(`file not found in ${from.name}: ${displayName(match.path)}`);
  }
  return matches;
}

/** Returns the existing paths that match a pattern, sorted. A match is never interpreted as a pattern again. */
function expandWildcards(tree: FileTree, pattern: string): string[] {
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

  constructor(image: FileTree, operation: CopyOperation, send: (bytes: Buffer) => void) {
    this.#image = image;
    this.#operation = operation;
    this.#send = send;
    this.#paths = new LayerPaths(image);
  }

  /** Adds the destination as a directory, and returns its resolved path. */
  addDestination(owner: Owner): string {
    const path = this.#paths.addDirectory(this.#operation.destination, owner);
    this.#send(this.#encodePending());
    return path;
  }

  /** Copies the content of a directory or an archive, or a single file. A source that is itself a symlink is followed. */
  async copy({ tree, path, name, mayUnpack }: Match, intoDirectory: boolean): Promise<void> {
    const { destination, owner = ROOT } = this.#operation;
    using location = tree.resolve(path, { followLast: true });
    using entry = location && tree.open(location.directory, location.name);
    if (location === undefined || entry === undefined) throw invalid(`file not found: ${displayName(path)}`);
    if (mayUnpack && (await isArchive(entry))) return await this.#unpack(entry, this.addDestination(owner));
    const writer = new ArchiveWriter(tree, this.#send, (header) => this.#encode(header));
    if (entry.stats.isDirectory()) {
      await writer.addContents(entry, join(this.addDestination(owner), '/'));
    } else if (intoDirectory) {
      if (name === '') throw invalid('the URL has no file name, so the destination must be a file');
      await writer.add(location.directory, location.name, join(destination, name));
    } else {
      using target = this.#image.resolve(destination, { followLast: true });
      await writer.add(location.directory, location.name, target?.path ?? destination);
    }
    await writer.drain();
  }

  async #unpack(archive: Entry, directory: string): Promise<void> {
    const locate = (name: string) => {
      const path = join('/root', name);
      if (!`${path}/`.startsWith('/root/'))
        throw embeddedError('container-archive-outside', {
          name: displayName(name),
          directory: displayName(directory),
        });
      return join(directory, join('/', name));
    };
    for await (const { header, body } of readTar(readDecompressed(archive))) {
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

  /** Returns the bytes of a header with the requested owner and mode, after those of its missing parents. */
  #encode(header: TarHeader): Buffer {
    const { owner, mode = header.mode } = this.#operation;
    this.#paths.add({ ...header, ...owner, mode: header.kind === 'symlink' ? header.mode : mode }, owner ?? ROOT);
    return this.#encodePending();
  }

  #encodePending(): Buffer {
    return Buffer.concat(this.#paths.take().map(encodeHeader));
  }
}

function readDecompressed(file: Entry): AsyncGenerator<Buffer> {
  return decompress(createReadStream(descriptorPath(file.fd)));
}

/**
 * As in Docker, a file is an archive if it starts with a tar header. Its name does not matter.
 *
 * Compressed data that cannot be decoded fails the step, because copying it would leave the image without the files of a damaged archive.
 */
async function isArchive(entry: Entry): Promise<boolean> {
  if (!entry.stats.isFile()) return false;
  try {
    return await startsWithTarHeader(readDecompressed(entry));
  } catch (cause) {
    if (!(cause instanceof RucheError) || cause.code === 'image-decompressor-missing') throw cause;
    if (cause.code === 'image-compression-unknown') return false;
    throw invalid(`${displayName(basename(entry.path))}: ${cause.message}; use COPY to add the file as it is`);
  }
}
