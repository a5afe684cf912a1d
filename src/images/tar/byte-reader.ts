/** Reads given numbers of bytes from a source of arbitrary chunks. It buffers only what the current read needs. */
export class ByteReader {
  readonly #source: AsyncIterator<Buffer>;
  #buffer: Buffer = Buffer.alloc(0);
  #ended = false;

  constructor(source: AsyncIterable<Buffer>) {
    this.#source = source[Symbol.asyncIterator]();
  }

  /** Reads exactly `length` bytes, or all remaining bytes if the source ends first. */
  async read(length: number): Promise<Buffer> {
    if (this.#buffer.length < length) await this.#fill(length);
    return this.#consume(length);
  }

  /** Reads between 1 and `length` bytes without copying. Returns an empty buffer at the end of the source. */
  async readSome(length: number): Promise<Buffer> {
    if (this.#buffer.length === 0) await this.#fill(1);
    return this.#consume(length);
  }

  /** Reads and discards the rest of the source, so that upstream stages that count or hash see all of it. */
  async drain(): Promise<void> {
    this.#buffer = Buffer.alloc(0);
    while (!this.#ended) this.#ended = (await this.#source.next()).done === true;
  }

  async close(): Promise<void> {
    await this.#source.return?.();
  }

  #consume(length: number): Buffer {
    const chunk = this.#buffer.subarray(0, length);
    this.#buffer = this.#buffer.subarray(chunk.length);
    return chunk;
  }

  async #fill(length: number): Promise<void> {
    const chunks = this.#buffer.length === 0 ? [] : [this.#buffer];
    let size = this.#buffer.length;
    while (size < length && !this.#ended) {
      const next = await this.#source.next();
      if (next.done === true) {
        this.#ended = true;
      } else if (next.value.length > 0) {
        chunks.push(next.value);
        size += next.value.length;
      }
    }
    this.#buffer = chunks.length === 1 ? (chunks[0] ?? this.#buffer) : Buffer.concat(chunks);
  }
}
