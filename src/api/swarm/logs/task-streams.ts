import { messageOf } from '../../../base/index.ts';
import type { ContainerLogRecord } from '../../../engine/index.ts';
import type { Task } from '../../../model/index.ts';

/** One record of one task, or why there are none. */
export type TaskLogItem =
  | { readonly task: Task; readonly record: ContainerLogRecord }
  /** The output of this one can't be had; that of others goes on. */
  | { readonly task: Task; readonly failure: string }
  /** Nothing follows, and these are the reasons why that was not all. */
  | { readonly missing: readonly string[] };

export type OpenTaskLog = (task: Task) => AsyncIterable<ContainerLogRecord>;

/**
 * The output of tasks as it comes, with tasks added on the way. Each task is asked for its next record only when the one before was
 * taken, so that a slow reader slows the tasks' streams, not this process's memory.
 */
export class TaskStreams {
  readonly #open: OpenTaskLog;
  readonly #signal: AbortSignal;
  readonly #ready: Array<{ readonly item: TaskLogItem; readonly taken: () => void }> = [];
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

  /** No task will be added any more: the stream ends with the last of those there are. */
  complete(): void {
    this.#isComplete = true;
    this.#wake();
  }

  async *items(): AsyncGenerator<TaskLogItem> {
    while (!this.#signal.aborted) {
      for (let next = this.#ready.shift(); next !== undefined; next = this.#ready.shift()) {
        yield next.item;
        next.taken();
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
      for await (const record of this.#open(task)) {
        await this.#offer({ task, record });
        if (this.#signal.aborted) return;
      }
    } catch (error) {
      if (!this.#signal.aborted) await this.#offer({ task, failure: messageOf(error) });
    }
  }

  #offer(item: TaskLogItem): Promise<void> {
    if (this.#signal.aborted) return Promise.resolve();
    return new Promise((taken) => {
      this.#ready.push({ item, taken });
      this.#wake();
    });
  }

  #wakeAll(): void {
    for (const { taken } of this.#ready.splice(0)) taken();
    this.#wake();
  }
}
