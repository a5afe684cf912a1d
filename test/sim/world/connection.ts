import { messageOf } from '../../../src/base/index.ts';
import type { CloseListener, Connection } from '../../../src/rpc/index.ts';
import type { Process } from '../virtual/index.ts';
import type { Item } from './channel.ts';

export interface ConnectionEndOptions<Send, Receive> {
  readonly process: Process;
  readonly encode: (message: Send) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => Receive;
  /** Intercepts an outgoing message. An injected bug can replace the message, or drop it by returning `undefined`. */
  readonly intercept: (message: Send) => Send | undefined;
  readonly transmit: (item: Item) => void;
  readonly onReceived: (message: Receive) => void;
}

/** One end of a connection. It encodes and decodes messages with the real wire codecs. */
export class ConnectionEnd<Send, Receive> implements Connection<Send, Receive> {
  readonly process: Process;
  readonly #options: ConnectionEndOptions<Send, Receive>;
  #buffered: Receive[] = [];
  #isClosed = false;
  #closeReason: string | undefined;
  #isHostAlive = false;
  #messageListener: ((message: Receive) => void) | undefined;
  #closeListener: CloseListener | undefined;

  constructor(options: ConnectionEndOptions<Send, Receive>) {
    this.#options = options;
    this.process = options.process;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  send(message: Send): void {
    if (this.#isClosed) return;
    const outgoing = this.#options.intercept(message);
    if (outgoing !== undefined) this.#options.transmit({ kind: 'message', bytes: this.#options.encode(outgoing) });
  }

  onMessage(listener: (message: Receive) => void): void {
    this.#messageListener = listener;
    for (const message of this.#buffered.splice(0)) void this.process.nextTick().then(() => this.#deliver(message));
  }

  onClose(listener: CloseListener): void {
    this.#closeListener = listener;
    if (this.#closeReason !== undefined) this.#notifyClosed(this.#closeReason);
  }

  close(reason: string): void {
    if (this.#isClosed) return;
    this.#options.transmit({ kind: 'close', reason });
    this.markClosed(reason);
  }

  /** Marks the connection as closed by the peer or by the network. `isHostAlive` is passed to the `CloseListener`. */
  markClosed(reason: string, isHostAlive = false): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#closeReason = reason;
    this.#isHostAlive = isHostAlive;
    this.#notifyClosed(reason);
  }

  receive(item: Item): void {
    if (this.#isClosed) return;
    if (item.kind === 'close') {
      this.markClosed(item.reason);
      return;
    }
    let message: Receive;
    try {
      message = this.#options.decode(item.bytes);
    } catch (error) {
      this.close(messageOf(error));
      return;
    }
    this.#options.onReceived(message);
    if (this.#messageListener === undefined) this.#buffered.push(message);
    else this.#deliver(message);
  }

  #deliver(message: Receive): void {
    if (!this.#isClosed) this.#messageListener?.(message);
  }

  #notifyClosed(reason: string): void {
    const listener = this.#closeListener;
    if (listener !== undefined) void this.process.nextTick().then(() => listener(reason, this.#isHostAlive));
  }
}
