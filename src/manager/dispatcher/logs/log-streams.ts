import type { NodeId, TaskId } from '../../../model/index.ts';
import type { AgentMessage, LogOptions, LogRecord, ManagerMessage } from '../../../rpc/index.ts';
import { managerError } from '../../errors.ts';

/** The number of batches (about 64 KiB each) that an agent may send ahead: one is read while the next is in flight. */
const INITIAL_CREDIT = 2;

/** The limit on open log streams per session. A client that merges a service's logs opens 128 at a time. */
const MAX_STREAMS = 1024;

export interface LogStreamsOptions {
  readonly nodeId: NodeId;
  readonly send: (message: ManagerMessage) => void;
}

type LogMessage = Extract<AgentMessage, { kind: 'logs' | 'logsEnded' }>;

/** Multiplexes task log streams over one session. Credit-based flow control limits the agent to the reader's speed. */
export class LogStreams {
  readonly #options: LogStreamsOptions;
  readonly #streams = new Map<number, StreamBuffer>();
  #lastStreamId = 0;
  #isClosed = false;

  constructor(options: LogStreamsOptions) {
    this.#options = options;
  }

  get isStreaming(): boolean {
    return this.#streams.size > 0;
  }

  /** Yields a task's log in batches, oldest first. Throws a user-facing error if the agent cannot deliver them all. */
  async *read(taskId: TaskId, options: LogOptions, signal: AbortSignal): AsyncGenerator<readonly LogRecord[]> {
    const { nodeId, send } = this.#options;
    if (this.#isClosed) throw managerError('node-logs-unavailable', { nodeId });
    if (this.#streams.size >= MAX_STREAMS) throw managerError('node-logs-too-many', { nodeId, limit: MAX_STREAMS });
    const stream = ++this.#lastStreamId;
    const buffer = new StreamBuffer();
    this.#streams.set(stream, buffer);
    const onAbort = (): void => buffer.end(undefined);
    signal.addEventListener('abort', onAbort, { once: true });
    if (signal.aborted) onAbort();
    try {
      send({ kind: 'openLogs', stream, taskId, options, batches: INITIAL_CREDIT });
      for (let batch = await buffer.next(); batch !== undefined; batch = await buffer.next()) {
        yield batch;
        if (!buffer.hasEnded) send({ kind: 'moreLogs', stream, batches: buffer.grant() });
      }
    } finally {
      signal.removeEventListener('abort', onAbort);
      if (this.#streams.delete(stream) && !buffer.wasEndedByPeer) send({ kind: 'closeLogs', stream });
    }
  }

  /** Returns false if the agent exceeded its credit. Messages for closed streams are dropped. */
  receive(message: LogMessage): boolean {
    const buffer = this.#streams.get(message.stream);
    if (buffer === undefined) return true;
    if (message.kind === 'logs') return buffer.add(message.records);
    buffer.wasEndedByPeer = true;
    const { nodeId } = this.#options;
    const { error } = message;
    buffer.end(error === undefined ? undefined : managerError('node-logs-failed', { nodeId, reason: error }));
    return true;
  }

  /** Fails all open streams. Called when the session closes. */
  close(): void {
    this.#isClosed = true;
    for (const buffer of this.#streams.values()) {
      buffer.wasEndedByPeer = true;
      buffer.end(managerError('node-logs-unavailable', { nodeId: this.#options.nodeId }));
    }
    this.#streams.clear();
  }
}

/** Buffers the batches of one stream that have been received but not yet read. */
class StreamBuffer {
  wasEndedByPeer = false;
  hasEnded = false;
  readonly #batches: (readonly LogRecord[])[] = [];
  #credit = INITIAL_CREDIT;
  #error: Error | undefined;
  #wake: () => void = () => undefined;

  add(records: readonly LogRecord[]): boolean {
    if (this.#credit === 0) return false;
    this.#credit--;
    this.#batches.push(records);
    this.#wake();
    return true;
  }

  /** Replenishes the credit after a batch was read, and returns the number of batches granted. */
  grant(): number {
    this.#credit++;
    return 1;
  }

  /** Ends the stream. Batches that are already buffered can still be read. */
  end(error: Error | undefined): void {
    if (this.hasEnded) return;
    this.hasEnded = true;
    this.#error = error;
    this.#wake();
  }

  async next(): Promise<readonly LogRecord[] | undefined> {
    for (;;) {
      const batch = this.#batches.shift();
      if (batch !== undefined) return batch;
      if (this.#error !== undefined) throw this.#error;
      if (this.hasEnded) return undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}
