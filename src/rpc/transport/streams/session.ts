import { assert, baseError, type Cancel, type Clock, formatBytes, RucheError } from '../../../base/index.ts';
import { protocolError, rpcError } from '../../errors.ts';
import type { CallerInfo } from '../../protocol/caller.ts';
import { decodeError, encodeError } from '../../protocol/error-codec.ts';
import type { CallMethod, Method, StreamMethod } from '../../protocol/method.ts';
import type { Schedule } from '../agent/memory-transport.ts';
import { FrameReader, frameKinds, MAX_BODY_BYTES } from '../framing/frames.ts';
import {
  type ChannelKind,
  decodeHello,
  encodeHello,
  type Hello,
  MAX_HELLO_BYTES,
  versionConflict,
} from '../framing/hello.ts';
import type { Link } from '../link.ts';
import type { ByteBudget } from './byte-budget.ts';
import { type CallOptions, checkSize, Deadlines, PendingCall } from './calls.ts';
import { CHUNK_OVERHEAD_BYTES, FLOW_CONTROLLED, MessageStream, type Stream } from './message-stream.ts';
import { SendQueue } from './send-queue.ts';
import { type Service, SessionServer } from './server.ts';
import type { ChunkSource, Multiplexer, StreamHandler } from './stream-handler.ts';

/**
 * The limit of unacknowledged stream data, which bounds how long a call waits: 10 ms on a 100 Mbit/s control
 * connection. Bulk connections carry nothing urgent.
 */
const CONNECTION_WINDOW_BYTES: Readonly<Record<ChannelKind, number>> = { control: 128 * 1024, bulk: 4 * 1024 * 1024 };

/** The maximum number of open calls and streams on a connection. */
const MAX_OPEN = 8192;

/** The largest timeout that a frame can encode, about 49 days. */
const MAX_TIMEOUT_MS = 2 ** 32 - 1;

/** How long the final frames may take to be sent, in milliseconds. A closed connection must be gone within a second. */
const LINGER_MS = 500;

/** Ticks without data from the peer before it is pinged, and before it is disconnected. */
const PING_AFTER_TICKS = 2;
const DISCONNECT_AFTER_TICKS = 5;
const TICK_MS = 1_000;
/** The hello has a longer timeout, because thousands of nodes may connect at the same time. */
const HELLO_TIMEOUT_TICKS = 10;

export interface SessionOptions {
  readonly link: Link;
  readonly clock: Clock;
  /** Defers a callback to later in the same event loop iteration. */
  readonly soon: Schedule;
  /** Set on the dialing side. The accepting side reads the channel from the peer's hello. */
  readonly channel?: ChannelKind;
  readonly hello: () => Omit<Hello, 'channel'>;
  readonly host: SessionHost;
  readonly limits: SessionLimits;
}

/** Multiplexes the calls and streams of both sides over one connection. */
export class Session implements Multiplexer {
  readonly isDialer: boolean;
  readonly #options: SessionOptions;
  readonly #reader: FrameReader;
  readonly #handlers = new Map<number, StreamHandler>();
  #wasUsed = false;
  readonly #deadlines: Deadlines;
  readonly #server: SessionServer;
  #sendQueue: SendQueue;
  #nextStream: number;
  #unacknowledgedBytes = 0;
  #silentTicks = 0;
  /** The stream that carries heartbeats, and the ticks of silence that their period adds to the usual limits. */
  #heartbeats: { readonly stream: number; readonly extraTicks: number } | undefined;
  /** The number of requests from the peer since the last tick. */
  #requestsThisTick = 0;
  #hello: Hello | undefined;
  #closeReason: RucheError | undefined;
  #cancelLinger: Cancel = () => undefined;

