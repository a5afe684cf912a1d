import type { MessagePort } from 'node:worker_threads';
import type { Line } from '../../base/index.ts';
import type { NextTurn } from '../runtime.ts';

class LocalEnd<Out, In> implements Line<Out, In> {
  readonly #nextTurn: NextTurn;
  #other: LocalEnd<In, Out> | undefined;
  #waiting: In[] = [];
  #receive: ((message: In) => void) | undefined;
  #isDelivering = false;

  constructor(nextTurn: NextTurn) {
    this.#nextTurn = nextTurn;
  }

  join(other: LocalEnd<In, Out>): void {
    this.#other = other;
  }

  post(message: Out): void {
    this.#other?.take(message);
  }

  listen(receive: (message: In) => void): void {
    this.#receive = receive;
    this.#deliver();
  }

  take(message: In): void {
    this.#waiting.push(message);
    this.#deliver();
  }

  #deliver(): void {
    if (this.#isDelivering || this.#receive === undefined || this.#waiting.length === 0) return;
    this.#isDelivering = true;
    void this.#deliverAll(this.#receive);
  }

  async #deliverAll(receive: (message: In) => void): Promise<void> {
    await this.#nextTurn();
    for (let message = this.#waiting.shift(); message !== undefined; message = this.#waiting.shift()) receive(message);
    this.#isDelivering = false;
  }
}

/** Both ends of a line within one thread: what is posted arrives in a later turn, of the far end's own where it has one. */
export function localLine<Up, Down>(
  nearTurn: NextTurn,
  farTurn: NextTurn = nearTurn,
): readonly [Line<Up, Down>, Line<Down, Up>] {
  const near = new LocalEnd<Up, Down>(nearTurn);
  const far = new LocalEnd<Down, Up>(farTurn);
  near.join(far);
  far.join(near);
  return [near, far];
}

/** A line between two threads. */
export function portLine<Out, In>(port: MessagePort): Line<Out, In> {
  return {
    // Each at once: the other thread begins with it while this one goes on.
    post: (message) => port.postMessage(message),
    listen: (receive) => {
      port.on('message', receive);
    },
  };
}
