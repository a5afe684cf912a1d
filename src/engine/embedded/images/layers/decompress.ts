import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { constants, createGunzip, createZstdDecompress } from 'node:zlib';
import { messageOf } from '../../../../base/index.ts';
import { systemErrorCode } from '../../../errors.ts';
import { invalidArchive } from '../../errors.ts';
import { imageError } from '../errors.ts';
import { ByteReader } from '../tar/byte-reader.ts';

/** Length of the longest magic number that `detectCompression` checks. */
const MAGIC_BYTES = 6;
const CHUNK_BYTES = 256 * 1024;
/** Limits the decompression window to 128 MiB, which is also zstd's default limit. */
const ZSTD_WINDOW_LOG_MAX = 27;

export type Compression = 'none' | 'gzip' | 'zstd';

/** Detects the compression format from the magic number. Throws an error that names the format if it is unsupported. */
function detectCompression(start: Buffer): Compression {
  const magic = start.toString('latin1', 0, MAGIC_BYTES);
  if (magic.startsWith('\x1f\x8b')) return 'gzip';
  if (magic.startsWith('\x28\xb5\x2f\xfd')) return 'zstd';
  const unsupported = UNSUPPORTED.find(([each]) => magic.startsWith(each));
  if (unsupported !== undefined) throw imageError('image-compression-unknown', { compression: unsupported[1] });
  return 'none';
}

const UNSUPPORTED: ReadonlyArray<readonly [string, string]> = [
  ['BZh', 'bzip2'],
  ['\xfd7zXZ\0', 'xz'],
  ['\x04\x22\x4d\x18', 'lz4'],
  ['PK\x03\x04', 'zip'],
];

/** Yields the uncompressed bytes of `source`. Calls `onCompression` with the format before the first chunk. */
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
    else yield* decode(all, compression);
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
  const piped = pipeline(Readable.from(source, { objectMode: false }), decoder);
  // A pipeline failure also fails the read below, which throws the error.
  piped.catch(() => undefined);
  try {
    yield* decoder as AsyncIterable<Buffer>;
    await piped;
  } catch (error) {
    if (!/^(Z_|ERR_Z|ZSTD_|ERR_ZSTD)/.test(systemErrorCode(error) ?? '')) throw error;
    throw invalidArchive(`corrupt ${compression} data: ${messageOf(error)}`, error);
  } finally {
    decoder.destroy();
  }
}