  constructor(options: SessionOptions) {
    const { link, clock, channel, host, limits } = options;
    this.#options = options;
    this.isDialer = channel !== undefined;
    this.#nextStream = this.isDialer ? 1 : 2;
    this.#sendQueue = this.#createSendQueue(channel ?? 'control');
    this.#reader = new FrameReader((...frame) => this.#handleFrame(...frame), MAX_HELLO_BYTES);
    this.#deadlines = new Deadlines(clock, this.#handlers);
    this.#server = new SessionServer({
      mux: this,
      clock,
      maxConcurrent: limits.maxConcurrent,
      reassemblyBudget: limits.reassemblyBudget,
      register: (stream, handler) => this.#add(stream, handler),
      onFailed: (method, error) => host.onFailed(method, error),
    });
    link.listen({
      data: (chunk) => this.#read(chunk),
      closed: (reason, isHostAlive) => {
        this.#cancelLinger();
        this.#markClosed(rpcError('connection-lost', { reason, isHostAlive }));
      },
    });
    if (channel !== undefined) this.#sendHello(channel);
  }

  /** The peer's hello, once it has been received. */
  get hello(): Hello | undefined {
    return this.#hello;
  }

  get channel(): ChannelKind {
    return this.#options.channel ?? this.#hello?.channel ?? 'control';
  }

  get isClosed(): boolean {
    return this.#closeReason !== undefined;
  }

  /** The reason why the session closed. */
  get closeReason(): RucheError | undefined {
    return this.#closeReason;
  }

  /** Whether the peer has sent data in the last few seconds. */
  get hasRecentData(): boolean {
    return this.#silentTicks <= PING_AFTER_TICKS;
  }

  /** Whether the peer has sent data within its heartbeat period or has not yet had time to respond to a ping. */
  get isResponsive(): boolean {
    return this.#unexpectedSilentTicks <= PING_AFTER_TICKS;
  }

  get #unexpectedSilentTicks(): number {
    const { stream = 0, extraTicks = 0 } = this.#heartbeats ?? {};
    return this.#handlers.has(stream) ? this.#silentTicks - extraTicks : this.#silentTicks;
  }

  expectDataEvery(stream: number, intervalMs: number): void {
    this.#heartbeats = { stream, extraTicks: Math.max(0, Math.ceil(intervalMs / TICK_MS) - 1) };
  }

  /** Whether no calls or streams are open, and none were opened since the previous check. */
  checkIdle(): boolean {
    const wasUsed = this.#wasUsed;
    this.#wasUsed = false;
    return !wasUsed && this.#handlers.size === 0 && this.#server.count === 0;
  }

  get writer(): SendQueue['writer'] {
    return this.#sendQueue.writer;
  }

  call<Request, Response>(
    method: CallMethod<Request, Response>,
    request: Request,
    { timeoutMs = method.timeoutMs, signal }: CallOptions = {},
  ): Promise<Response> {
    try {
      signal?.throwIfAborted();
      const id = this.#sendOpen(method, method.request.encode(request), Math.min(Math.ceil(timeoutMs), MAX_TIMEOUT_MS));
      const deadline = this.#options.clock.now() + timeoutMs;
      const call = new PendingCall<Response>(id, this, method, { deadline, timeoutMs, signal });
      this.#add(id, call);
      return call.response;
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Opens a stream. Throws where `call` rejects locally. Errors from the peer are reported on the stream. */
  open<Request, Up, Down>(method: StreamMethod<Request, Up, Down>, request: Request): Stream<Up, Down> {
    const id = this.#sendOpen(method, method.request.encode(request), 0);
    const { name, limits, up, down } = method;
    const stream = new MessageStream({ id, name, mux: this, sendCodec: up, receiveCodec: down, limits });
    this.#add(id, stream);
    return stream;
  }

  /** Asks the peer to open a bulk connection, because this side cannot dial it. */
  requestBulkConnection(): void {
    this.writer.header(frameKinds.dial, 0, 0, 0);
    this.scheduleFlush();
  }

  /** Detects a dead peer. Call it once per second. Counting ticks avoids blaming the peer for a local stall. */
  tick(): void {
    this.#requestsThisTick = 0;
    this.#silentTicks++;
    const ticks = this.#unexpectedSilentTicks;
    if (ticks >= (this.#hello === undefined ? HELLO_TIMEOUT_TICKS : DISCONNECT_AFTER_TICKS))
      this.destroy(rpcError('connection-lost', { reason: `no data received for ${this.#silentTicks} s` }));
    else if (ticks >= PING_AFTER_TICKS && this.#hello !== undefined) {
      this.writer.header(frameKinds.ping, 0, 0, 0);
      this.scheduleFlush();
    }
  }

  /** Closes the connection with all its calls and streams, and tries to send the reason to the peer. */
  close(cause: RucheError): void {
    if (this.isClosed) return;
    const { link, clock } = this.#options;
    const canSendBye = this.isDialer || this.#hello !== undefined;
    if (canSendBye) this.#writeError(frameKinds.bye, 0, cause);
    this.#sendQueue.finish();
    link.end();
    this.#cancelLinger = clock.after(LINGER_MS, () => link.destroy());
    this.#markClosed(cause);
  }

  /** Like `close`, but sends nothing. Use it when the peer is not reading. */
  destroy(cause: RucheError): void {
    this.#options.link.destroy();
    this.#markClosed(cause);
  }

  scheduleFlush(): void {
    this.#sendQueue.wake();
  }

  enqueue(source: ChunkSource): void {
    this.#sendQueue.enqueue(source);
  }

  reset(stream: number, cause: unknown): void {
    if (this.#handlers.delete(stream)) this.#writeReset(stream, cause);
  }

  rejectStream(stream: number, method: string, cause: RucheError): void {
    this.reset(stream, cause);
    this.#options.host.onRejected(this, method, cause);
  }

  release(stream: number): void {
    this.#handlers.delete(stream);
  }

  #add(stream: number, handler: StreamHandler): void {
    this.#wasUsed = true;
    this.#handlers.set(stream, handler);
    this.#deadlines.watch(handler.deadline);
  }

  #createSendQueue(channel: ChannelKind): SendQueue {
    const { link, soon, limits } = this.#options;
    const onWritten = (waitingBytes: number): void => {
      if (waitingBytes <= limits.maxUnsentBytes) return;
      const reason = `the peer is too slow: ${formatBytes(waitingBytes)} are waiting to be sent`;
      this.destroy(rpcError('connection-lost', { reason }));
    };
    return new SendQueue({ link, soon, windowBytes: CONNECTION_WINDOW_BYTES[channel], onWritten });
  }

  #sendHello(channel: ChannelKind): void {
    const bytes = encodeHello({ ...this.#options.hello(), channel });
    this.writer.header(frameKinds.hello, 0, 0, bytes.length);
    this.writer.bytes(bytes);
    this.#sendQueue.flush();
  }

  /** Writes the `open` frame of a call or stream and returns its stream ID. */
  #sendOpen({ name }: Method, request: Uint8Array, timeoutMs: number): number {
    if (this.#closeReason !== undefined)
      throw rpcError('peer-unreachable', { reason: this.#closeReason.message, cause: this.#closeReason });
    assert(this.#hello !== undefined, 'cannot start a call before the hellos are exchanged');
    if (this.#handlers.size >= MAX_OPEN) throw baseError('queue-full', { what: name, limit: MAX_OPEN });
    checkSize(name, request);
    const id = this.#nextFreeStreamId();
    const { writer } = this;
    writer.header(frameKinds.open, 0, id, 4 + 1 + name.length + request.length);
    writer.u32(timeoutMs);
    writer.name(name);
    writer.bytes(request);
    this.scheduleFlush();
    return id;
  }

  /** Stream IDs wrap around after about two billion, so this skips IDs that are still in use. */
  #nextFreeStreamId(): number {
    do {
      this.#nextStream += 2;
      if (this.#nextStream > 0xffffffff) this.#nextStream = this.isDialer ? 1 : 2;
    } while (this.#handlers.has(this.#nextStream));
    return this.#nextStream;
  }

  #read(chunk: Buffer): void {
    if (this.isClosed) return;
    this.#silentTicks = 0;
    try {
      this.#reader.push(chunk);
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      // Ignore any bytes that follow the close.
      if (this.isClosed) return;
      this.#options.host.onRejected(this, undefined, error);
      this.close(error);
    }
  }

  #handleFrame(kind: number, flags: number, stream: number, body: Buffer): void {
    if (this.isClosed) return;
    if (this.#hello === undefined) this.#handleHello(kind, body);
    else if (kind === frameKinds.data) this.#handleData(flags, stream, body);
    else if (kind === frameKinds.open) this.#handleOpen(stream, body);
    else if (kind === frameKinds.credit) this.#handleCredit(stream, body);
    else if (kind === frameKinds.reset) this.#handleReset(stream, body);
    else if (kind === frameKinds.ping) this.#handlePing(flags);
    else if (kind === frameKinds.dial) this.#options.host.onDialRequested(this);
    else if (kind === frameKinds.bye) this.destroy(decodeError(body));
    else throw protocolError(`unknown frame kind ${kind}`);
  }

  #handleHello(kind: number, body: Buffer): void {
    if (kind !== frameKinds.hello) throw protocolError('invalid hello frame');
    const hello = decodeHello(body);
    const { host } = this.#options;
    this.#hello = hello;
    this.#reader.limitBytes = MAX_BODY_BYTES;
    if (!this.isDialer) {
      this.#sendQueue = this.#createSendQueue(hello.channel);
      this.#sendHello(hello.channel);
    }
    const conflict = versionConflict(this.#options.hello(), hello);
    if (conflict === undefined) {
      host.onHello(this);
      return;
    }
    host.onRejected(this, undefined, conflict);
    this.close(conflict);
  }

  #handleData(flags: number, stream: number, body: Buffer): void {
    if ((flags & FLOW_CONTROLLED) !== 0) this.#acknowledge(body.length + CHUNK_OVERHEAD_BYTES);
    // Data may still arrive for a stream that this side has reset.
    this.#handlers.get(stream)?.handleData(flags, body);
  }

  /** Acknowledges data for the connection window, whether or not the streams are being read. */
  #acknowledge(bytes: number): void {
    this.#unacknowledgedBytes += bytes;
    if (this.#unacknowledgedBytes < CONNECTION_WINDOW_BYTES[this.channel] / 4) return;
    this.writer.header(frameKinds.credit, 0, 0, 4);
    this.writer.u32(this.#unacknowledgedBytes);
    this.#unacknowledgedBytes = 0;
    this.scheduleFlush();
  }

  #handleOpen(stream: number, body: Buffer): void {
    const nameEnd = 5 + (body[4] ?? 0);
    if (body.length < nameEnd || nameEnd === 5) throw protocolError('a request has no method name');
    if (stream === 0 || stream % 2 === this.#nextStream % 2 || this.#handlers.has(stream))
      throw protocolError('the stream ID is invalid or already in use');
    const { host, limits } = this.#options;
    if (++this.#requestsThisTick > limits.maxRequestsPerSecond)
      throw protocolError(`more than ${limits.maxRequestsPerSecond} requests per second`);
    const name = body.toString('latin1', 5, nameEnd);
    try {
      const { service, from } = host.admit(name, this);
      this.#wasUsed = true;
      this.#server.serve(service, from, { stream, request: body.subarray(nameEnd), timeoutMs: body.readUInt32BE(0) });
    } catch (error) {
      this.#writeReset(stream, error);
      if (!(error instanceof RucheError)) throw error;
      host.onRejected(this, name, error);
    }
  }

  #handleCredit(stream: number, body: Buffer): void {
    if (body.length !== 4) throw protocolError('malformed credit frame');
    const bytes = body.readUInt32BE(0);
    if (stream === 0) this.#sendQueue.acknowledge(bytes);
    else this.#handlers.get(stream)?.grant?.(bytes);
  }

  #handleReset(stream: number, body: Buffer): void {
    const handler = this.#handlers.get(stream);
    if (handler === undefined) return;
    this.#handlers.delete(stream);
    handler.fail(decodeError(body));
  }

  #handlePing(flags: number): void {
    if (flags !== 0) return;
    this.writer.header(frameKinds.ping, 1, 0, 0);
    this.scheduleFlush();
  }

  #writeReset(stream: number, cause: unknown): void {
    if (this.isClosed) return;
    this.#writeError(frameKinds.reset, stream, cause);
    this.scheduleFlush();
  }

  #writeError(kind: number, stream: number, cause: unknown): void {
    const bytes = encodeError(cause);
    this.writer.header(kind, 0, stream, bytes.length);
    this.writer.bytes(bytes);
  }

  #markClosed(cause: RucheError): void {
    if (this.isClosed) return;
    this.#closeReason = cause;
    this.#deadlines.stop();
    this.#sendQueue.finish();
    const handlers = [...this.#handlers.values()];
    this.#handlers.clear();
    const lost = rpcError('connection-lost', { reason: cause.message, cause });
    for (const handler of handlers) handler.fail(cause.code === 'connection-lost' ? cause : lost);
    this.#options.host.onClosed(this, cause);
  }
}

/** The resources that a peer may use. Unauthenticated peers get far less than nodes. */
export interface SessionLimits {
  /** The maximum number of incoming calls and streams that are handled concurrently. */
  readonly maxConcurrent: number;
  /** The connection is closed above this rate of calls and streams, including rejected ones. */
  readonly maxRequestsPerSecond: number;
  /** The connection is closed when more than this many bytes are waiting for the peer to read them. */
  readonly maxUnsentBytes: number;
  /** A budget for incomplete incoming messages that is shared with other connections. */
  readonly reassemblyBudget?: ByteBudget;
}

/** The owner of a session, which authorizes the peer's calls and receives the session's events. */
export interface SessionHost {
  /** Returns the handler for a call, or throws if the peer may not make it. */
  admit(name: string, session: Session): { readonly service: Service; readonly from: CallerInfo };
  /** Called when both sides have exchanged hellos and their versions are compatible. */
  onHello(session: Session): void;
  /** Called when a request or frame from the peer is rejected. */
  onRejected(session: Session, method: string | undefined, cause: RucheError): void;
  /** Called when a handler throws an unexpected error, which indicates a bug. */
  onFailed(method: string, error: unknown): void;
  /** Called when the peer needs a bulk connection and cannot open one itself. */
  onDialRequested(session: Session): void;
  onClosed(session: Session, cause: RucheError): void;
}
