import { setImmediate } from 'node:timers/promises';
import { type Cancel, type Clock, type Semaphore, withTimeout } from '../../../../base/index.ts';
import { type Connection, connect } from './connection.ts';
import type { DatagramRelays } from './datagram-relays.ts';
import { createEncoder, type Encoder } from './formats.ts';
import type { LogMessage } from './messages.ts';
import type { ShippingTarget } from './target.ts';

/** A delivery is confirmed after this time. It bounds the output that is sent twice after a failure. */
const DELIVERY_MS = 5_000;
const CONNECT_TIMEOUT_MS = 10_000;
/** A collector that accepts no data for this long may have moved to another machine, so the delivery starts again. */
const STALL_TIMEOUT_MS = 90_000;
/** Other work of the daemon can run between two batches. */
const BATCH_MESSAGES = 256;

export interface DeliveryContext {
  readonly clock: Clock;
  readonly relays: DatagramRelays;
  /** All deliveries take turns to encode, so that many backlogs together cannot stall the event loop. */
  readonly turns: Semaphore;
}

/** The messages that share one connection. They are confirmed together, or they must all be sent again. */
export class Delivery {
  /** The number of messages that have been sent. */
  count = 0;
  readonly #target: ShippingTarget;
  readonly #context: DeliveryContext;
  readonly #encode: Encoder;
  readonly #due = new AbortController();
  readonly #closed = new AbortController();
  #connection: Connection | undefined;
  #cancelTimer: Cancel | undefined;

  constructor(target: ShippingTarget, context: DeliveryContext) {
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
    const { clock, relays, turns } = this.#context;
    this.#connection ??= await this.#limit(CONNECT_TIMEOUT_MS, () =>
      connect(this.#target, relays, this.#closed.signal),
    );
    this.#cancelTimer ??= clock.after(DELIVERY_MS, () => this.markDue());
    const connection = this.#connection;
    for (let start = 0; start < messages.length; start += BATCH_MESSAGES) {
      const batch = await turns.run(async () => {
        await setImmediate();
        return this.#encode(messages.slice(start, start + BATCH_MESSAGES));
      });
      await this.#limit(STALL_TIMEOUT_MS, () => connection.send(batch));
    }
    this.count += messages.length;
  }

  confirm(): Promise<void> {
    return this.#limit(STALL_TIMEOUT_MS, async () => this.#connection?.confirm());
  }

  /** Releases the connection, and rejects a call that is in progress. */
  close(): void {
    this.#cancelTimer?.();
    this.markDue();
    this.#closed.abort();
  }

  #limit<T>(timeoutMs: number, work: () => Promise<T>): Promise<T> {
    const what = 'waiting for the log collector';
    return withTimeout(this.#context.clock, { timeoutMs, what, signal: this.#closed.signal }, work);
  }
}
