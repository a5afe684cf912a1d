import { type Cancel, type Clock, messageOf } from '../../base/index.ts';
import type { ContainerLogBatch, ContainerLogOptions, ContainerLogRecord } from '../../engine/index.ts';
import type { TaskId } from '../../model/index.ts';
import type { ManagerMessage } from '../../rpc/index.ts';

/** A batch is sent when it reaches this size. */
const BATCH_BYTES = 64 * 1024;
/** A smaller batch is sent this long after its first record. The delay is too short for a user to notice. */
const BATCH_WAIT_MS = 10;
/** The overhead counted for each record, in addition to its content. */
const RECORD_OVERHEAD_BYTES = 64;

export type ReadTaskLogs = (
  taskId: TaskId,
  options: ContainerLogOptions,
  signal: AbortSignal,
) => AsyncIterable<ContainerLogBatch>;

/** A log message to the manager, without the session ID. */
export type LogMessage =
  | { readonly kind: 'logs'; readonly stream: number; readonly records: readonly ContainerLogRecord[] }
  | { readonly kind: 'logsEnded'; readonly stream: number; readonly error?: string };

export interface LogPublisherOptions {
  readonly clock: Clock;
  readonly read: ReadTaskLogs;
  readonly send: (message: LogMessage) => void;
}

/**
 * Streams the task logs that the manager requests. It never sends more batches than the manager has granted, so a slow
 * reader applies backpressure.
 */
export class LogPublisher {
  readonly #options: LogPublisherOptions;
  readonly #streams = new Map<number, OutgoingStream>();

  constructor(options: LogPublisherOptions) {
    this.#options = options;
  }

  /** Opens a stream. Does nothing if the stream is already open. */
  open({ stream, taskId, options, batches }: Extract<ManagerMessage, { kind: 'openLogs' }>): void {
    if (this.#streams.has(stream)) return;
    const { clock, read, send } = this.#options;
    const outgoing = new OutgoingStream(clock, batches, (records) => send({ kind: 'logs', stream, records }));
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

  grant({ stream, batches }: Extract<ManagerMessage, { kind: 'moreLogs' }>): void {
    this.#streams.get(stream)?.grant(batches);
  }

  close({ stream }: Extract<ManagerMessage, { kind: 'closeLogs' }>): void {
    this.#streams.get(stream)?.stop();
    this.#streams.delete(stream);
  }

  /** Stops all streams without notifying the manager. Call this when the session ends. */
  closeAll(): void {
    for (const outgoing of this.#streams.values()) outgoing.stop();
    this.#streams.clear();
  }
}

/** One task's outgoing log stream. It reads at most one batch ahead of the granted credit. */
class OutgoingStream {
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

  /** Resolves when all records are sent or the stream is stopped. Rejects if reading fails. */
  async run(read: (signal: AbortSignal) => AsyncIterable<ContainerLogBatch>): Promise<void> {
    const { signal } = this.#stopping;
    try {
      for await (const records of read(signal)) {
        for (const record of records) {
          this.#add(record);
          while (this.#batchBytes >= BATCH_BYTES && !signal.aborted) await this.#waitForFlush();
          if (signal.aborted) return;
        }
      }
    } finally {
      // Send the records that were read before a failure.
      this.#flush();
      while (this.#batch.length > 0 && !signal.aborted) await this.#waitForFlush();
    }
  }

  grant(batches: number): void {
    this.#granted += batches;
    // A partial batch waits for its timer. If the timer already fired while there was no credit, send the batch now.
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
    this.#batchBytes += record.bytes.byteLength + (record.attributes?.length ?? 0) + RECORD_OVERHEAD_BYTES;
    if (this.#batchBytes >= BATCH_BYTES) this.#flush();
    else if (this.#batch.length === 1)
      this.#cancelFlush = this.#clock.after(BATCH_WAIT_MS, () => {
        this.#cancelFlush = undefined;
        this.#flush();
      });
  }

  /** Sends the current batch. Without credit, the batch waits for the next grant. */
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

  /** Resolves when a batch is sent or the stream is stopped. */
  #waitForFlush(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}
