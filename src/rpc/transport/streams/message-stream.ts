import { baseError, RucheError } from '../../../base/index.ts';
import { protocolError, rpcError } from '../../errors.ts';
import type { Codec } from '../../protocol/codec.ts';
import { END_MESSAGE, END_STREAM, frameKinds, MAX_BODY_BYTES } from '../framing/frames.ts';
import type { ChannelKind } from '../framing/hello.ts';
import type { ByteBudget } from './byte-budget.ts';
import type { ChunkSource, Multiplexer, StreamHandler } from './stream-handler.ts';

/** The maximum size of a message chunk on each kind of connection. Streams are served round-robin, one chunk at a time. */
export const CHUNK_BYTES: Readonly<Record<ChannelKind, number>> = { control: 16 * 1024, bulk: MAX_BODY_BYTES };
/** Only the last chunk of a message may be smaller, because tiny chunks use far more memory than their contents. */
export const MIN_CHUNK_BYTES = 1024;
/** The overhead charged for each chunk or queued message, so that a flood of empty ones is also bounded. */
export const CHUNK_OVERHEAD_BYTES = 64;
/** Flag: the data counts against the flow control windows of the stream and the connection. */
export const FLOW_CONTROLLED = 4;
/** The bytes that may be sent on a stream before the peer grants credit. */
export const INITIAL_CREDIT_BYTES = 64 * 1024;
/** Each grant wakes the sender, so bulk streams get fewer and larger ones. */
const MAX_CREDIT_BATCH_BYTES: Readonly<Record<ChannelKind, number>> = { control: 16 * 1024, bulk: 256 * 1024 };

/** An ordered, bidirectional message stream. Each side ends its own direction. */
export interface Stream<Send, Receive> {
  /**
   * Queues a message and resolves when the next one may be sent, which is immediately unless the queue is full. Rejects
   * if the stream is closed, and with `queue-full` if the caller did not await the previous send.
   */
  send(message: Send): Promise<void>;
  /** Like `send`, but does not wait. Drops the message and returns false if the queue is full or the stream failed. */
  trySend(message: Send): boolean;
  /** Returns a promise while messages are queued. It resolves when the queue is empty or the stream fails. */
  backlog(): Promise<void> | undefined;
  /** The bytes received so far, including those of an incomplete message. */
  readonly receivedBytes: number;
  /** Announces that the peer sends a message at least this often. The connection is not pinged in between. */
  expectMessageEvery(intervalMs: number): void;
  /** Ends the sending direction. Queued messages are still delivered. */
  end(): void;
  /** Returns the next message, or `undefined` once the peer has ended. Rejects on a reset. Calls must not overlap. */
  receive(): Promise<Receive | undefined>;
  [Symbol.asyncIterator](): AsyncGenerator<Receive, void, undefined>;
  /** Aborts both directions and sends the reason to the peer. Does nothing if the stream is already closed. */
  reset(reason: RucheError): void;
  /** Resolves with the error after a reset or a lost connection, or with `undefined` once both sides have ended. */
  readonly closed: Promise<RucheError | undefined>;
}

export interface StreamLimits {
  /** The receive window: bytes that may be in flight or unread. */
  readonly windowBytes: number;
  /** The size limit of one message in either direction. */
  readonly messageBytes: number;
  /** The size limit of the send queue. */
  readonly queueBytes: number;
}

export interface StreamOptions<Send, Receive> {
  readonly id: number;
  readonly name: string;
  readonly mux: Multiplexer;
  readonly sendCodec: Codec<Send>;
  readonly receiveCodec: Codec<Receive>;
  readonly limits: StreamLimits;
  /** A shared budget for incomplete incoming messages from peers that are not trusted with the full `limits`. */
  readonly reassemblyBudget?: ByteBudget | undefined;
}

interface ReceivedMessage {
  readonly bytes: Uint8Array;
  /** The credit that is returned to the peer when the message is read. */
  readonly cost: number;
}

const done = Promise.resolve();

