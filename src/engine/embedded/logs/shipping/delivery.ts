import { setImmediate } from 'node:timers/promises';
import { type Cancel, type Clock, type Semaphore, sleep, withTimeout } from '../../../../base/index.ts';
import { parseLogFlag } from '../../../../model/index.ts';
import { embeddedError } from '../../errors.ts';
import { type CloseKind, type Connection, connect } from './connection.ts';
import type { DatagramSockets } from './datagram-sockets.ts';
import { createEncoder, type Encoder } from './formats.ts';
import type { LogMessage } from './messages.ts';
import type { ShippingTarget } from './target.ts';

/** A delivery is confirmed after this time. It bounds the output that is sent twice after a failure. */
const DELIVERY_MS = 5_000;
const CONNECT_TIMEOUT_MS = 10_000;
/** A collector that accepts no data for this long may have moved to another machine, so the delivery starts again. */
const STALL_TIMEOUT_MS = 90_000;
/** Each repeat waits this many times longer, so that the few repeats outlast a collector that is blocked for hours. */
const STALL_GROWTH_FACTOR = 4;
/** A collector that reacts later than this to a write or a connection has not rejected it. This exceeds a usual round trip. */
const REJECTION_MS = 400;
/** Other work of the daemon can run between two batches. */
const BATCH_MESSAGES = 256;

export interface DeliveryContext {
  readonly clock: Clock;
  readonly datagrams: DatagramSockets;
  /** All deliveries take turns to encode, so that many backlogs together cannot stall the event loop. */
  readonly turns: Semaphore;
}

/** The messages that share one connection. Without acknowledgments, they are confirmed together or all sent again. */
export class Delivery {
  /** The number of messages that have been sent. */
  count = 0;
  /** Whether the collector may have received anything over a stream without acknowledgments. */
  isInDoubt = false;
  /** Whether `send` returns only after the collector has acknowledged the messages. */
  readonly hasAcknowledgments: boolean;
  readonly #stallTimeoutMs: number;
  readonly #target: ShippingTarget;
  readonly #context: DeliveryContext;
  readonly #encode: Encoder;
  readonly #due = new AbortController();
  readonly #closed = new AbortController();
  #connection: Connection | undefined;
  #cancelTimer: Cancel | undefined;
  /** The time at which the last write ended. It is infinite before and during a write. */
  #lastWriteMs = Number.POSITIVE_INFINITY;
  #wasClosedWhileIdle = false;

  /** @param earlierCopies How often the collector may already have received the first message. */
  constructor(target: ShippingTarget, context: DeliveryContext, earlierCopies: number) {
    this.hasAcknowledgments = parseLogFlag(target.options['fluentd-request-ack'] ?? '') === true;
    this.#stallTimeoutMs = STALL_TIMEOUT_MS * STALL_GROWTH_FACTOR ** earlierCopies;
    this.#target = target;
    this.#context = context;
    this.#encode = createEncoder(target);
  }

  /** Aborts when it is time to call `confirm`. */
  get due(): AbortSignal {
    return this.#due.signal;
  }

  markDue(): void {
    this.#due.abort();
  }

  /** Connects at the first message. Waits while the collector is not reading. */
  async send(messages: readonly LogMessage[]): Promise<void> {
    if (messages.length === 0) return;
    const { clock, turns } = this.#context;
    this.#connection ??= await this.#open();
    const connection = this.#connection;
    for (let start = 0; start < messages.length; start += BATCH_MESSAGES) {
      const batch = await turns.run(async () => {
        await setImmediate();
        return this.#encode(messages.slice(start, start + BATCH_MESSAGES));
      });
      this.#wasClosedWhileIdle = false;
      this.#lastWriteMs = Number.POSITIVE_INFINITY;
      await this.#limit(this.#stallTimeoutMs, () => connection.send(batch));
      this.#lastWriteMs = clock.now();
    }
    this.count += messages.length;
  }

  /**
   * Ends the connection. Rejects if the messages must be sent again.
   *
   * A write only fills a buffer of the kernel, which resets the connection if the collector exits with unread data. An
   * orderly close therefore confirms the data. But Fluentd resets every connection, and a collector need not close at all.
   * Such an ending counts as a failure only if the collector ends an empty connection differently.
   *
   * @returns `unconfirmed` if the collector closes no connection, which is also how a frozen one behaves.
   */
  async confirm(): Promise<'confirmed' | 'unconfirmed'> {
    if (this.#connection === undefined || this.hasAcknowledgments || this.#wasClosedWhileIdle) return 'confirmed';
    const ending = await this.#end(this.#connection, this.#stallTimeoutMs);
    if (ending === 'orderly') return 'confirmed';
    if (ending === (await this.probe())) return ending === 'reset' ? 'confirmed' : 'unconfirmed';
    const reason = ending === 'reset' ? 'the connection was reset' : 'it has stopped reading';
    throw embeddedError('log-shipping-failed', { reason });
  }

  /** Returns how the collector ends an empty connection. Rejects if it is down, or if a proxy closes the connection immediately. */
  async probe(): Promise<CloseKind | 'timeout'> {
    const connection = await this.#connect();
    await sleep(this.#context.clock, REJECTION_MS, this.#closed.signal);
    return this.#end(connection, CONNECT_TIMEOUT_MS);
  }

  /** Releases the connection, and rejects a call that is in progress. */
  close(): void {
    this.#cancelTimer?.();
    this.markDue();
    this.#closed.abort();
  }

  async #open(): Promise<Connection> {
    const { clock } = this.#context;
    const connection = await this.#connect();
    this.isInDoubt = connection.onEarlyClose !== undefined && !this.hasAcknowledgments;
    this.#cancelTimer = clock.after(DELIVERY_MS, () => this.markDue());
    connection.onEarlyClose?.(() => {
      this.#wasClosedWhileIdle = clock.now() - this.#lastWriteMs >= REJECTION_MS;
      this.markDue();
    });
    return connection;
  }

  #connect(): Promise<Connection> {
    return this.#limit(CONNECT_TIMEOUT_MS, () => connect(this.#target, this.#context.datagrams, this.#closed.signal));
  }

  async #end(connection: Connection, timeoutMs: number): Promise<CloseKind | 'timeout'> {
    const { signal } = this.#closed;
    const timeout = sleep(this.#context.clock, timeoutMs, signal).then(() => 'timeout' as const);
    const ending = await Promise.race([connection.end(), timeout]);
    signal.throwIfAborted();
    return ending;
  }

  #limit<T>(timeoutMs: number, work: () => Promise<T>): Promise<T> {
    const what = 'waiting for the log collector';
    return withTimeout(this.#context.clock, { timeoutMs, what, signal: this.#closed.signal }, work);
  }
}
