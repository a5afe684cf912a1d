import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { constants, createGunzip, createZstdDecompress } from 'node:zlib';
import { messageOf } from '../../base/index.ts';
import { describeExit, errorCode, spawn, TOOL_ENVIRONMENT, waitForExit } from '../../os/index.ts';
import { imageError, invalidArchive } from '../errors.ts';
import { ByteReader } from '../tar/byte-reader.ts';
import { isZstd, splitZstdFrames } from './zstd-frames.ts';

/** Length of the longest magic number that `detectCompression` checks. */
const MAGIC_BYTES = 10;
const CHUNK_BYTES = 256 * 1024;
/** Limits the decompression window to 128 MiB, which is also zstd's default limit. */
const ZSTD_WINDOW_LOG_MAX = 27;
const MAX_MESSAGE_CHARACTERS = 500;
/** The user and group `nobody`. A program that parses untrusted data needs no privileges. */
const NOBODY = 65_534;

export const COMPRESSIONS = ['none', 'gzip', 'zstd', 'xz', 'bzip2'] as const;
export type Compression = (typeof COMPRESSIONS)[number];

/** The formats that Node.js cannot decode. The highest preset of xz needs 65 MiB. */
const PROGRAMS = {
  xz: { args: ['--decompress', '--format=xz', '--memlimit=256MiB'], packageName: 'xz-utils' },
  bzip2: { args: ['--decompress'], packageName: 'bzip2' },
} as const;

const UNSUPPORTED: ReadonlyArray<readonly [string, string]> = [
  ['\x04\x22\x4d\x18', 'lz4'],
  ['PK\x03\x04', 'zip'],
];

/** Detects the compression format from the magic number. Throws an error that names the format if it is unsupported. */
function detectCompression(start: Buffer): Compression {
  const magic = start.toString('latin1', 0, MAGIC_BYTES);
  if (magic.startsWith('\x1f\x8b\x08')) return 'gzip';
  if (isZstd(start)) return 'zstd';
  if (magic.startsWith('\xfd7zXZ\0')) return 'xz';
  // A tar archive starts with a file name, so the magic number of the first block is checked too.
  if (/^BZh[1-9]1AY&SY/.test(magic)) return 'bzip2';
  const unsupported = UNSUPPORTED.find(([each]) => magic.startsWith(each));
  if (unsupported !== undefined) throw imageError('image-compression-unknown', { compression: unsupported[1] });
  return 'none';
}

/**
 * Yields the uncompressed bytes of `source`, from all of its frames. Calls `onCompression` with the format before the
 * first chunk.
 *
 * @throws {RucheError} If the data is corrupt or truncated, or if other data follows it. That can happen after the last
 *   chunk, so the caller must read to the end. An error of `source` is thrown unchanged.
 */
export async function* decompress(
  source: AsyncIterable<Buffer>,
  onCompression?: (compression: Compression) => void,
): AsyncGenerator<Buffer> {
  const bytes = new ByteReader(source);
  try {
    const start = await bytes.read(MAGIC_BYTES);
    const compression = detectCompression(start);
    onCompression?.(compression);
    const all = prependChunk(start, bytes);
    if (compression === 'none') yield* all;
    else if (compression === 'gzip') yield* decode(all, compression);
    else if (compression === 'zstd') yield* decode(splitZstdFrames(all), compression);
    else yield* decodeWithProgram(all, compression);
  } finally {
    await bytes.close();
  }
}

async function* prependChunk(start: Buffer, bytes: ByteReader): AsyncGenerator<Buffer> {
  for (let chunk = start; chunk.length > 0; chunk = await bytes.readSome(CHUNK_BYTES)) yield chunk;
}

async function* decode(source: AsyncIterable<Buffer>, compression: 'gzip' | 'zstd'): AsyncGenerator<Buffer> {
  const decoder =
    compression === 'gzip'
      ? createGunzip({ chunkSize: CHUNK_BYTES })
      : createZstdDecompress({
          chunkSize: CHUNK_BYTES,
          params: { [constants.ZSTD_d_windowLogMax]: ZSTD_WINDOW_LOG_MAX },
        });
  // The decoders can end early without an error. They may leave only zeros unread, with which bsdtar pads its output.
  let bytesBeforePadding = 0;
  async function* measured(): AsyncGenerator<Buffer> {
    let offset = 0;
    for await (const chunk of source) {
      const lastNonZero = chunk.findLastIndex((byte) => byte !== 0);
      if (lastNonZero >= 0) bytesBeforePadding = offset + lastNonZero + 1;
      offset += chunk.length;
      yield chunk;
    }
  }
  // Object mode preserves the chunk boundaries, on which the zstd decoder depends.
  const piped = pipeline(Readable.from(measured(), { highWaterMark: 2 }), decoder);
  // A pipeline failure also fails the read below, which throws the error.
  piped.catch(() => undefined);
  try {
    yield* decoder.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>;
    await piped;
  } catch (error) {
    if (!/^(Z_|ERR_Z|ZSTD_|ERR_STREAM_PUSH_AFTER_EOF)/.test(String(errorCode(error)))) throw error;
    throw invalidArchive(`corrupt ${compression} data: ${messageOf(error)}`, error);
  } finally {
    decoder.destroy();
  }
  if (decoder.bytesWritten < bytesBeforePadding)
    throw invalidArchive(`corrupt ${compression} data: a frame is followed by other data`);
}

async function* decodeWithProgram(source: AsyncIterable<Buffer>, program: 'xz' | 'bzip2'): AsyncGenerator<Buffer> {
  const { args, packageName } = PROGRAMS[program];
  const user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : {};
  const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'pipe'], env: TOOL_ENVIRONMENT, cwd: '/', ...user });
  const exited = waitForExit(child, MAX_MESSAGE_CHARACTERS).catch((cause: unknown) => {
    throw imageError('image-decompressor-missing', { program, packageName, cause });
  });
  exited.catch(() => undefined); // It is awaited below, unless the consumer stops early.
  let sourceFailure: { readonly error: unknown } | undefined;
  async function* input(): AsyncGenerator<Buffer> {
    try {
      yield* source;
    } catch (error) {
      sourceFailure = { error };
    }
  }
  // A write fails only if the program has exited, and its status then gives the reason.
  Readable.from(input(), { objectMode: false }).pipe(child.stdin);
  try {
    yield* child.stdout as AsyncIterable<Buffer>;
    const status = await exited;
    if (sourceFailure !== undefined) throw sourceFailure.error;
    // bzip2 only warns about data after the last stream.
    if (status.code !== 0 || status.stderr !== '')
      throw invalidArchive(`corrupt ${program} data: ${describeExit(status).split('\n')[0]}`);
  } finally {
    child.kill('SIGKILL');
  }
}