/** A `Stream` that splits messages into chunks and uses credit-based flow control. */
export class MessageStream<Send, Receive> implements Stream<Send, Receive>, StreamHandler, ChunkSource {
  readonly deadline = Number.POSITIVE_INFINITY;
  readonly closed: Promise<RucheError | undefined>;
  receivedBytes = 0;
  readonly #options: StreamOptions<Send, Receive>;
  readonly #resolveClosed: (reason: RucheError | undefined) => void;
  #failure: RucheError | undefined;

  readonly #queue: Uint8Array[] = [];
  /** The bytes of the first queued message that have been sent. */
  #sendOffset = 0;
  #queuedBytes = 0;
  #credit = INITIAL_CREDIT_BYTES;
  #isQueued = false;
  #hasEnded = false;
  #hasSentEnd = false;
  #writable: PromiseWithResolvers<void> | undefined;
  #backlog: PromiseWithResolvers<void> | undefined;

  readonly #inbox: ReceivedMessage[] = [];
  #chunks: Uint8Array[] = [];
  #chunkBytes = 0;
  /** The part of `#chunkBytes` that is reserved in the shared budget. */
  #reservedBytes = 0;
  /** The credit for the incomplete message that has not been returned yet. */
  #chunkCost = 0;
  /** The bytes that the peer may still send. */
  #allowance = INITIAL_CREDIT_BYTES;
  #pendingCredit = 0;
  #hasPeerEnded = false;
  #reading: PromiseWithResolvers<Receive | undefined> | undefined;

  constructor(options: StreamOptions<Send, Receive>) {
    this.#options = options;
    const { promise, resolve } = Promise.withResolvers<RucheError | undefined>();
    this.closed = promise;
    this.#resolveClosed = resolve;
    this.#returnCredit(options.limits.windowBytes - INITIAL_CREDIT_BYTES);
  }

