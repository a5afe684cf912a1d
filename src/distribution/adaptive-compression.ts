/**
 * Compresses a stream of chunks for as long as its link is slow. Each message is one chunk after a byte that names its encoding, so the
 * sender can change its choice at any point, and the receiver can bound the memory for each message.
 */
import { type Clock, messageOf } from '../base/index.ts';
import { rpcError } from '../rpc/index.ts';
import { FrameCompressor, FrameDecompressor } from './zstd-frames.ts';

const ENCODING = { plain: 0, zstd: 1 } as const;
/** The most content in one message. */
const MAX_CHUNK_BYTES = 512 * 1024;
/** The stream's buffers take 2 MiB without any wait, so the speed of the link is unknown until more has been sent. */
const UNMEASURED_BYTES = 4 * 1024 * 1024;
/** 100 MB/s, or nearly a gigabit. One core compresses about three times as fast, so a faster link would gain little. */
const FAST_LINK_BYTES_PER_MS = 100_000;

/** Yields the messages for some bytes. The time until the consumer requests the next message counts as a wait for the link. */
export async function* encodeChunks(chunks: AsyncIterable<Buffer>, clock: Pick<Clock, 'now'>): AsyncGenerator<Buffer> {
  using compressor = new FrameCompressor();
  let sentBytes = 0;
  let waitedMs = 0;
  for await (const chunk of chunks)
    for (let offset = 0; offset < chunk.length; offset += MAX_CHUNK_BYTES) {
      const isFastLink = sentBytes >= UNMEASURED_BYTES && sentBytes > waitedMs * FAST_LINK_BYTES_PER_MS;
      const plain = chunk.subarray(offset, offset + MAX_CHUNK_BYTES);
      const message = encode(plain, isFastLink ? plain : await compressor.compress(plain));
      const startedAt = clock.now();
      yield message;
      waitedMs += clock.now() - startedAt;
      sentBytes += message.length;
    }
}

function encode(chunk: Buffer, compressed: Buffer): Buffer {
  if (compressed.length < chunk.length) return Buffer.concat([Buffer.of(ENCODING.zstd), compressed]);
  return Buffer.concat([Buffer.of(ENCODING.plain), chunk]);
}

/**
 * Yields the bytes in the messages of `encodeChunks`.
 *
 * @throws {RucheError} `message-malformed` if a message is corrupt or expands too much.
 */
export async function* decodeChunks(messages: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const malformed = (problem: string) => rpcError('message-malformed', { at: 'a chunk of the image', problem });
  using decompressor = new FrameDecompressor(MAX_CHUNK_BYTES);
  for await (const message of messages) {
    const [encoding, content] = [message[0], message.subarray(1)];
    if (encoding === ENCODING.plain) yield content;
    else if (encoding === ENCODING.zstd)
      yield await decompressor.decompress(content).catch((error: unknown) => {
        throw malformed(`can't be decompressed: ${messageOf(error)}`);
      });
    else throw malformed('has an unknown encoding');
  }
}
