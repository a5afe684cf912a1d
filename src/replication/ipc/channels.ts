import type { MessagePort } from 'node:worker_threads';
import type { Channel } from '../../base/index.ts';
import type { NextTurn } from '../runtime.ts';

class LocalChannelEnd<Out, In> implements Channel<Out, In> {
  readonly #nextTurn: NextTurn;
  #peer: LocalChannelEnd<In, Out> | undefined;
  #queue: In[] = [];
  #receive: ((message: In) => void) | undefined;
  #isDelivering = false;

  constructor(nextTurn: NextTurn) {
    this.#nextTurn = nextTurn;
  }

  connect(peer: LocalChannelEnd<In, Out>): void {
    this.#peer = peer;
  }

  post(message: Out): void {
    this.#peer?.enqueue(message);
  }

  listen(receive: (message: In) => void): void {
    this.#receive = receive;
    this.#deliver();
  }

  enqueue(message: In): void {
    this.#queue.push(message);
    this.#deliver();
  }

  #deliver(): void {
    if (this.#isDelivering || this.#receive === undefined || this.#queue.length === 0) return;
    this.#isDelivering = true;
    void this.#deliverAll(this.#receive);
  }

  async #deliverAll(receive: (message: In) => void): Promise<void> {
    await this.#nextTurn();
    for (let message = this.#queue.shift(); message !== undefined; message = this.#queue.shift()) receive(message);
    this.#isDelivering = false;
  }
}

/** Creates both ends of an in-process channel. The receiving end's scheduler delivers each message in a later turn. */
export function localChannel<Up, Down>(
  nearTurn: NextTurn,
  farTurn: NextTurn = nearTurn,
): readonly [Channel<Up, Down>, Channel<Down, Up>] {
  const near = new LocalChannelEnd<Up, Down>(nearTurn);
  const far = new LocalChannelEnd<Down, Up>(farTurn);
  near.connect(far);
  far.connect(near);
  return [near, far];
}

/** Wraps a MessagePort as a channel between two threads. */
export function portChannel<Out, In>(port: MessagePort): Channel<Out, In> {
  return {
    // Post without batching, so that the other thread can start on the message while this one continues.
    post: (message) => port.postMessage(message),
    listen: (receive) => {
      port.on('message', receive);
    },
  };
}
