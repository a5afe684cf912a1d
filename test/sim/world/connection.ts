import { messageOf } from '../../../src/base/index.ts';
import type { Connection } from '../../../src/rpc/index.ts';
import type { Process } from '../virtual/index.ts';
import type { Item } from './channel.ts';

export interface EndOptions<Send, Receive> {
  readonly process: Process;
  readonly encode: (message: Send) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => Receive;
  /** What goes onto the wire instead of a message; nothing where a bug loses it. */
  readonly pass: (message: Send) => Send | undefined;
  readonly transmit: (item: Item) => void;
  readonly noteReceived: (message: Receive) => void;
}

/** One side of a connection: encodes what it sends, decodes what it receives, as on a wire. */
export class End<Send, Receive> implements Connection<Send, Receive> {
  readonly process: Process;
  readonly #options: EndOptions<Send, Receive>;
  #early: Receive[] = [];
  #isClosed = false;
  #closeReason: string | undefined;
  #messageListener: ((message: Receive) => void) | undefined;
  #closeListener: ((reason: string) => void) | undefined;

  constructor(options: EndOptions<Send, Receive>) {
    this.#options = options;
    this.process = options.process;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  send(message: Send): void {
    if (this.#isClosed) return;
    const passed = this.#options.pass(message);
    if (passed !== undefined) this.#options.transmit({ kind: 'message', bytes: this.#options.encode(passed) });
  }

  onMessage(listener: (message: Receive) => void): void {
    this.#messageListener = listener;
    for (const message of this.#early.splice(0)) this.process.turn().then(() => this.#hand(message));
  }

  onClose(listener: (reason: string) => void): void {
    this.#closeListener = listener;
    if (this.#closeReason !== undefined) this.#tellClosed(this.#closeReason);
  }

  close(reason: string): void {
    if (this.#isClosed) return;
    this.#options.transmit({ kind: 'close', reason });
    this.end(reason);
  }

  /** Closed by the other side, or by what lies between. */
  end(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#closeReason = reason;
    this.#tellClosed(reason);
  }

  receive(item: Item): void {
    if (this.#isClosed) return;
    if (item.kind === 'close') {
      this.end(item.reason);
      return;
    }
    let message: Receive;
    try {
      message = this.#options.decode(item.bytes);
    } catch (error) {
      this.close(messageOf(error));
      return;
    }
    this.#options.noteReceived(message);
    if (this.#messageListener === undefined) this.#early.push(message);
    else this.#hand(message);
  }

  #hand(message: Receive): void {
    if (!this.#isClosed) this.#messageListener?.(message);
  }

  #tellClosed(reason: string): void {
    const listener = this.#closeListener;
    if (listener !== undefined) this.process.turn().then(() => listener(reason));
  }
}
