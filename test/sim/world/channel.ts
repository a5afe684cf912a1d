import type { Random } from '../../../src/base/index.ts';
import { happens, type Micros, type Process, type Timeline } from '../virtual/index.ts';
import { arrival, type Link } from './link.ts';

export type Item =
  | { readonly kind: 'message'; readonly bytes: Uint8Array }
  | { readonly kind: 'close'; readonly reason: string };

export interface Path {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly from: Link;
  readonly to: Link;
  readonly receiver: Process;
  /** Told of each fault that befell a message. */
  readonly onFault: (what: 'lost' | 'doubled' | 'held') => void;
}

/**
 * One direction of a connection. Like TCP it keeps the order: what is late makes all behind it late, and after a lost item nothing
 * arrives any more, the end of the connection neither.
 */
export class Channel {
  readonly #path: Path;
  readonly #deliver: (item: Item) => void;
  readonly #queue: Item[] = [];
  #isSilent = false;
  #lastArrival: Micros = 0;

  constructor(path: Path, deliver: (item: Item) => void) {
    this.#path = path;
    this.#deliver = deliver;
  }

  send(item: Item): void {
    const { from, to, random, onFault } = this.#path;
    if (this.#isSilent) return;
    const isRemote = from !== to;
    if (isRemote && happens(random, Math.max(from.lossShare, to.lossShare))) {
      this.#isSilent = true;
      onFault('lost');
      return;
    }
    this.#enqueue(item);
    if (item.kind === 'message' && isRemote && happens(random, Math.max(from.doubleShare, to.doubleShare))) {
      onFault('doubled');
      this.#enqueue(item);
    }
  }

  #enqueue(item: Item): void {
    const { from, to, random, timeline } = this.#path;
    this.#queue.push(item);
    this.#arriveAt(Math.max(this.#lastArrival, arrival(from, to, timeline.now, random)));
  }

  #arriveAt(at: Micros): void {
    const { from, to, timeline, receiver, onFault } = this.#path;
    this.#lastArrival = at;
    timeline.at(at, () => {
      const held = from === to ? 0 : Math.max(from.heldUntil, to.heldUntil);
      if (held > timeline.now) {
        // A partition began while it was on its way.
        onFault('held');
        this.#arriveAt(Math.max(held, this.#lastArrival));
        return;
      }
      // The item is taken when the process gets to it, so that the order stays whatever the process does meanwhile.
      receiver.post(() => {
        const item = this.#queue.shift();
        if (item !== undefined) this.#deliver(item);
      });
    });
  }
}
