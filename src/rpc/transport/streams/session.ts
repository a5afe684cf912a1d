import { assert, baseError, type Cancel, type Clock, RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import { decodeRefusal, encodeRefusal } from '../../protocol/error-codec.ts';
import type { CallMethod, From, Method, StreamMethod } from '../../protocol/method.ts';
import type { Schedule } from '../agent/memory-transport.ts';
import { FrameReader, frameKinds, MAX_BODY_BYTES } from '../framing/frames.ts';
import { decodeHello, encodeHello, type Hello, type Lane, MAX_HELLO_BYTES, versionConflict } from '../framing/hello.ts';
import type { Link } from '../link.ts';
import type { Pool } from './byte-budget.ts';
import { type CallOptions, checkSize, Deadlines, PendingCall } from './calls.ts';
import { FLOW, MessageStream, PIECE_COST_BYTES, type Stream } from './message-stream.ts';
import { Outbox } from './send-queue.ts';
import { type Service, Serving } from './server.ts';
import type { Carrier, Party, Source } from './stream-handler.ts';

/** Bytes of streams that may be under way: what a call waits for at most. 10 ms on a 100 Mbit link; bulk has nobody to hold up. */
const UNDER_WAY_BYTES: Readonly<Record<Lane, number>> = { control: 128 * 1024, bulk: 4 * 1024 * 1024 };

/** Calls and streams that this side may have open. */
export const MAX_OPEN = 8192;

/** What a frame carries: 49 days. */
const MAX_TIMEOUT_MS = 2 ** 32 - 1;

/** How long the last words may take to go out, ms: what is cut is to be gone within a second. */
const LINGER_MS = 500;

/** Ticks without a byte from the other side until it is asked for one, and until it is given up. */
const ASK_AFTER_TICKS = 2;
const GIVE_UP_AFTER_TICKS = 5;
/** For the first one there is more time: thousands of nodes may come at once. */
const GREET_WITHIN_TICKS = 10;

export interface SessionOptions {
  readonly link: Link;
  readonly clock: Clock;
  /** Runs later in the same turn of the event loop. */
  readonly soon: Schedule;
  /** Of the side that dialled; the other side takes that of its first frame. */
  readonly lane?: Lane;
  readonly hello: () => Omit<Hello, 'lane'>;
  readonly host: SessionHost;
  readonly limits: SessionLimits;
}

/** Calls and streams of both sides over one connection. */
export class Session implements Carrier {
  readonly isDialler: boolean;
  readonly #options: SessionOptions;
  readonly #reader: FrameReader;
  readonly #parties = new Map<number, Party>();
  readonly #deadlines: Deadlines;
  readonly #serving: Serving;
  #outbox: Outbox;
  #nextStream: number;
  #carriedBytes = 0;
  #silentTicks = 0;
  /** What the other side has asked for since the last tick. */
  #asked = 0;
  #hello: Hello | undefined;
  #why: RucheError | undefined;
  #cancelLinger: Cancel = () => undefined;

  constructor(options: SessionOptions) {
    const { link, clock, lane, host, limits } = options;
    this.#options = options;
    this.isDialler = lane !== undefined;
    this.#nextStream = this.isDialler ? 1 : 2;
    this.#outbox = this.#outboxFor(lane ?? 'control');
    this.#reader = new FrameReader((...frame) => this.#take(...frame), MAX_HELLO_BYTES);
    this.#deadlines = new Deadlines(clock, this.#parties);
    this.#serving = new Serving({
      carrier: this,
      clock,
      most: limits.served,
      unfinished: limits.unfinished,
      begin: (stream, party) => this.#add(stream, party),
      failed: (method, error) => host.failed(method, error),
    });
    link.listen({
      data: (piece) => this.#read(piece),
      closed: (reason) => {
        this.#cancelLinger();
        this.#lose(rpcError('connection-lost', { reason }));
      },
    });
    if (lane !== undefined) this.#greet(lane);
  }

  /** What the other side said first; nothing before that. */
  get hello(): Hello | undefined {
    return this.#hello;
  }

  get lane(): Lane {
    return this.#options.lane ?? this.#hello?.lane ?? 'control';
  }

  get isClosed(): boolean {
    return this.#why !== undefined;
  }

  /** Why it is closed. */
  get why(): RucheError | undefined {
    return this.#why;
  }

  /** The other side was heard of lately, or has not been asked yet. */
  get isHeard(): boolean {
    return this.#silentTicks <= ASK_AFTER_TICKS;
  }

  /** Nothing is open on it. */
  get isIdle(): boolean {
    return this.#parties.size === 0 && this.#serving.count === 0;
  }

  get writer(): Outbox['writer'] {
    return this.#outbox.writer;
  }

  call<Request, Answer>(
    method: CallMethod<Request, Answer>,
    request: Request,
    { timeoutMs = method.timeoutMs, signal }: CallOptions = {},
  ): Promise<Answer> {
    try {
      signal?.throwIfAborted();
      const id = this.#begin(method, method.request.encode(request), Math.min(Math.ceil(timeoutMs), MAX_TIMEOUT_MS));
      const deadline = this.#options.clock.now() + timeoutMs;
      const call = new PendingCall<Answer>(id, this, method, { deadline, timeoutMs, signal });
      this.#add(id, call);
      return call.answer;
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Throws where `call` rejects. What the other side refuses is found by who uses the stream. */
  open<Request, Up, Down>(method: StreamMethod<Request, Up, Down>, request: Request): Stream<Up, Down> {
    const id = this.#begin(method, method.request.encode(request), 0);
    const { name, limits, up, down } = method;
    const stream = new MessageStream({ id, name, carrier: this, sends: up, receives: down, limits });
    this.#add(id, stream);
    return stream;
  }

  /** Asks the other side for a bulk connection, because it can reach this one and not the other way round. */
  askForBulk(): void {
    this.writer.head(frameKinds.dial, 0, 0, 0);
    this.wake();
  }

  /**
   * To be called each second: notices that the other side is gone without a word. Counts ticks, not time: a process that stood still
   * itself has not waited for anybody.
   */
  tick(): void {
    this.#asked = 0;
    this.#silentTicks++;
    if (this.#silentTicks >= (this.#hello === undefined ? GREET_WITHIN_TICKS : GIVE_UP_AFTER_TICKS))
      this.cut(rpcError('connection-lost', { reason: `nothing was heard for ${this.#silentTicks} s` }));
    else if (this.#silentTicks >= ASK_AFTER_TICKS && this.#hello !== undefined) {
      this.writer.head(frameKinds.ping, 0, 0, 0);
      this.wake();
    }
  }

  /** Ends the connection and all that is open on it; the other side is told why, if it listens. */
  close(why: RucheError): void {
    if (this.isClosed) return;
    const { link, clock } = this.#options;
    const mayTell = this.isDialler || this.#hello !== undefined;
    if (mayTell) this.#writeWhy(frameKinds.bye, 0, why);
    this.#outbox.finish();
    link.end();
    this.#cancelLinger = clock.after(LINGER_MS, () => link.destroy());
    this.#lose(why);
  }

  /** As `close` without last words: for a side that does not listen. */
  cut(why: RucheError): void {
    this.#options.link.destroy();
    this.#lose(why);
  }

  wake(): void {
    this.#outbox.wake();
  }

  enqueue(source: Source): void {
    this.#outbox.enqueue(source);
  }

  reset(stream: number, why: unknown): void {
    if (this.#parties.delete(stream)) this.#writeReset(stream, why);
  }

  refuse(stream: number, method: string, why: RucheError): void {
    this.reset(stream, why);
    this.#options.host.refused(this, method, why);
  }

  release(stream: number): void {
    this.#parties.delete(stream);
  }

  #add(stream: number, party: Party): void {
    this.#parties.set(stream, party);
    this.#deadlines.watch(party.deadline);
  }

  #outboxFor(lane: Lane): Outbox {
    const { link, soon, limits } = this.#options;
    const onWritten = (waitingBytes: number): void => {
      if (waitingBytes <= limits.waitingBytes) return;
      const reason = `${waitingBytes} bytes were waiting: the other side does not keep up`;
      this.cut(rpcError('connection-lost', { reason }));
    };
    return new Outbox({ link, soon, windowBytes: UNDER_WAY_BYTES[lane], onWritten });
  }

  #greet(lane: Lane): void {
    const bytes = encodeHello({ ...this.#options.hello(), lane });
    this.writer.head(frameKinds.hello, 0, 0, bytes.length);
    this.writer.bytes(bytes);
    this.#outbox.flush();
  }

  /** Writes the frame that opens a call or a stream; gives its number. */
  #begin({ name }: Method, request: Uint8Array, timeoutMs: number): number {
    if (this.#why !== undefined) throw rpcError('peer-unreachable', { reason: this.#why.message, cause: this.#why });
    assert(this.#hello !== undefined, 'nothing is called before both sides have greeted');
    if (this.#parties.size >= MAX_OPEN) throw baseError('queue-full', { what: name, limit: MAX_OPEN });
    checkSize(name, request);
    const id = this.#freeNumber();
    const { writer } = this;
    writer.head(frameKinds.open, 0, id, 4 + 1 + name.length + request.length);
    writer.u32(timeoutMs);
    writer.name(name);
    writer.bytes(request);
    this.wake();
    return id;
  }

  /** Numbers come again after two thousand million: those still open are passed over. */
  #freeNumber(): number {
    do {
      this.#nextStream += 2;
      if (this.#nextStream > 0xffffffff) this.#nextStream = this.isDialler ? 1 : 2;
    } while (this.#parties.has(this.#nextStream));
    return this.#nextStream;
  }

  #read(piece: Buffer): void {
    if (this.isClosed) return;
    this.#silentTicks = 0;
    try {
      this.#reader.push(piece);
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      // What stands behind a last word is nobody's.
      if (this.isClosed) return;
      this.#options.host.refused(this, undefined, error);
      this.close(error);
    }
  }

  #take(kind: number, flags: number, stream: number, body: Buffer): void {
    if (this.isClosed) return;
    if (this.#hello === undefined) this.#takeHello(kind, body);
    else if (kind === frameKinds.data) this.#takeData(flags, stream, body);
    else if (kind === frameKinds.open) this.#takeOpen(stream, body);
    else if (kind === frameKinds.credit) this.#takeCredit(stream, body);
    else if (kind === frameKinds.reset) this.#takeReset(stream, body);
    else if (kind === frameKinds.ping) this.#takePing(flags);
    else if (kind === frameKinds.dial) this.#options.host.dial(this);
    else if (kind === frameKinds.bye) this.cut(decodeRefusal(body));
    else throw odd(`a frame of kind ${kind}`);
  }

  #takeHello(kind: number, body: Buffer): void {
    if (kind !== frameKinds.hello) throw odd('wrong first bytes');
    const hello = decodeHello(body);
    const { host } = this.#options;
    this.#hello = hello;
    this.#reader.limitBytes = MAX_BODY_BYTES;
    if (!this.isDialler) {
      this.#outbox = this.#outboxFor(hello.lane);
      this.#greet(hello.lane);
    }
    const conflict = versionConflict(this.#options.hello(), hello);
    if (conflict === undefined) {
      host.greeted(this);
      return;
    }
    host.refused(this, undefined, conflict);
    this.close(conflict);
  }

  #takeData(flags: number, stream: number, body: Buffer): void {
    if ((flags & FLOW) !== 0) this.#noteCarried(body.length + PIECE_COST_BYTES);
    // What was given up here may still have been under way.
    this.#parties.get(stream)?.take(flags, body);
  }

  /** The sender keeps so much under way and no more, whoever reads the streams here. */
  #noteCarried(bytes: number): void {
    this.#carriedBytes += bytes;
    if (this.#carriedBytes < UNDER_WAY_BYTES[this.lane] / 4) return;
    this.writer.head(frameKinds.credit, 0, 0, 4);
    this.writer.u32(this.#carriedBytes);
    this.#carriedBytes = 0;
    this.wake();
  }

  #takeOpen(stream: number, body: Buffer): void {
    const nameEnd = 5 + (body[4] ?? 0);
    if (body.length < nameEnd || nameEnd === 5) throw odd('a call without a name');
    if (stream === 0 || stream % 2 === this.#nextStream % 2 || this.#parties.has(stream)) throw odd('a taken number');
    const { host, limits } = this.#options;
    if (++this.#asked > limits.asked) throw odd(`more than ${limits.asked} calls in a second`);
    const name = body.toString('latin1', 5, nameEnd);
    try {
      const { service, from } = host.admit(name, this);
      this.#serving.serve(service, from, { stream, request: body.subarray(nameEnd), timeoutMs: body.readUInt32BE(0) });
    } catch (error) {
      this.#writeReset(stream, error);
      if (!(error instanceof RucheError)) throw error;
      host.refused(this, name, error);
    }
  }

  #takeCredit(stream: number, body: Buffer): void {
    if (body.length !== 4) throw odd('credit without an amount');
    const bytes = body.readUInt32BE(0);
    if (stream === 0) this.#outbox.noteCarried(bytes);
    else this.#parties.get(stream)?.grant?.(bytes);
  }

  #takeReset(stream: number, body: Buffer): void {
    const party = this.#parties.get(stream);
    if (party === undefined) return;
    this.#parties.delete(stream);
    party.fail(decodeRefusal(body));
  }

  #takePing(flags: number): void {
    if (flags !== 0) return;
    this.writer.head(frameKinds.ping, 1, 0, 0);
    this.wake();
  }

  #writeReset(stream: number, why: unknown): void {
    if (this.isClosed) return;
    this.#writeWhy(frameKinds.reset, stream, why);
    this.wake();
  }

  #writeWhy(kind: number, stream: number, why: unknown): void {
    const bytes = encodeRefusal(why);
    this.writer.head(kind, 0, stream, bytes.length);
    this.writer.bytes(bytes);
  }

  #lose(why: RucheError): void {
    if (this.isClosed) return;
    this.#why = why;
    this.#deadlines.stop();
    this.#outbox.finish();
    const parties = [...this.#parties.values()];
    this.#parties.clear();
    const lost = rpcError('connection-lost', { reason: why.message, cause: why });
    for (const party of parties) party.fail(why.code === 'connection-lost' ? why : lost);
    this.#options.host.closed(this, why);
  }
}

function odd(problem: string): RucheError {
  return rpcError('frame-refused', { problem });
}

/** What the other side may ask for; a stranger much less than a node. */
export interface SessionLimits {
  /** Calls and streams that are worked on at once. */
  readonly served: number;
  /** Calls and streams in a second, refused ones too: then it is cut. */
  readonly asked: number;
  /** Bytes that wait for a side that does not read: then it is cut. */
  readonly waitingBytes: number;
  /** Where its unfinished messages come from a pool that it shares with others. */
  readonly unfinished?: Pool;
}

/** Whose connection it is: knows what the other side may do, and hears what it did. */
export interface SessionHost {
  /** Throws why the other side may not call this. */
  admit(name: string, session: Session): { readonly service: Service; readonly from: From };
  /** Both have said who they are, and understand each other. */
  greeted(session: Session): void;
  /** The other side did what it must not. */
  refused(session: Session, method: string | undefined, why: RucheError): void;
  /** A handler failed, which is a bug here. */
  failed(method: string, error: unknown): void;
  /** The other side needs a bulk connection and can't open one itself. */
  dial(session: Session): void;
  closed(session: Session, why: RucheError): void;
}
