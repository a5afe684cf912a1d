import { baseError, type Clock, RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { From, Method } from '../../protocol/method.ts';
import type { Pool } from './byte-budget.ts';
import { type CallContext, ServedCall } from './calls.ts';
import { MessageStream, type Stream } from './message-stream.ts';
import type { Carrier, Party } from './stream-handler.ts';

/** A method and what answers it here. */
export interface Service {
  readonly method: Method;
  /** Gives an answer, or takes a stream. */
  handle(request: unknown, context: CallContext, stream?: Stream<unknown, unknown>): unknown;
}

/** What the other side asks for with one frame. */
export interface Asked {
  readonly stream: number;
  readonly request: Buffer;
  /** 0: none. */
  readonly timeoutMs: number;
}

export interface ServingOptions {
  readonly carrier: Carrier;
  readonly clock: Clock;
  /** Calls and streams of the other side that are worked on at once. */
  readonly most: number;
  readonly unfinished?: Pool | undefined;
  readonly begin: (stream: number, party: Party) => void;
  /** A handler failed, which is a bug here. */
  readonly failed: (method: string, error: unknown) => void;
}

/** What the other side of a connection has under way here. It counts until its handler is through, also when it was given up. */
export class Serving {
  readonly #options: ServingOptions;
  readonly #open = new Map<Method, number>();
  #count = 0;

  constructor(options: ServingOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#count;
  }

  /** Throws what is wrong with the request, or that there are too many. */
  serve(service: Service, from: From, { stream, request, timeoutMs }: Asked): void {
    const { method } = service;
    const { carrier, clock, begin, unfinished } = this.#options;
    this.#check(method);
    const decoded = method.request.decode(request);
    const deadline = timeoutMs === 0 ? Number.POSITIVE_INFINITY : clock.now() + timeoutMs;
    const call = new ServedCall({ id: stream, carrier, from, deadline, timeoutMs });
    this.#add(method, 1);
    if (method.kind === 'call') {
      begin(stream, call);
      call.run(method, service, decoded, (error) => this.#finish(method, error));
      return;
    }
    const { name, limits, up, down } = method;
    const opened = new MessageStream({ id: stream, name, carrier, sends: down, receives: up, limits, unfinished });
    begin(stream, opened);
    opened.closed.then((why) => call.fail(why ?? rpcError('stream-ended', { name })));
    const handled = this.#hand(service, decoded, { call, opened });
    Promise.all([handled, opened.closed]).then(() => this.#finish(method));
  }

  /** A handler that throws gives the stream up. */
  async #hand(
    service: Service,
    request: unknown,
    { call, opened }: { call: ServedCall; opened: Stream<unknown, unknown> },
  ): Promise<void> {
    try {
      await service.handle(request, call, opened);
    } catch (error) {
      if (!(error instanceof RucheError)) this.#options.failed(service.method.name, error);
      opened.reset(error instanceof RucheError ? error : rpcError('call-failed'));
    }
  }

  #check(method: Method): void {
    const { most } = this.#options;
    if (this.#count >= most) throw baseError('queue-full', { what: 'this connection', limit: most });
    if ((this.#open.get(method) ?? 0) >= method.mostOpen)
      throw baseError('queue-full', { what: method.name, limit: method.mostOpen });
  }

  #add(method: Method, by: number): void {
    this.#open.set(method, (this.#open.get(method) ?? 0) + by);
    this.#count += by;
  }

  #finish(method: Method, error?: unknown): void {
    this.#add(method, -1);
    if (error !== undefined && !(error instanceof RucheError)) this.#options.failed(method.name, error);
  }
}
