import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { chmod, mkdir, stat } from 'node:fs/promises';
import type { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { messageOf, RucheError } from '../../base/index.ts';
import { describeExit, type Jail, jailCommand, spawn, waitForExit } from '../../os/index.ts';
import type { Digest } from '../digest.ts';
import { imageError, invalidArchive } from '../errors.ts';
import { type Compression, decompress } from './decompress.ts';
import type { LayerLimits } from './limits.ts';
import { type LayerInfo, rewriteLayer } from './rewrite.ts';

/** Maximum length of tar's error output to include in an error message. */
const MAX_TAR_MESSAGE_CHARACTERS = 2000;
/** Layers are read sequentially, so large reads reduce the number of system calls. */
const READ_BYTES = 256 * 1024;

export interface UnpackOptions {
  readonly limits: LayerLimits;
  readonly signal: AbortSignal;
  /** The digest of the archive, if the caller has verified it. It is also the diff ID of an uncompressed archive. */
  readonly verifiedDigest?: Digest | undefined;
  /** Called with the compressed bytes read so far. */
  readonly onBytes?: (sizeBytes: number) => void;
}

/** An archive that is not complete yet. `chunks` must throw instead of ending if the content is not the expected one. */
export interface ArrivingArchive {
  readonly chunks: AsyncIterable<Buffer>;
  readonly sizeBytes: number;
}

export interface UnpackedLayer extends Readonly<LayerInfo> {
  /** Digest of the uncompressed archive, as listed in `diff_ids` in the image config. */
  readonly diffId: Digest;
  readonly compression: Compression;
}

/**
 * Unpacks a layer archive (uncompressed, gzip or zstd) into a new directory.
 *
 * tar runs in a jail and receives the sanitized stream from `rewriteLayer`. On failure, the caller must remove the partially unpacked
 * directory.
 */
export async function unpackLayer(
  archive: string | ArrivingArchive,
  directory: string,
  options: UnpackOptions,
): Promise<UnpackedLayer> {
  const compressedBytes = typeof archive === 'string' ? (await stat(archive)).size : archive.sizeBytes;
  // As in Docker, the root has mode 0755 unless the layer has an entry for it.
  await mkdir(directory);
  await chmod(directory, 0o755);
  const hash = createHash('sha256');
  const info: LayerInfo = { entries: 0, sizeBytes: 0, isOpaque: false };
  let compression: Compression = 'none';
  const knownDiffId = () => (compression === 'none' ? options.verifiedDigest : undefined);
  const addToHash = (chunk: Buffer) => {
    if (knownDiffId() === undefined) hash.update(chunk);
  };
  const tar = startTar(directory, options.signal);
  const piped = pipeline(
    typeof archive === 'string' ? createReadStream(archive, { highWaterMark: READ_BYTES }) : archive.chunks,
    (source: AsyncIterable<Buffer>) => reportProgress(source, options.onBytes),
    (source: AsyncIterable<Buffer>) => decompress(source, (found) => (compression = found)),
    (source: AsyncIterable<Buffer>) => hashAndCheckRatio(source, addToHash, compressedBytes, options.limits),
    (source: AsyncIterable<Buffer>) => rewriteLayer(source, options.limits, info),
    tar.stdin,
    { signal: options.signal },
  );
  const [pipeResult, exitResult] = await Promise.allSettled([piped.finally(() => tar.stdin.destroy()), tar.exited]);
  options.signal.throwIfAborted();
  if (pipeResult.status === 'rejected' && pipeResult.reason instanceof RucheError) throw pipeResult.reason;
  if (exitResult.status === 'rejected') throw exitResult.reason;
  if (pipeResult.status === 'rejected') throw invalidArchive(messageOf(pipeResult.reason), pipeResult.reason);
  return { ...info, compression, diffId: knownDiffId() ?? (`sha256:${hash.digest('hex')}` as Digest) };
}

async function* reportProgress(
  source: AsyncIterable<Buffer>,
  onBytes: UnpackOptions['onBytes'],
): AsyncGenerator<Buffer> {
  let sizeBytes = 0;
  for await (const chunk of source) {
    sizeBytes += chunk.length;
    onBytes?.(sizeBytes);
    yield chunk;
  }
}

async function* hashAndCheckRatio(
  source: AsyncIterable<Buffer>,
  addToHash: (chunk: Buffer) => void,
  compressedBytes: number,
  limits: LayerLimits,
): AsyncGenerator<Buffer> {
  let sizeBytes = 0;
  for await (const chunk of source) {
    sizeBytes += chunk.length;
    if (sizeBytes > limits.ratioThresholdBytes && sizeBytes > compressedBytes * limits.maxRatio) {
      throw imageError('image-layer-too-large', { what: 'bytes per compressed byte', limit: limits.maxRatio });
    }
    addToHash(chunk);
    yield chunk;
  }
}

interface TarProcess {
  readonly stdin: Writable;
  readonly exited: Promise<void>;
}

function startTar(directory: string, signal: AbortSignal): TarProcess {
  const options = ['--numeric-owner', '--xattrs', '--xattrs-include=*', '--warning=no-timestamp', '-xpf', '-'];
  const jail: Jail = {
    mounts: [{ kind: 'bind', source: directory, target: '/layer', readOnly: false }],
    // Only this capability can set the attribute that marks an opaque directory.
    extraCapabilities: ['sys_admin'],
  };
  // A jail requires root, as the engine does. Only unit tests unpack layers as another user.
  const [file, args] =
    process.getuid?.() === 0
      ? jailCommand(jail, ['tar', '-C', '/layer', ...options])
      : ['tar', ['-C', directory, ...options]];
  // The environment is replaced so that tar ignores TAR_OPTIONS.
  const child = spawn(file, args, {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', LC_ALL: 'C.UTF-8' },
    signal,
  });
  // Ignoring the output would give the jail a descriptor of the host's /dev/null.
  child.stdout.resume();
  const exited = waitForExit(child, MAX_TAR_MESSAGE_CHARACTERS).then((status) => {
    if (status.code !== 0) throw tarError(describeExit(status), directory);
  });
  return { stdin: child.stdin, exited };
}

function tarError(reason: string, directory: string): RucheError {
  if (/No space left on device|Disk quota exceeded|Wrote only \d+ of \d+ bytes/.test(reason))
    return imageError('image-disk-full', { directory });
  return imageError('image-layer-unpack-failed', { reason });
}
