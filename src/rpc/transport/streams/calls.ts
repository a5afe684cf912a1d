import { baseError, type Cancel, type Clock, type Instant, messageOf, type RucheError } from '../../../base/index.ts';
import { protocolError, rpcError } from '../../errors.ts';
import type { CallerInfo } from '../../protocol/caller.ts';
import type { CallMethod } from '../../protocol/method.ts';
import { END_MESSAGE, END_STREAM, frameKinds, MAX_BODY_BYTES } from '../framing/frames.ts';
import type { Multiplexer, StreamHandler } from './stream-handler.ts';

/** The context that a handler receives with its request. */
export interface CallContext {
  readonly from: CallerInfo;
  /** Aborted when the caller cancels, the deadline passes or the connection is lost. */
  readonly signal: AbortSignal;
}

export interface CallOptions {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
}

/** An outgoing call that is waiting for its response. */
export class PendingCall<Response> implements StreamHandler {
  readonly deadline: Instant;
  readonly response: Promise<Response>;
  readonly #id: number;
  readonly #mux: Multiplexer;
  readonly #method: Pick<CallMethod<unknown, Response>, 'name' | 'response'>;
  readonly #timeoutMs: number;
  readonly #signal: AbortSignal | undefined;
  #resolve!: (response: Response) => void;
  #reject!: (reason: unknown) => void;

  constructor(
    id: number,
    mux: Multiplexer,
    method: Pick<CallMethod<unknown, Response>, 'name' | 'response'>,
    { deadline, timeoutMs, signal }: CallDeadline,
  ) {
    this.#id = id;
    this.#mux = mux;
    this.#method = method;
    this.#timeoutMs = timeoutMs;
    this.deadline = deadline;
    this.#signal = signal;
    this.response = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    signal?.addEventListener('abort', this.#onAbort, { once: true });
  }

  readonly #onAbort = (): void => {
    const cause = this.#signal?.reason;
    this.#cancel(rpcError('call-canceled', { method: this.#method.name, reason: messageOf(cause), cause }));
  };

  handleData(flags: number, body: Buffer): void {
    if (flags !== (END_MESSAGE | END_STREAM)) throw protocolError('a response spans several frames');
    this.#mux.release(this.#id);
    this.#signal?.removeEventListener('abort', this.#onAbort);
    try {
      this.#resolve(this.#method.response.decode(body));
    } catch (error) {
      this.#reject(error);
    }
  }

  fail(reason: RucheError): void {
    this.#signal?.removeEventListener('abort', this.#onAbort);
    this.#reject(reason);
  }

  expire(): void {
    this.#cancel(baseError('deadline-exceeded', { what: this.#method.name, timeoutMs: this.#timeoutMs }));
  }

  #cancel(reason: RucheError): void {
    this.#mux.reset(this.#id, reason);
    this.fail(reason);
  }
}

export interface CallDeadline {
  readonly deadline: Instant;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

export interface IncomingCallOptions {
  readonly id: number;
  readonly mux: Multiplexer;
  readonly from: CallerInfo;
  readonly deadline: Instant;
  readonly timeoutMs: number;
}

/** An incoming call that is being handled. */
export class IncomingCall implements StreamHandler, CallContext {
  readonly from: CallerInfo;
  readonly deadline: Instant;
  readonly #options: IncomingCallOptions;
  /** Created lazily, because it costs as much as the rest of a call. */
  #controller: AbortController | undefined;
  #reason: RucheError | undefined;

  constructor(options: IncomingCallOptions) {
    this.#options = options;
    this.from = options.from;
    this.deadline = options.deadline;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#reason !== undefined) this.#controller.abort(this.#reason);
    }
    return this.#controller.signal;
  }

  /** Runs the handler and calls `finished` when it completes, even if the caller has stopped waiting. */
  run(
    method: CallMethod<unknown, unknown>,
    service: { handle(request: unknown, context: CallContext): unknown },
    request: unknown,
    finished: (error?: unknown) => void,
  ): void {
    const settle = (response: unknown): void => {
      this.#sendResponse(method, response);
      finished();
    };
    const fail = (error: unknown): void => {
      if (this.#reason === undefined) this.#options.mux.reset(this.#options.id, error);
      finished(error);
    };
    try {
      const result = service.handle(request, this);
      if (result instanceof Promise) result.then(settle).catch(fail);
      else settle(result);
    } catch (error) {
      fail(error);
    }
  }

  #sendResponse(method: CallMethod<unknown, unknown>, response: unknown): void {
    if (this.#reason !== undefined) return;
    const bytes = method.response.encode(response);
    checkSize(method.name, bytes);
    const { mux, id } = this.#options;
    mux.writer.header(frameKinds.data, END_MESSAGE | END_STREAM, id, bytes.length);
    mux.writer.bytes(bytes);
    mux.release(id);
    mux.scheduleFlush();
  }

  handleData(): void {
    throw protocolError('more than one request in a call');
  }

  fail(reason: RucheError): void {
    this.#reason = reason;
    this.#controller?.abort(reason);
  }

  /** Sends no reset, because the caller enforces the same deadline itself. */
  expire(): void {
    const { mux, id, timeoutMs } = this.#options;
    mux.release(id);
    this.fail(baseError('deadline-exceeded', { what: 'the call', timeoutMs }));
  }
}

/** Throws `message-too-large` unless the payload of a call fits in one frame. */
export function checkSize(kind: string, bytes: Uint8Array): void {
  const limitBytes = MAX_BODY_BYTES - 128;
  if (bytes.length > limitBytes) throw rpcError('message-too-large', { kind, sizeBytes: bytes.length, limitBytes });
}

/** Uses one timer for all calls on a connection. Few calls expire, and a timer each would add a third to their cost. */
export class Deadlines {
  readonly #clock: Clock;
  readonly #handlers: ReadonlyMap<number, StreamHandler>;
  #timerAt = Number.POSITIVE_INFINITY;
  #cancel: Cancel = () => undefined;

  constructor(clock: Clock, handlers: ReadonlyMap<number, StreamHandler>) {
    this.#clock = clock;
    this.#handlers = handlers;
  }

  /** Ensures that the timer fires by this deadline. */
  watch(deadline: Instant): void {
    if (deadline >= this.#timerAt) return;
    this.#cancel();
    this.#timerAt = deadline;
    this.#cancel = this.#clock.after(Math.max(0, deadline - this.#clock.now()), () => this.#expire());
  }

  stop(): void {
    this.#cancel();
  }

  #expire(): void {
    const now = this.#clock.now();
    this.#timerAt = Number.POSITIVE_INFINITY;
    let next = Number.POSITIVE_INFINITY;
    for (const handler of [...this.#handlers.values()]) {
      if (handler.deadline <= now) handler.expire?.();
      else next = Math.min(next, handler.deadline);
    }
    if (next !== Number.POSITIVE_INFINITY) this.watch(next);
  }
}
