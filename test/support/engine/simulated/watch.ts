import type { RucheError } from '../../../../src/base/index.ts';
import type { ContainerEvent } from '../../../../src/engine/interface/container.ts';
import { simulatedError } from './errors.ts';

type Item = 'listening' | ContainerEvent;

/**
 * The maximum number of unread events. A watcher that falls further behind is disconnected and must list containers
 * again.
 */
const MAX_QUEUED_EVENTS = 10_000;

/** The event queue of one watcher. The engine pushes events, and the watcher reads them with `for await`. */
export class EventQueue implements AsyncIterable<Item> {
  #items: Item[] = ['listening'];
  #failure: RucheError | undefined;
  #isClosed = false;
  #wake: (() => void) | undefined;

  push(event: ContainerEvent): void {
    if (this.#items.length >= MAX_QUEUED_EVENTS) this.fail();
    else this.#items.push(event);
    this.#wake?.();
  }

  /** Fails the watch as an engine outage would. Queued events are lost. */
  fail(): void {
    this.#failure = simulatedError('simulated-outage');
    this.#wake?.();
  }

  close(): void {
    this.#isClosed = true;
    this.#wake?.();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Item> {
    while (!this.#isClosed) {
      if (this.#failure !== undefined) throw this.#failure;
      const item = this.#items.shift();
      if (item !== undefined) {
        yield item;
        continue;
      }
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}
