import { EventEmitter, once } from 'node:events';
import { open } from 'node:fs/promises';

const READ_BYTES = 512 * 1024;

/**
 * The temporary file of a blob that is still arriving. A reader follows the writer, so a layer is unpacked during its transfer, and a
 * slow reader never delays that transfer.
 *
 * The bytes are unverified until `read` has ended without an error. Nothing may use what was made from them before that.
 */
export class GrowingFile {
  readonly path: string;
  readonly #changes = new EventEmitter();
  #sizeBytes = 0;
  #state: 'growing' | 'verified' | 'failed' = 'growing';

  constructor(path: string) {
    this.path = path;
  }

  /** Reports that the file has this many bytes. */
  grow(sizeBytes: number): void {
    this.#sizeBytes = sizeBytes;
    this.#changes.emit('change');
  }

  end(state: 'verified' | 'failed'): void {
    this.#state = state;
    this.#changes.emit('change');
  }

  /** Yields all bytes from the start. Throws if the transfer fails, or if the file has already been moved. */
  async *read(signal: AbortSignal): AsyncGenerator<Buffer> {
    while (this.#sizeBytes === 0 && this.#state === 'growing') await once(this.#changes, 'change', { signal });
    await using handle = await open(this.path, 'r');
    let position = 0;
    while (this.#state !== 'failed') {
      if (position < this.#sizeBytes) {
        const buffer = Buffer.allocUnsafe(Math.min(READ_BYTES, this.#sizeBytes - position));
        const { bytesRead } = await handle.read({ buffer, position });
        if (bytesRead === 0) break;
        position += bytesRead;
        yield buffer.subarray(0, bytesRead);
      } else if (this.#state === 'verified') return;
      else await once(this.#changes, 'change', { signal });
    }
    throw new Error('the transfer of the blob has failed');
  }
}
