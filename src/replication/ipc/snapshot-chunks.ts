import { deserializeError, type SerializedError, serializeError, withOwnBuffer } from '../../base/index.ts';

/** A snapshot chunk or the end of its stream. Chunks are sent only when pulled, so that they do not accumulate. */
export type ChunkStreamMessage =
  | { readonly kind: 'chunk'; readonly stream: number; readonly bytes: Uint8Array }
  | { readonly kind: 'end-of-stream'; readonly stream: number; readonly error?: SerializedError };

export type ChunkFlowControl = { readonly kind: 'pull' | 'cancel'; readonly stream: number };

/** The number of chunks that the reader pulls in advance. */
const PREFETCH_CHUNKS = 4;

interface OutgoingStream {
  readonly stream: number;
  readonly chunks: AsyncIterator<Uint8Array>;
  credits: number;
  isReading: boolean;
}

/** Serves the chunks of one snapshot at a time. A new snapshot replaces one that was not read to the end. */
export class ChunkSource {
  readonly #post: (message: ChunkStreamMessage) => void;
  #current: OutgoingStream | undefined;

  constructor(post: (message: ChunkStreamMessage) => void) {
    this.#post = post;
  }

  serve(stream: number, chunks: AsyncIterable<Uint8Array>): void {
    this.#cancel();
    this.#current = { stream, chunks: chunks[Symbol.asyncIterator](), credits: 0, isReading: false };
  }

  handleMessage({ kind, stream }: ChunkFlowControl): void {
    const current = this.#current;
    if (current?.stream !== stream) return;
    if (kind === 'cancel') {
      this.#cancel();
      return;
    }
    current.credits++;
    if (!current.isReading) void this.#read(current);
  }

  #cancel(): void {
    const current = this.#current;
    this.#current = undefined;
    // There is no caller to report a close error to.
    current?.chunks.return?.()?.catch(() => undefined);
  }

  async #read(current: OutgoingStream): Promise<void> {
    const { stream, chunks } = current;
    current.isReading = true;
    try {
      while (current.credits > 0 && this.#current === current) {
        current.credits--;
        const { done = false, value } = await chunks.next();
        if (this.#current !== current) return;
        if (done) {
          this.#current = undefined;
          this.#post({ kind: 'end-of-stream', stream });
        } else this.#post({ kind: 'chunk', stream, bytes: withOwnBuffer(value) });
      }
    } catch (error) {
      if (this.#current !== current) return;
      this.#current = undefined;
      this.#post({ kind: 'end-of-stream', stream, error: serializeError(error) });
    } finally {
      current.isReading = false;
    }
  }
}

/** Iterates once over the chunks of a snapshot as they arrive. */
export class ChunkReader implements AsyncIterableIterator<Uint8Array> {
  readonly stream: number;
  readonly #post: (control: ChunkFlowControl) => void;
  readonly #queue: ChunkStreamMessage[] = [];
  #wake: () => void = () => undefined;
  #hasStarted = false;
  #isDone = false;

  constructor(stream: number, post: (control: ChunkFlowControl) => void) {
    this.stream = stream;
    this.#post = post;
  }

  handleMessage(message: ChunkStreamMessage): void {
    if (message.stream !== this.stream) return;
    this.#queue.push(message);
    this.#wake();
  }

  async next(): Promise<IteratorResult<Uint8Array, undefined>> {
    if (!this.#hasStarted) {
      this.#hasStarted = true;
      for (let count = 0; count < PREFETCH_CHUNKS; count++) this.#sendControl('pull');
    }
    while (!this.#isDone) {
      const message = this.#queue.shift();
      if (message === undefined) {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
        continue;
      }
      if (message.kind === 'chunk') {
        this.#sendControl('pull');
        return { done: false, value: message.bytes };
      }
      this.#isDone = true;
      if (message.error !== undefined) throw deserializeError(message.error);
    }
    return { done: true, value: undefined };
  }

  return(): Promise<IteratorResult<Uint8Array, undefined>> {
    if (!this.#isDone) this.#sendControl('cancel');
    this.#isDone = true;
    this.#wake();
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #sendControl(kind: ChunkFlowControl['kind']): void {
    this.#post({ kind, stream: this.stream });
  }
}
