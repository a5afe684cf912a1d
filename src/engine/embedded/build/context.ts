import { createHash } from 'node:crypto';
import { chmod, mkdir, open, rm } from 'node:fs/promises';
import { join, normalize } from 'node:path';
import { decodeText, formatBytes } from '../../../base/index.ts';
import { buildError, readChunks } from '../../../images/index.ts';
import { decompress } from '../../../images/layers/index.ts';
import { PathPatterns } from '../../../images/tar/index.ts';
import { removeTree } from '../../../os/index.ts';
import { ContextTree } from '../archive/helper/context-tree.ts';
import { type ConfinedTree, runArchiveHelper } from '../archive/run-helper.ts';
import { toRawName } from '../rootfs/descriptors.ts';
import type { BuildCache } from './cache.ts';

const MAX_DOCKERFILE_BYTES = 1024 * 1024;
const IGNORE_FILE = '.dockerignore';

/** The files that a client has sent. They are indexed only if the cache cannot answer a question about them. */
export class BuildContext {
  /** Identifies the archive and the choice of the Dockerfile. */
  readonly key: string;
  readonly #directory: string;
  readonly #dockerfilePath: string;
  readonly #signal: AbortSignal;
  #indexed: Promise<string> | undefined;

  private constructor(key: string, directory: string, dockerfilePath: string, signal: AbortSignal) {
    this.key = key;
    this.#directory = directory;
    this.#dockerfilePath = dockerfilePath;
    this.#signal = signal;
  }

  /**
   * Stores a plain or compressed tar archive in the build's directory.
   *
   * @param persist Repeats a write that has failed for lack of space. The client cannot send the archive again.
   */
  static async receive(
    archive: AsyncIterable<Buffer>,
    directory: string,
    dockerfilePath: string,
    signal: AbortSignal,
    persist: <T>(write: () => Promise<T>) => Promise<T>,
  ): Promise<BuildContext> {
    const hash = createHash('sha256');
    await using file = await persist(() => open(join(directory, 'context.tar'), 'w'));
    for await (const chunk of archive) {
      signal.throwIfAborted();
      hash.update(chunk);
      for (let offset = 0; offset < chunk.length;) {
        const { bytesWritten } = await persist(() => file.write(chunk, offset));
        offset += bytesWritten;
      }
    }
    return new BuildContext(`${hash.digest('hex')} ${dockerfilePath}`, directory, normalize(dockerfilePath), signal);
  }

  /** Returns the text of the Dockerfile. */
  async dockerfile(cache: BuildCache): Promise<string> {
    const inputs = ['dockerfile', this.key];
    const known = await cache.read<string>(inputs);
    if (known !== undefined) return known;
    this.#indexed ??= this.#index();
    const text = await this.#indexed;
    await cache.write(inputs, text);
    return text;
  }

  /** Returns the directory of the `ContextTree`. */
  async files(): Promise<string> {
    this.#indexed ??= this.#index();
    await this.#indexed;
    return join(this.#directory, 'context');
  }

  /** Stores the archive as a `ContextTree`, and returns the text of the Dockerfile. */
  async #index(): Promise<string> {
    const root = join(this.#directory, 'context');
    const archive = join(this.#directory, 'context.tar');
    try {
      await mkdir(root);
      using tree = await ContextTree.create(root, decompress(readChunks(archive, this.#signal)));
      const dockerfile = takeDockerfile(tree, this.#dockerfilePath);
      await tree.save();
      await rm(archive);
      return dockerfile;
    } catch (cause) {
      // A build that has run out of space is repeated, and reads the archive again.
      this.#indexed = undefined;
      await removeTree(root);
      throw cause;
    }
  }
}

/** Returns the text of the Dockerfile. The client has applied the ignore file, but it always sends these two files. */
function takeDockerfile(tree: ContextTree, requested: string): string {
  for (const path of requested === 'Dockerfile' ? ['Dockerfile', 'dockerfile'] : [requested]) {
    const dockerfile = readText(tree, path);
    if (dockerfile === undefined) continue;
    const ignored = PathPatterns.ofIgnoreFile(readText(tree, IGNORE_FILE) ?? '');
    for (const sent of [path, IGNORE_FILE]) if (ignored.matches(sent)) tree.remove(toRawName(sent));
    return dockerfile;
  }
  throw buildError('build-dockerfile-missing', { path: requested });
}

function readText(tree: ContextTree, path: string): string | undefined {
  using entry = tree.find(toRawName(path));
  if (!entry?.stats.isFile()) return undefined;
  if (entry.stats.size > MAX_DOCKERFILE_BYTES)
    throw buildError('build-failed', { reason: `${path} is larger than ${formatBytes(MAX_DOCKERFILE_BYTES)}` });
  return decodeText(Buffer.concat([...tree.readContent(entry)]), `the file ${path}`);
}

/** Unpacks an untrusted archive into the new directory `root`, in a jail. */
export async function unpackArchive(archive: string, root: string, signal: AbortSignal): Promise<void> {
  await mkdir(root);
  await chmod(root, 0o755);
  const target: ConfinedTree = {
    tree: { name: 'the build context', root: '/context', readOnly: false, mounts: [] },
    jail: { mounts: [{ kind: 'bind', source: root, target: '/context', readOnly: false }] },
  };
  const operation = { kind: 'write', path: '/', noOverwriteDirNonDir: true } as const;
  await Array.fromAsync(
    runArchiveHelper(target, operation, { input: decompress(readChunks(archive, signal)), signal }),
  );
}
