import { baseError, type Cancel, type Clock, type Instant, messageOf, type RucheError } from '../../../base/index.ts';
import { rpcError } from '../../errors.ts';
import type { CallMethod, From } from '../../protocol/method.ts';
import { frameKinds, LAST, MAX_BODY_BYTES, WHOLE } from '../framing/frames.ts';
import type { Carrier, Party } from './stream-handler.ts';

/** What a handler is told of a call besides its request. */
export interface CallContext {
  readonly from: From;
  /** Aborted when the caller gave up, its deadline has passed, or the connection is lost. */
  readonly signal: AbortSignal;
}

export interface CallOptions {
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal | undefined;
}

/** A call of this side that waits for its answer. */
export class PendingCall<Answer> implements Party {
  readonly deadline: Instant;
  readonly answer: Promise<Answer>;
  readonly #id: number;
  readonly #carrier: Carrier;
  readonly #method: Pick<CallMethod<unknown, Answer>, 'name' | 'answer'>;
  readonly #timeoutMs: number;
  readonly #signal: AbortSignal | undefined;
  #resolve!: (answer: Answer) => void;
  #reject!: (why: unknown) => void;

  constructor(
    id: number,
    carrier: Carrier,
    method: Pick<CallMethod<unknown, Answer>, 'name' | 'answer'>,
    { deadline, timeoutMs, signal }: Until,
  ) {
    this.#id = id;
    this.#carrier = carrier;
    this.#method = method;
    this.#timeoutMs = timeoutMs;
    this.deadline = deadline;
    this.#signal = signal;
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    signal?.addEventListener('abort', this.#onAbort, { once: true });
  }

  readonly #onAbort = (): void => {
    const cause = this.#signal?.reason;
    this.#giveUp(rpcError('call-cancelled', { method: this.#method.name, reason: messageOf(cause), cause }));
  };

  take(flags: number, body: Buffer): void {
    if (flags !== (WHOLE | LAST)) throw rpcError('frame-refused', { problem: 'an answer in pieces' });
    this.#carrier.release(this.#id);
    this.#signal?.removeEventListener('abort', this.#onAbort);
    try {
      this.#resolve(this.#method.answer.decode(body));
    } catch (error) {
      this.#reject(error);
    }
  }

  fail(why: RucheError): void {
    this.#signal?.removeEventListener('abort', this.#onAbort);
    this.#reject(why);
  }

  expire(): void {
    this.#giveUp(baseError('deadline-passed', { what: this.#method.name, timeoutMs: this.#timeoutMs }));
  }

  #giveUp(why: RucheError): void {
    this.#carrier.reset(this.#id, why);
    this.fail(why);
  }
}

export interface Until {
  readonly deadline: Instant;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
}

export interface ServedCallOptions {
  readonly id: number;
  readonly carrier: Carrier;
  readonly from: From;
  readonly deadline: Instant;
  readonly timeoutMs: number;
}

/** A call of the other side that is worked on here. */
export class ServedCall implements Party, CallContext {
  readonly from: From;
  readonly deadline: Instant;
  readonly #options: ServedCallOptions;
  /** Made when somebody asks: it costs as much as the rest of a call. */
  #controller: AbortController | undefined;
  #why: RucheError | undefined;

  constructor(options: ServedCallOptions) {
    this.#options = options;
    this.from = options.from;
    this.deadline = options.deadline;
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#why !== undefined) this.#controller.abort(this.#why);
    }
    return this.#controller.signal;
  }

  /** `finished` is called when the handler is through, also when nobody waits for its answer any more. */
  run(
    method: CallMethod<unknown, unknown>,
    service: { handle(request: unknown, context: CallContext): unknown },
    request: unknown,
    finished: (error?: unknown) => void,
  ): void {
    const settle = (answer: unknown): void => {
      this.#answer(method, answer);
      finished();
    };
    const fail = (error: unknown): void => {
      if (this.#why === undefined) this.#options.carrier.reset(this.#options.id, error);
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

  #answer(method: CallMethod<unknown, unknown>, answer: unknown): void {
    if (this.#why !== undefined) return;
    const bytes = method.answer.encode(answer);
    checkSize(method.name, bytes);
    const { carrier, id } = this.#options;
    carrier.writer.head(frameKinds.data, WHOLE | LAST, id, bytes.length);
    carrier.writer.bytes(bytes);
    carrier.release(id);
    carrier.wake();
  }

  take(): void {
    throw rpcError('frame-refused', { problem: 'more than one request in a call' });
  }

  fail(why: RucheError): void {
    this.#why = why;
    this.#controller?.abort(why);
  }

  /** The caller knows by its own clock. */
  expire(): void {
    const { carrier, id, timeoutMs } = this.#options;
    carrier.release(id);
    this.fail(baseError('deadline-passed', { what: 'the call', timeoutMs }));
  }
}

/** A call's bytes go in one frame. */
export function checkSize(kind: string, bytes: Uint8Array): void {
  const limitBytes = MAX_BODY_BYTES - 128;
  if (bytes.length > limitBytes) throw rpcError('message-too-large', { kind, sizeBytes: bytes.length, limitBytes });
}

/** One alarm for all calls of a connection: most are answered long before theirs, and an alarm each would cost them a third more. */
export class Deadlines {
  readonly #clock: Clock;
  readonly #parties: ReadonlyMap<number, Party>;
  #alarmAt = Number.POSITIVE_INFINITY;
  #cancel: Cancel = () => undefined;

  constructor(clock: Clock, parties: ReadonlyMap<number, Party>) {
    this.#clock = clock;
    this.#parties = parties;
  }

  /** The party that has this deadline expires at it, if it is still there. */
  watch(deadline: Instant): void {
    if (deadline >= this.#alarmAt) return;
    this.#cancel();
    this.#alarmAt = deadline;
    this.#cancel = this.#clock.after(Math.max(0, deadline - this.#clock.now()), () => this.#expire());
  }

  stop(): void {
    this.#cancel();
  }

  #expire(): void {
    const now = this.#clock.now();
    this.#alarmAt = Number.POSITIVE_INFINITY;
    let next = Number.POSITIVE_INFINITY;
    for (const party of [...this.#parties.values()]) {
      if (party.deadline <= now) party.expire?.();
      else next = Math.min(next, party.deadline);
    }
    if (next !== Number.POSITIVE_INFINITY) this.watch(next);
  }
}
