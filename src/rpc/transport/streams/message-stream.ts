import { baseError, RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { Codec } from '../../protocol/codec.ts';
import { frameKinds, LAST, WHOLE } from '../framing/frames.ts';
import type { Pool } from './byte-budget.ts';
import type { Carrier, Party, Source } from './stream-handler.ts';

/** A piece of a message. Streams take turns with one each. */
export const PIECE_BYTES = 16 * 1024;
/** A message is not cut smaller than this but at its end: many tiny pieces cost far more memory than their bytes. */
export const MIN_PIECE_BYTES = 1024;
/** What a piece or a waiting message counts beyond its bytes, so that a flood of empty ones finds an end too. */
export const PIECE_COST_BYTES = 64;
/** Marks data that counts against the windows of stream and connection. */
export const FLOW = 4;
/** What may be sent on a stream before the other side grants more. */
export const FIRST_CREDIT_BYTES = 64 * 1024;

/** Messages both ways, in order. Each side ends its own direction. */
export interface Stream<Send, Receive> {
  /**
   * Resolves when the next may be sent: at once while there is room, else when the other side has taken enough. Rejects once the stream
   * is over, and with `queue-full` when the one before was not waited for.
   */
  send(message: Send): Promise<void>;
  /** As `send` for those who can't wait: false, and nothing is sent, when too much waits already or the stream is over. */
  trySend(message: Send): boolean;
  /** While messages wait to be sent: resolves when none does, also because the stream is over. */
  backlog(): Promise<void> | undefined;
  /** Of all that has come, also of a message that is not whole yet. */
  readonly arrivedBytes: number;
  /** Nothing more from this side. What was sent still arrives. */
  end(): void;
  /** The next message, or nothing after the other side's end. Rejects when the stream was given up. One call at a time. */
  receive(): Promise<Receive | undefined>;
  [Symbol.asyncIterator](): AsyncGenerator<Receive, void, undefined>;
  /** Gives the stream up, both ways; the other side is told why. Does nothing when it is over. */
  reset(why: RucheError): void;
  /** Once: why it was given up, by either side or a lost connection; or nothing, when both sides have ended it. */
  readonly closed: Promise<RucheError | undefined>;
}

export interface StreamLimits {
  /** Bytes that may be on their way or wait to be read here. */
  readonly windowBytes: number;
  /** Of one message, either way. */
  readonly messageBytes: number;
  /** Bytes that may wait to be sent. */
  readonly queueBytes: number;
}

export interface StreamOptions<Send, Receive> {
  readonly id: number;
  readonly name: string;
  readonly carrier: Carrier;
  readonly sends: Codec<Send>;
  readonly receives: Codec<Receive>;
  readonly limits: StreamLimits;
  /** For unfinished messages of the other side, where it is not trusted with as much as `limits` say. */
  readonly unfinished?: Pool | undefined;
}

interface Arrived {
  readonly bytes: Uint8Array;
  /** Credit that goes back when it is read. */
  readonly cost: number;
}

const done = Promise.resolve();

export class MessageStream<Send, Receive> implements Stream<Send, Receive>, Party, Source {
  readonly deadline = Number.POSITIVE_INFINITY;
  readonly closed: Promise<RucheError | undefined>;
  arrivedBytes = 0;
  readonly #options: StreamOptions<Send, Receive>;
  readonly #settleClosed: (why: RucheError | undefined) => void;
  #why: RucheError | undefined;

  readonly #queue: Uint8Array[] = [];
  /** Bytes of the first message in the queue that have left. */
  #sentOfFirst = 0;
  #queuedBytes = 0;
  #credit = FIRST_CREDIT_BYTES;
  #isQueued = false;
  #hasEnded = false;
  #hasSentEnd = false;
  #room: PromiseWithResolvers<void> | undefined;
  #backlog: PromiseWithResolvers<void> | undefined;

  readonly #inbox: Arrived[] = [];
  #pieces: Uint8Array[] = [];
  #pieceBytes = 0;
  /** Of those, what was taken from the pool. */
  #pooledBytes = 0;
  /** Of the unfinished message, not given back yet. */
  #pieceCost = 0;
  /** What the other side may still send. */
  #allowance = FIRST_CREDIT_BYTES;
  #owed = 0;
  #hasOtherEnded = false;
  #reading: PromiseWithResolvers<Receive | undefined> | undefined;

  constructor(options: StreamOptions<Send, Receive>) {
    this.#options = options;
    const { promise, resolve } = Promise.withResolvers<RucheError | undefined>();
    this.closed = promise;
    this.#settleClosed = resolve;
    this.#giveBack(options.limits.windowBytes - FIRST_CREDIT_BYTES);
  }

  send(message: Send): Promise<void> {
    const { name, limits } = this.#options;
    if (this.#why !== undefined) return Promise.reject(this.#why);
    if (this.#queuedBytes > limits.queueBytes)
      return Promise.reject(baseError('queue-full', { what: name, limit: limits.queueBytes }));
    try {
      this.#push(message);
    } catch (error) {
      return Promise.reject(error);
    }
    if (this.#queuedBytes <= limits.queueBytes) return done;
    this.#room ??= Promise.withResolvers();
    return this.#room.promise;
  }

  trySend(message: Send): boolean {
    if (this.#why !== undefined || this.#queuedBytes > this.#options.limits.queueBytes) return false;
    this.#push(message);
    return true;
  }

  backlog(): Promise<void> | undefined {
    if (this.#queue.length > 0) this.#backlog ??= Promise.withResolvers();
    return this.#backlog?.promise;
  }

  end(): void {
    if (this.#hasEnded || this.#why !== undefined) return;
    this.#hasEnded = true;
    this.#enqueue();
  }

  async receive(): Promise<Receive | undefined> {
    const arrived = this.#inbox.shift();
    if (arrived !== undefined) return this.#read(arrived);
    if (this.#hasOtherEnded) return undefined;
    if (this.#why !== undefined) throw this.#why;
    this.#reading ??= Promise.withResolvers();
    return this.#reading.promise;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Receive, void, undefined> {
    for (let next = await this.receive(); next !== undefined; next = await this.receive()) yield next;
  }

  reset(why: RucheError): void {
    if (this.#why !== undefined || this.#isOver) return;
    this.#options.carrier.reset(this.#options.id, why);
    this.fail(why);
  }

  /** As `reset`, for what the other side did wrong. */
  #refuse(why: RucheError): void {
    if (this.#why !== undefined) return;
    this.#options.carrier.refuse(this.#options.id, this.#options.name, why);
    this.fail(why);
  }

  writePiece(): number {
    const { id, carrier } = this.#options;
    const [first] = this.#queue;
    if (this.#why !== undefined) return 0;
    if (first === undefined) return this.#writeEnd();
    const leftBytes = first.length - this.#sentOfFirst;
    const bytes = Math.min(leftBytes, PIECE_BYTES, this.#credit - PIECE_COST_BYTES);
    if (bytes < Math.min(leftBytes, MIN_PIECE_BYTES)) {
      this.#isQueued = false;
      return 0;
    }
    const isWhole = bytes === leftBytes;
    const isLast = isWhole && this.#hasEnded && this.#queue.length === 1;
    carrier.writer.head(frameKinds.data, FLOW | (isWhole ? WHOLE : 0) | (isLast ? LAST : 0), id, bytes);
    carrier.writer.bytes(first.subarray(this.#sentOfFirst, this.#sentOfFirst + bytes));
    this.#credit -= bytes + PIECE_COST_BYTES;
    this.#sentOfFirst += bytes;
    this.#queuedBytes -= bytes;
    if (isWhole) {
      this.#queue.shift();
      this.#queuedBytes -= PIECE_COST_BYTES;
      this.#sentOfFirst = 0;
      if (this.#queue.length === 0) this.#endBacklog();
    }
    if (isLast) this.#noteEnd();
    if (this.#queuedBytes <= this.#options.limits.queueBytes / 2) this.#tellRoom();
    return bytes + PIECE_COST_BYTES;
  }

  /** An end that came after the last message had left. */
  #writeEnd(): number {
    this.#isQueued = false;
    if (!this.#hasEnded || this.#hasSentEnd) return 0;
    this.#options.carrier.writer.head(frameKinds.data, LAST, this.#options.id, 0);
    this.#noteEnd();
    return 0;
  }

  take(flags: number, body: Buffer): void {
    const isWhole = (flags & WHOLE) !== 0;
    const isLast = (flags & LAST) !== 0;
    const cost = (flags & FLOW) === 0 ? 0 : body.length + PIECE_COST_BYTES;
    this.#allowance -= cost;
    if (this.#hasOtherEnded) throw odd('data after the end of a stream');
    if (this.#allowance < 0) throw odd('more data than was granted');
    if (cost === 0 && (isWhole || body.length > 0)) throw odd('data that counts for nothing');
    if (!isWhole && !isLast && body.length < MIN_PIECE_BYTES) throw odd('a message in crumbs');
    if (isLast && !isWhole && (body.length > 0 || this.#pieceBytes > 0)) throw odd('an end within a message');
    this.#pieceBytes += body.length;
    this.#pieceCost += cost;
    this.arrivedBytes += body.length;
    if (this.#pieceBytes > this.#options.limits.messageBytes) {
      const { name, limits } = this.#options;
      const facts = { kind: name, sizeBytes: this.#pieceBytes, limitBytes: limits.messageBytes };
      this.#refuse(rpcError('message-too-large', facts));
      return;
    }
    if (isWhole) this.#complete(body);
    else if (!isLast) this.#hold(ownBytes(body));
    // With messages that nobody reads, the unfinished one waits: what is held is the window and one message.
    if (this.#inbox.length === 0) this.#giveBackPieces();
    if (isLast) this.#noteOtherEnd();
  }

  grant(bytes: number): void {
    this.#credit += bytes;
    if (this.#queue.length > 0) this.#enqueue();
  }

  fail(why: RucheError): void {
    if (this.#why !== undefined || this.#isOver) return;
    this.#why = why;
    this.#queue.length = 0;
    this.#endBacklog();
    this.#dropPieces();
    this.#settleClosed(why);
    // Whoever does not wait for them has `closed`.
    this.#room?.promise.catch(() => undefined);
    this.#room?.reject(why);
    this.#reading?.reject(why);
  }

  get #isOver(): boolean {
    return this.#hasSentEnd && this.#hasOtherEnded;
  }

  #push(message: Send): void {
    const { name, sends, limits } = this.#options;
    if (this.#hasEnded) throw rpcError('stream-ended', { name });
    const bytes = sends.encode(message);
    if (bytes.byteLength > limits.messageBytes)
      throw rpcError('message-too-large', {
        kind: name,
        sizeBytes: bytes.byteLength,
        limitBytes: limits.messageBytes,
      });
    this.#queue.push(bytes);
    this.#queuedBytes += bytes.byteLength + PIECE_COST_BYTES;
    this.#enqueue();
  }

  #enqueue(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#options.carrier.enqueue(this);
  }

  #endBacklog(): void {
    this.#backlog?.resolve();
    this.#backlog = undefined;
  }

  #tellRoom(): void {
    this.#room?.resolve();
    this.#room = undefined;
  }

  #complete(body: Buffer): void {
    const bytes = this.#pieces.length === 0 ? body : Buffer.concat([...this.#pieces, body], this.#pieceBytes);
    const cost = this.#pieceCost;
    this.#dropPieces();
    this.#pieceBytes = 0;
    this.#pieceCost = 0;
    const reading = this.#reading;
    if (reading === undefined) {
      this.#inbox.push({ bytes: ownBytes(bytes), cost });
      return;
    }
    this.#reading = undefined;
    try {
      reading.resolve(this.#read({ bytes, cost }));
    } catch (error) {
      reading.reject(error);
    }
  }

  #hold(piece: Uint8Array): void {
    const { unfinished } = this.#options;
    if (unfinished?.take(piece.length) === false) {
      this.#refuse(baseError('queue-full', { what: 'all strangers together', limit: unfinished.mostBytes }));
      return;
    }
    if (unfinished !== undefined) this.#pooledBytes += piece.length;
    this.#pieces.push(piece);
  }

  #dropPieces(): void {
    this.#pieces = [];
    this.#options.unfinished?.give(this.#pooledBytes);
    this.#pooledBytes = 0;
  }

  #read({ bytes, cost }: Arrived): Receive {
    this.#giveBack(cost);
    if (this.#inbox.length === 0) this.#giveBackPieces();
    try {
      return this.#options.receives.decode(bytes);
    } catch (error) {
      // Nothing after an unreadable message can be trusted to be meant so.
      if (error instanceof RucheError) this.#refuse(error);
      throw error;
    }
  }

  #giveBackPieces(): void {
    this.#giveBack(this.#pieceCost);
    this.#pieceCost = 0;
  }

  /** Credit goes back in portions: a frame for each message would cost more than the message. */
  #giveBack(bytes: number): void {
    this.#owed += bytes;
    const { id, carrier, limits } = this.#options;
    if (this.#owed < Math.min(limits.windowBytes, FIRST_CREDIT_BYTES) / 4) return;
    if (this.#why !== undefined || this.#hasOtherEnded) return;
    carrier.writer.head(frameKinds.credit, 0, id, 4);
    carrier.writer.u32(this.#owed);
    carrier.wake();
    this.#allowance += this.#owed;
    this.#owed = 0;
  }

  #noteEnd(): void {
    this.#hasSentEnd = true;
    this.#finishIfOver();
  }

  #noteOtherEnd(): void {
    this.#hasOtherEnded = true;
    this.#reading?.resolve(undefined);
    this.#reading = undefined;
    this.#finishIfOver();
  }

  #finishIfOver(): void {
    if (!this.#isOver) return;
    this.#options.carrier.release(this.#options.id);
    this.#settleClosed(undefined);
  }
}

/** What has to wait is copied out of a much larger piece of the wire: it would keep all of that. */
function ownBytes(body: Buffer): Uint8Array {
  return body.buffer.byteLength > 2 * body.length ? new Uint8Array(body) : body;
}

function odd(problem: string): RucheError {
  return rpcError('frame-refused', { problem });
}
