import { type Cancel, type Clock, messageOf } from '../../base/index.ts';
import type { ContainerLogOptions, ContainerLogRecord } from '../../engine/index.ts';
import type { TaskId } from '../../model/index.ts';
import type { ManagerMessage } from '../../rpc/index.ts';

/** A batch goes out when it holds so many bytes, */
const BATCH_BYTES = 64 * 1024;
/** or so long after its first record, ms: nobody who reads along notices. */
const BATCH_WAIT_MS = 10;
/** What a record costs besides its bytes. */
const RECORD_BYTES = 64;

export type ReadTaskLogs = (
  taskId: TaskId,
  options: ContainerLogOptions,
  signal: AbortSignal,
) => AsyncIterable<ContainerLogRecord>;

/** What goes to the manager, but for the session's id. */
export type LogNews =
  | { readonly kind: 'logs'; readonly stream: number; readonly records: readonly ContainerLogRecord[] }
  | { readonly kind: 'logsEnded'; readonly stream: number; readonly error?: string };

export interface LogPublisherOptions {
  readonly clock: Clock;
  readonly read: ReadTaskLogs;
  readonly send: (news: LogNews) => void;
}

/** Sends the manager the output of tasks that it asked for: never more than it granted, so that a slow reader slows the reading here. */
export class LogPublisher {
  readonly #options: LogPublisherOptions;
  readonly #streams = new Map<number, Outgoing>();

  constructor(options: LogPublisherOptions) {
    this.#options = options;
  }

  /** A stream that is opened a second time goes on as it is. */
  open({ stream, taskId, options, batches }: Extract<ManagerMessage, { kind: 'openLogs' }>): void {
    if (this.#streams.has(stream)) return;
    const { clock, read, send } = this.#options;
    const outgoing = new Outgoing(clock, batches, (records) => send({ kind: 'logs', stream, records }));
    this.#streams.set(stream, outgoing);
    const end = (error?: string): void => {
      if (!this.#streams.delete(stream)) return;
      send({ kind: 'logsEnded', stream, ...(error === undefined ? {} : { error }) });
    };
    outgoing
      .run((signal) => read(taskId, options, signal))
      .then(
        () => end(),
        (error: unknown) => end(messageOf(error)),
      );
  }

  more({ stream, batches }: Extract<ManagerMessage, { kind: 'moreLogs' }>): void {
    this.#streams.get(stream)?.grant(batches);
  }

  close({ stream }: Extract<ManagerMessage, { kind: 'closeLogs' }>): void {
    this.#streams.get(stream)?.stop();
    this.#streams.delete(stream);
  }

  /** The session is over: nobody is told any more. */
  end(): void {
    for (const outgoing of this.#streams.values()) outgoing.stop();
    this.#streams.clear();
  }
}

/** One task's output on its way: read as far as one batch ahead of what may be sent. */
class Outgoing {
  readonly #clock: Clock;
  readonly #send: (records: readonly ContainerLogRecord[]) => void;
  readonly #stopping = new AbortController();
  #granted: number;
  #batch: ContainerLogRecord[] = [];
  #batchBytes = 0;
  #cancelFlush: Cancel | undefined;
  #wake: () => void = () => undefined;

  constructor(clock: Clock, granted: number, send: (records: readonly ContainerLogRecord[]) => void) {
    this.#clock = clock;
    this.#granted = granted;
    this.#send = send;
  }

  /** Resolves when all is sent, or nobody wants more. Rejects with what reading says. */
  async run(read: (signal: AbortSignal) => AsyncIterable<ContainerLogRecord>): Promise<void> {
    const { signal } = this.#stopping;
    try {
      for await (const record of read(signal)) {
        this.#add(record);
        while (this.#batchBytes >= BATCH_BYTES && !signal.aborted) await this.#turn();
        if (signal.aborted) return;
      }
    } finally {
      // What was read before a failure is still told.
      this.#flush();
      while (this.#batch.length > 0 && !signal.aborted) await this.#turn();
    }
  }

  grant(batches: number): void {
    this.#granted += batches;
    // A batch that is not full goes out at its time, unless that has passed while none was granted.
    if (this.#cancelFlush === undefined) this.#flush();
  }

  stop(): void {
    this.#stopping.abort();
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
    this.#wake();
  }

  #add(record: ContainerLogRecord): void {
    this.#batch.push(record);
    this.#batchBytes += record.bytes.byteLength + RECORD_BYTES;
    if (this.#batchBytes >= BATCH_BYTES) this.#flush();
    else if (this.#batch.length === 1)
      this.#cancelFlush = this.#clock.after(BATCH_WAIT_MS, () => {
        this.#cancelFlush = undefined;
        this.#flush();
      });
  }

  /** Its time has come: without a grant it goes out with the next one. */
  #flush(): void {
    this.#cancelFlush?.();
    this.#cancelFlush = undefined;
    if (this.#batch.length === 0 || this.#granted === 0 || this.#stopping.signal.aborted) return;
    this.#granted--;
    const records = this.#batch;
    this.#batch = [];
    this.#batchBytes = 0;
    this.#send(records);
    this.#wake();
  }

  /** Until something went out, or nobody wants more. */
  #turn(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}
