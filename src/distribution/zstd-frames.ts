// Converts a series of independent zstd frames with one stream. Node.js's functions for a single buffer create a stream for each
// call, whose buffers only a full garbage collection frees. Those collections cost more than the compression itself.
import { constants, createZstdCompress, createZstdDecompress, type ZstdCompress, type ZstdDecompress } from 'node:zlib';

/** The size of the buffers into which a stream writes. */
const OUTPUT_BUFFER_BYTES = 1024 * 1024;

/** Calls must not overlap. After an error, all further calls fail. */
abstract class FrameStream implements Disposable {
  readonly #stream: ZstdCompress | ZstdDecompress;
  #output: Buffer[] = [];
  #onError: ((error: Error) => void) | undefined;

  constructor(stream: ZstdCompress | ZstdDecompress, maxOutputBytes: number) {
    this.#stream = stream;
    stream.on('error', (error) => this.#onError?.(error));
    stream.on('data', (bytes: Buffer) => {
      this.#output.push(bytes);
      const totalBytes = this.#output.reduce((sum, { length }) => sum + length, 0);
      if (totalBytes > maxOutputBytes) stream.destroy(new Error(`it has more than ${maxOutputBytes} bytes`));
    });
  }

  protected async convert(input: Buffer): Promise<Buffer> {
    await new Promise<void>((resolve, reject) => {
      this.#onError = reject;
      this.#stream.write(input, (error) => (error ? reject(error) : resolve()));
    });
    // A stream can report that it has processed the input while some of the output is still in its buffer.
    while (this.#stream.read() !== null);
    if (this.#stream.errored) throw this.#stream.errored;
    const output = this.#output.splice(0);
    return output.length === 1 && output[0] !== undefined ? output[0] : Buffer.concat(output);
  }

  [Symbol.dispose](): void {
    this.#stream.destroy();
  }
}

export class FrameCompressor extends FrameStream {
  constructor() {
    const params = { [constants.ZSTD_c_compressionLevel]: 1 };
    const stream = createZstdCompress({ chunkSize: OUTPUT_BUFFER_BYTES, flush: constants.ZSTD_e_end, params });
    super(stream, Number.POSITIVE_INFINITY);
  }

  /** Returns one complete frame. */
  compress(chunk: Buffer): Promise<Buffer> {
    return this.convert(chunk);
  }
}

export class FrameDecompressor extends FrameStream {
  constructor(maxFrameBytes: number) {
    const params = { [constants.ZSTD_d_windowLogMax]: Math.ceil(Math.log2(maxFrameBytes)) };
    super(createZstdDecompress({ chunkSize: OUTPUT_BUFFER_BYTES, params }), maxFrameBytes);
  }

  /** Rejects if the frame is corrupt or too large. */
  decompress(frame: Buffer): Promise<Buffer> {
    return this.convert(frame);
  }
}
