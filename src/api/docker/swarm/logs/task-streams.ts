import { messageOf } from '../../../../base/index.ts';
import type { ContainerLogBatch, ContainerLogRecord } from '../../../../engine/index.ts';
import type { Task } from '../../../../model/index.ts';

/** A log record of one task, or a failure to read logs. */
export type TaskLogItem =
  | { readonly task: Task; readonly record: ContainerLogRecord }
  /** This task's logs are unavailable. Other tasks continue. */
  | { readonly task: Task; readonly failure: string }
  /** The final item, which lists the reasons why the output is incomplete. */
  | { readonly missing: readonly string[] };

export type OpenTaskLog = (task: Task) => AsyncIterable<ContainerLogBatch>;

/**
 * Interleaves task logs in arrival order. Tasks can be added while streaming.
 *
 * A task's next batch is read only after its previous one was consumed, so a slow reader causes backpressure instead
 * of buffering.
 */
export class TaskStreams {
  readonly #open: OpenTaskLog;
  readonly #signal: AbortSignal;
  readonly #ready: Array<{ readonly items: readonly TaskLogItem[]; readonly onConsumed: () => void }> = [];
  #running = 0;
  #isComplete = false;
  #wake: () => void = () => undefined;

  constructor(open: OpenTaskLog, signal: AbortSignal) {
    this.#open = open;
    this.#signal = signal;
    signal.addEventListener('abort', () => this.#wakeAll(), { once: true });
  }

  add(task: Task): void {
    this.#running += 1;
    void this.#pump(task).finally(() => {
      this.#running -= 1;
      this.#wake();
    });
  }

  /** Signals that no more tasks will be added. The output ends when the current tasks' streams have closed. */
  complete(): void {
    this.#isComplete = true;
    this.#wake();
  }

  async *items(): AsyncGenerator<readonly TaskLogItem[]> {
    while (!this.#signal.aborted) {
      for (let next = this.#ready.shift(); next !== undefined; next = this.#ready.shift()) {
        try {
          yield next.items;
        } finally {
          // A reader can leave here. The task's stream would then wait forever, and never close its file.
          next.onConsumed();
        }
      }
      if (this.#isComplete && this.#running === 0) return;
      if (this.#ready.length === 0 && !this.#signal.aborted) {
        await new Promise<void>((wake) => {
          this.#wake = wake;
        });
      }
    }
  }

  async #pump(task: Task): Promise<void> {
    try {
      for await (const batch of this.#open(task)) {
        await this.#offer(batch.map((record) => ({ task, record })));
        if (this.#signal.aborted) return;
      }
    } catch (error) {
      if (!this.#signal.aborted) await this.#offer([{ task, failure: messageOf(error) }]);
    }
  }

  #offer(items: readonly TaskLogItem[]): Promise<void> {
    if (this.#signal.aborted) return Promise.resolve();
    return new Promise((onConsumed) => {
      this.#ready.push({ items, onConsumed });
      this.#wake();
    });
  }

  #wakeAll(): void {
    for (const { onConsumed } of this.#ready.splice(0)) onConsumed();
    this.#wake();
  }
}
