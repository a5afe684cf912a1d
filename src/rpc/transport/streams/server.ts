import { baseError, type Clock, RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { CallerInfo } from '../../protocol/caller.ts';
import type { Method } from '../../protocol/method.ts';
import type { ByteBudget } from './byte-budget.ts';
import { type CallContext, IncomingCall } from './calls.ts';
import { MessageStream, type Stream } from './message-stream.ts';
import type { Multiplexer, StreamHandler } from './stream-handler.ts';

/** A method and its handler. */
export interface Service {
  readonly method: Method;
  /** Returns the response to a call, or serves a stream. */
  handle(request: unknown, context: CallContext, stream?: Stream<unknown, unknown>): unknown;
}

/** The contents of an `open` frame. */
export interface IncomingRequest {
  readonly stream: number;
  readonly request: Buffer;
  /** Zero means no timeout. */
  readonly timeoutMs: number;
}

export interface SessionServerOptions {
  readonly mux: Multiplexer;
  readonly clock: Clock;
  /** The maximum number of incoming calls and streams that are handled concurrently. */
  readonly maxConcurrent: number;
  readonly reassemblyBudget?: ByteBudget | undefined;
  readonly register: (stream: number, handler: StreamHandler) => void;
  /** Called when a handler throws an unexpected error, which indicates a bug. */
  readonly onFailed: (method: string, error: unknown) => void;
}

/** Runs a connection's incoming calls and streams. Even a canceled one counts toward the limits until it finishes. */
export class SessionServer {
  readonly #options: SessionServerOptions;
  readonly #open = new Map<Method, number>();
  #count = 0;

  constructor(options: SessionServerOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#count;
  }

  /** Starts the handler. Throws if the request is invalid or a concurrency limit is reached. */
  serve(service: Service, from: CallerInfo, { stream, request, timeoutMs }: IncomingRequest): void {
    const { method } = service;
    const { mux, clock, register, reassemblyBudget } = this.#options;
    this.#checkLimits(method);
    const decoded = method.request.decode(request);
    const deadline = timeoutMs === 0 ? Number.POSITIVE_INFINITY : clock.now() + timeoutMs;
    const call = new IncomingCall({ id: stream, mux, from, deadline, timeoutMs });
    this.#add(method, 1);
    if (method.kind === 'call') {
      register(stream, call);
      call.run(method, service, decoded, (error) => this.#finish(method, error));
      return;
    }
    const { name, limits, up, down } = from.caller === 'removed' ? { ...method, ...method.forRemoved } : method;
    const opened = new MessageStream({
      id: stream,
      name,
      mux,
      sendCodec: down,
      receiveCodec: up,
      limits,
      reassemblyBudget,
    });
    register(stream, opened);
    void opened.closed.then((reason) => call.fail(reason ?? rpcError('stream-ended', { name })));
    const handled = this.#runStreamHandler(service, decoded, { call, opened });
    void Promise.all([handled, opened.closed]).then(() => this.#finish(method));
  }

  /** Resets the stream if the handler throws. */
  async #runStreamHandler(
    service: Service,
    request: unknown,
    { call, opened }: { call: IncomingCall; opened: Stream<unknown, unknown> },
  ): Promise<void> {
    try {
      await service.handle(request, call, opened);
    } catch (error) {
      if (!(error instanceof RucheError)) this.#options.onFailed(service.method.name, error);
      opened.reset(error instanceof RucheError ? error : rpcError('call-failed'));
    }
  }

  #checkLimits(method: Method): void {
    const { maxConcurrent } = this.#options;
    if (this.#count >= maxConcurrent) throw baseError('queue-full', { what: 'this connection', limit: maxConcurrent });
    if ((this.#open.get(method) ?? 0) >= method.maxConcurrent)
      throw baseError('queue-full', { what: method.name, limit: method.maxConcurrent });
  }

  #add(method: Method, delta: number): void {
    this.#open.set(method, (this.#open.get(method) ?? 0) + delta);
    this.#count += delta;
  }

  #finish(method: Method, error?: unknown): void {
    this.#add(method, -1);
    if (error !== undefined && !(error instanceof RucheError)) this.#options.onFailed(method.name, error);
  }
}
