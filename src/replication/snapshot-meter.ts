/** Tracks the size of the state, as the size of the last snapshot that this member wrote or restored. */
export class SnapshotMeter {
  #sizeBytes = 0;

  /** The size of the last complete snapshot, or 0 if there has been none. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  /** Yields the chunks of a snapshot unchanged, and records their total size after the last one. */
  async *measure(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    let sizeBytes = 0;
    for await (const chunk of chunks) {
      sizeBytes += chunk.length;
      yield chunk;
    }
    this.#sizeBytes = sizeBytes;
  }
}