  send(message: Send): Promise<void> {
    const { name, limits } = this.#options;
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#queuedBytes > limits.queueBytes)
      return Promise.reject(baseError('queue-full', { what: name, limit: limits.queueBytes }));
    try {
      this.#push(message);
    } catch (error) {
      return Promise.reject(error);
    }
    if (this.#queuedBytes <= limits.queueBytes) return done;
    this.#writable ??= Promise.withResolvers();
    return this.#writable.promise;
  }

  trySend(message: Send): boolean {
    if (this.#failure !== undefined || this.#queuedBytes > this.#options.limits.queueBytes) return false;
    this.#push(message);
    return true;
  }

  backlog(): Promise<void> | undefined {
    if (this.#queue.length > 0) this.#backlog ??= Promise.withResolvers();
    return this.#backlog?.promise;
  }

  expectMessageEvery(intervalMs: number): void {
    this.#options.mux.expectDataEvery(this.#options.id, intervalMs);
  }

  end(): void {
    if (this.#hasEnded || this.#failure !== undefined) return;
    this.#hasEnded = true;
    this.#enqueue();
  }

  async receive(): Promise<Receive | undefined> {
    const received = this.#inbox.shift();
    if (received !== undefined) return this.#read(received);
    if (this.#hasPeerEnded) return undefined;
    if (this.#failure !== undefined) throw this.#failure;
    this.#reading ??= Promise.withResolvers();
    return this.#reading.promise;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Receive, void, undefined> {
    for (let next = await this.receive(); next !== undefined; next = await this.receive()) yield next;
  }

  reset(reason: RucheError): void {
    if (this.#failure !== undefined || this.#isFinished) return;
    this.#options.mux.reset(this.#options.id, reason);
    this.fail(reason);
  }

  /** Like `reset`, but also reports the error as a violation by the peer. */
  #reject(reason: RucheError): void {
    if (this.#failure !== undefined) return;
    this.#options.mux.rejectStream(this.#options.id, this.#options.name, reason);
    this.fail(reason);
  }

  writeChunk(): number {
    const { id, mux } = this.#options;
    const [first] = this.#queue;
    if (this.#failure !== undefined) return 0;
    if (first === undefined) return this.#writeEnd();
    const remainingBytes = first.length - this.#sendOffset;
    const bytes = Math.min(remainingBytes, CHUNK_BYTES[mux.channel], this.#credit - CHUNK_OVERHEAD_BYTES);
    if (bytes < Math.min(remainingBytes, MIN_CHUNK_BYTES)) {
      this.#isQueued = false;
      return 0;
    }
    const endsMessage = bytes === remainingBytes;
    const endsStream = endsMessage && this.#hasEnded && this.#queue.length === 1;
    mux.writer.header(
      frameKinds.data,
      FLOW_CONTROLLED | (endsMessage ? END_MESSAGE : 0) | (endsStream ? END_STREAM : 0),
      id,
      bytes,
    );
    mux.writer.bytes(first.subarray(this.#sendOffset, this.#sendOffset + bytes));
    this.#credit -= bytes + CHUNK_OVERHEAD_BYTES;
    this.#sendOffset += bytes;
    this.#queuedBytes -= bytes;
    if (endsMessage) {
      this.#queue.shift();
      this.#queuedBytes -= CHUNK_OVERHEAD_BYTES;
      this.#sendOffset = 0;
      if (this.#queue.length === 0) this.#endBacklog();
    }
    if (endsStream) this.#onEndSent();
    if (this.#queuedBytes <= this.#options.limits.queueBytes / 2) this.#notifyWritable();
    return bytes + CHUNK_OVERHEAD_BYTES;
  }

  /** Sends a separate end frame if `end` was called after the last message was sent. */
  #writeEnd(): number {
    this.#isQueued = false;
    if (!this.#hasEnded || this.#hasSentEnd) return 0;
    this.#options.mux.writer.header(frameKinds.data, END_STREAM, this.#options.id, 0);
    this.#onEndSent();
    return 0;
  }

  handleData(flags: number, body: Buffer): void {
    const endsMessage = (flags & END_MESSAGE) !== 0;
    const endsStream = (flags & END_STREAM) !== 0;
    const cost = (flags & FLOW_CONTROLLED) === 0 ? 0 : body.length + CHUNK_OVERHEAD_BYTES;
    this.#allowance -= cost;
    if (this.#hasPeerEnded) throw protocolError('data after the end of a stream');
    if (this.#allowance < 0) throw protocolError('the flow control window was exceeded');
    if (cost === 0 && (endsMessage || body.length > 0))
      throw protocolError('stream data without the flow control flag');
    if (!endsMessage && !endsStream && body.length < MIN_CHUNK_BYTES)
      throw protocolError('a message chunk is below the minimum size');
    if (endsStream && !endsMessage && (body.length > 0 || this.#chunkBytes > 0))
      throw protocolError('the stream ended in the middle of a message');
    this.#chunkBytes += body.length;
    this.#chunkCost += cost;
    this.receivedBytes += body.length;
    if (this.#chunkBytes > this.#options.limits.messageBytes) {
      const { name, limits } = this.#options;
      const details = { kind: name, sizeBytes: this.#chunkBytes, limitBytes: limits.messageBytes };
      this.#reject(rpcError('message-too-large', details));
      return;
    }
    if (endsMessage) this.#complete(body);
    else if (!endsStream) this.#bufferChunk(detach(body));
    // Withhold credit while complete messages are unread. This limits buffering to the window plus one message.
    if (this.#inbox.length === 0) this.#returnChunkCredit();
    if (endsStream) this.#onPeerEnd();
  }

  grant(bytes: number): void {
    this.#credit += bytes;
    if (this.#queue.length > 0) this.#enqueue();
  }

  fail(reason: RucheError): void {
    if (this.#failure !== undefined || this.#isFinished) return;
    this.#failure = reason;
    this.#queue.length = 0;
    this.#endBacklog();
    this.#dropChunks();
    this.#resolveClosed(reason);
    // Avoid an unhandled rejection. A sender that does not await `send` gets the error from `closed`.
    this.#writable?.promise.catch(() => undefined);
    this.#writable?.reject(reason);
    this.#reading?.reject(reason);
  }

  get #isFinished(): boolean {
    return this.#hasSentEnd && this.#hasPeerEnded;
  }

  #push(message: Send): void {
    const { name, sendCodec, limits } = this.#options;
    if (this.#hasEnded) throw rpcError('stream-ended', { name });
    const bytes = sendCodec.encode(message);
    if (bytes.byteLength > limits.messageBytes)
      throw rpcError('message-too-large', {
        kind: name,
        sizeBytes: bytes.byteLength,
        limitBytes: limits.messageBytes,
      });
    this.#queue.push(bytes);
    this.#queuedBytes += bytes.byteLength + CHUNK_OVERHEAD_BYTES;
    this.#enqueue();
  }

  #enqueue(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#options.mux.enqueue(this);
  }

  #endBacklog(): void {
    this.#backlog?.resolve();
    this.#backlog = undefined;
  }

  #notifyWritable(): void {
    this.#writable?.resolve();
    this.#writable = undefined;
  }

  #complete(body: Buffer): void {
    const bytes = this.#chunks.length === 0 ? body : Buffer.concat([...this.#chunks, body], this.#chunkBytes);
    const cost = this.#chunkCost;
    this.#dropChunks();
    this.#chunkBytes = 0;
    this.#chunkCost = 0;
    const reading = this.#reading;
    if (reading === undefined) {
      this.#inbox.push({ bytes: detach(bytes), cost });
      return;
    }
    this.#reading = undefined;
    try {
      reading.resolve(this.#read({ bytes, cost }));
    } catch (error) {
      reading.reject(error);
    }
  }

  #bufferChunk(chunk: Uint8Array): void {
    const { reassemblyBudget } = this.#options;
    if (reassemblyBudget?.tryAcquire(chunk.length) === false) {
      this.#reject(
        baseError('queue-full', { what: 'the buffer for unauthenticated peers', limit: reassemblyBudget.maxBytes }),
      );
      return;
    }
    if (reassemblyBudget !== undefined) this.#reservedBytes += chunk.length;
    this.#chunks.push(chunk);
  }

  #dropChunks(): void {
    this.#chunks = [];
    this.#options.reassemblyBudget?.release(this.#reservedBytes);
    this.#reservedBytes = 0;
  }

  #read({ bytes, cost }: ReceivedMessage): Receive {
    this.#returnCredit(cost);
    if (this.#inbox.length === 0) this.#returnChunkCredit();
    try {
      return this.#options.receiveCodec.decode(bytes);
    } catch (error) {
      // Messages that follow an undecodable one cannot be trusted.
      if (error instanceof RucheError) this.#reject(error);
      throw error;
    }
  }

  #returnChunkCredit(): void {
    this.#returnCredit(this.#chunkCost);
    this.#chunkCost = 0;
  }

  /** Returns credit in batches, because a frame for each message would cost more than the message. */
  #returnCredit(bytes: number): void {
    this.#pendingCredit += bytes;
    const { id, mux, limits } = this.#options;
    const batchBytes = Math.min(limits.windowBytes / 4, MAX_CREDIT_BATCH_BYTES[mux.channel]);
    if (this.#pendingCredit < batchBytes) return;
    if (this.#failure !== undefined || this.#hasPeerEnded) return;
    mux.writer.header(frameKinds.credit, 0, id, 4);
    mux.writer.u32(this.#pendingCredit);
    mux.scheduleFlush();
    this.#allowance += this.#pendingCredit;
    this.#pendingCredit = 0;
  }

  #onEndSent(): void {
    this.#hasSentEnd = true;
    this.#releaseIfFinished();
  }

  #onPeerEnd(): void {
    this.#hasPeerEnded = true;
    this.#reading?.resolve(undefined);
    this.#reading = undefined;
    this.#releaseIfFinished();
  }

  #releaseIfFinished(): void {
    if (!this.#isFinished) return;
    this.#options.mux.release(this.#options.id);
    this.#resolveClosed(undefined);
  }
}

/** Copies bytes out of a much larger receive buffer, so that queuing them does not retain the whole buffer. */
function detach(body: Buffer): Uint8Array {
  return body.buffer.byteLength > 2 * body.length ? new Uint8Array(body) : body;
}
