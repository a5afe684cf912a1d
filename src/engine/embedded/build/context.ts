import { createHash } from 'node:crypto';
import { chmod, mkdir, open, rm, unlink } from 'node:fs/promises';
import { basename, dirname, join, normalize } from 'node:path';
import { decodeText, formatBytes, RucheError } from '../../../base/index.ts';
import { buildError, readChunks } from '../../../images/index.ts';
import { decompress } from '../../../images/layers/index.ts';
import { PathPatterns } from '../../../images/tar/index.ts';
import { removeTree } from '../../../os/index.ts';
import { type ConfinedTree, runArchiveHelper } from '../archive/run-helper.ts';
import { readContent, resolveInLayers } from '../rootfs/union.ts';
import type { BuildCache } from './cache.ts';

const MAX_DOCKERFILE_BYTES = 1024 * 1024;
const IGNORE_FILE = '.dockerignore';

/** The files that a client has sent. They are unpacked only if the cache cannot answer a question about them. */
export class BuildContext {
  /** Identifies the archive and the choice of the Dockerfile. */
  readonly key: string;
  readonly #directory: string;
  readonly #dockerfilePath: string;
  readonly #signal: AbortSignal;
  #unpacked: Promise<string> | undefined;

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
    this.#unpacked ??= this.#unpack();
    const text = await this.#unpacked;
    await cache.write(inputs, text);
    return text;
  }

  /** Returns the directory with the files. They are untrusted. */
  async files(): Promise<string> {
    this.#unpacked ??= this.#unpack();
    await this.#unpacked;
    return join(this.#directory, 'context');
  }

  /** Unpacks the archive, and returns the text of the Dockerfile. */
  async #unpack(): Promise<string> {
    const root = join(this.#directory, 'context');
    const archive = join(this.#directory, 'context.tar');
    try {
      await unpackArchive(archive, root, this.#signal, { uid: 0, gid: 0 });
    } catch (cause) {
      // A build that has run out of space is repeated, and unpacks the archive again.
      this.#unpacked = undefined;
      await removeTree(root);
      if (!(cause instanceof RucheError) || cause.code !== 'container-archive-outside') throw cause;
      throw buildError('build-failed', { reason: cause.message.replace(/"\/"$/, 'the build context'), cause });
    }
    await rm(archive);
    const candidates = this.#dockerfilePath === 'Dockerfile' ? ['Dockerfile', 'dockerfile'] : [this.#dockerfilePath];
    for (const path of candidates) {
      const dockerfile = await readInside(root, path);
      if (dockerfile === undefined) continue;
      // The client has applied the ignore file, but it always sends these two files.
      const ignored = PathPatterns.ofIgnoreFile((await readInside(root, IGNORE_FILE)) ?? '');
      for (const sent of [path, IGNORE_FILE]) if (ignored.matches(sent)) await removeInside(root, sent);
      return dockerfile;
    }
    throw buildError('build-dockerfile-missing', { path: this.#dockerfilePath });
  }
}

/** Unpacks an untrusted archive into the new directory `root`, in a jail. By default, the files keep their owners. */
export async function unpackArchive(
  archive: string,
  root: string,
  signal: AbortSignal,
  owner?: { uid: number; gid: number },
): Promise<void> {
  await mkdir(root);
  await chmod(root, 0o755);
  const target: ConfinedTree = {
    tree: { name: 'the build context', root: '/context', readOnly: false, mounts: [] },
    jail: { mounts: [{ kind: 'bind', source: root, target: '/context', readOnly: false }] },
  };
  const operation = { kind: 'write', path: '/', noOverwriteDirNonDir: true, ...(owner && { owner }) } as const;
  await Array.fromAsync(
    runArchiveHelper(target, operation, { input: decompress(readChunks(archive, signal)), signal }),
  );
}

async function readInside(root: string, path: string): Promise<string | undefined> {
  await using entry = await resolveInLayers([root], path);
  if (!entry?.stats.isFile()) return undefined;
  if (entry.stats.size > MAX_DOCKERFILE_BYTES)
    throw buildError('build-failed', { reason: `${path} is larger than ${formatBytes(MAX_DOCKERFILE_BYTES)}` });
  return decodeText(await readContent(entry), `the file ${path}`);
}

async function removeInside(root: string, path: string): Promise<void> {
  await using parent = await resolveInLayers([root], dirname(path));
  if (parent !== undefined) await unlink(join(parent.hostPath, basename(path)));
}
