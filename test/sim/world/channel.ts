import type { Random } from '../../../src/base/index.ts';
import { type Micros, type Process, type Timeline, withProbability } from '../virtual/index.ts';
import { arrivalTime, type Link } from './link.ts';

export type Item =
  { readonly kind: 'message'; readonly bytes: Uint8Array } | { readonly kind: 'close'; readonly reason: string };

export interface Path {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly from: Link;
  readonly to: Link;
  readonly receiver: Process;
  /** Called for each fault that affects a message. */
  readonly onFault: (fault: 'lost' | 'duplicated' | 'blocked') => void;
}

/**
 * One direction of a connection. Like TCP, it preserves order, so a delayed item delays all later ones. After an item
 * is lost, nothing more is delivered, not even the close.
 */
export class Channel {
  readonly #path: Path;
  readonly #deliver: (item: Item) => void;
  readonly #queue: Item[] = [];
  #isBlackholed = false;
  #lastArrival: Micros = 0;

  constructor(path: Path, deliver: (item: Item) => void) {
    this.#path = path;
    this.#deliver = deliver;
  }

  send(item: Item): void {
    const { from, to, random, onFault } = this.#path;
    if (this.#isBlackholed) return;
    const isRemote = from !== to;
    if (isRemote && withProbability(random, Math.max(from.lossProbability, to.lossProbability))) {
      this.#isBlackholed = true;
      onFault('lost');
      return;
    }
    this.#enqueue(item);
    if (
      item.kind === 'message' &&
      isRemote &&
      withProbability(random, Math.max(from.duplicateProbability, to.duplicateProbability))
    ) {
      onFault('duplicated');
      this.#enqueue(item);
    }
  }

  #enqueue(item: Item): void {
    const { from, to, random, timeline } = this.#path;
    this.#queue.push(item);
    this.#scheduleDelivery(Math.max(this.#lastArrival, arrivalTime(from, to, timeline.now, random)));
  }

  #scheduleDelivery(at: Micros): void {
    const { from, to, timeline, receiver, onFault } = this.#path;
    this.#lastArrival = at;
    timeline.at(at, () => {
      const blockedUntil = from === to ? 0 : Math.max(from.partitionedUntil, to.partitionedUntil);
      if (blockedUntil > timeline.now) {
        // A partition started while the item was in flight.
        onFault('blocked');
        this.#scheduleDelivery(Math.max(blockedUntil, this.#lastArrival));
        return;
      }
      // Dequeue only when the process runs the callback, so that order is preserved even if the process is paused.
      receiver.post(() => {
        const item = this.#queue.shift();
        if (item !== undefined) this.#deliver(item);
      });
    });
  }
}
