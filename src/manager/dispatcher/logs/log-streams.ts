import type { NodeId, TaskId } from '../../../model/index.ts';
import type { AgentMessage, LogOptions, LogRecord, ManagerMessage } from '../../../rpc/index.ts';
import { managerError } from '../../errors.ts';

/** Batches that an agent may send ahead of the reader: one is read while the next is on its way. A batch has about 64 KiB. */
const BATCHES_AHEAD = 2;

/** Streams of one session. A client that merges a service's tasks opens 128 at a time. */
const MAX_STREAMS = 1024;

export interface LogStreamsOptions {
  readonly nodeId: NodeId;
  readonly send: (message: ManagerMessage) => void;
}

type LogMessage = Extract<AgentMessage, { kind: 'logs' | 'logsEnded' }>;

/** The output of tasks that one session's agent sends, as fast as it is read here. */
export class LogStreams {
  readonly #options: LogStreamsOptions;
  readonly #open = new Map<number, Incoming>();
  #opened = 0;
  #isOver = false;

  constructor(options: LogStreamsOptions) {
    this.#options = options;
  }

  /** The records of one task, oldest first; rejects with a text for people when the agent can't give them all. */
  async *read(taskId: TaskId, options: LogOptions, signal: AbortSignal): AsyncGenerator<LogRecord> {
    const { nodeId, send } = this.#options;
    if (this.#isOver) throw managerError('node-logs-unavailable', { nodeId });
    if (this.#open.size >= MAX_STREAMS) throw managerError('node-logs-too-many', { nodeId, limit: MAX_STREAMS });
    const stream = ++this.#opened;
    const incoming = new Incoming();
    this.#open.set(stream, incoming);
    const giveUp = (): void => incoming.end(undefined);
    signal.addEventListener('abort', giveUp, { once: true });
    if (signal.aborted) giveUp();
    try {
      send({ kind: 'openLogs', stream, taskId, options, batches: BATCHES_AHEAD });
      for (let batch = await incoming.next(); batch !== undefined; batch = await incoming.next()) {
        yield* batch;
        if (!incoming.hasEnded) send({ kind: 'moreLogs', stream, batches: incoming.grant() });
      }
    } finally {
      signal.removeEventListener('abort', giveUp);
      if (this.#open.delete(stream) && !incoming.wasEndedByPeer) send({ kind: 'closeLogs', stream });
    }
  }

  /** False when the agent sends more than it was granted. What belongs to a stream that nobody reads any more is dropped. */
  receive(message: LogMessage): boolean {
    const incoming = this.#open.get(message.stream);
    if (incoming === undefined) return true;
    if (message.kind === 'logs') return incoming.add(message.records);
    incoming.wasEndedByPeer = true;
    const { nodeId } = this.#options;
    const { error } = message;
    incoming.end(error === undefined ? undefined : managerError('node-logs-failed', { nodeId, reason: error }));
    return true;
  }

  /** The session is over. */
  end(): void {
    this.#isOver = true;
    for (const incoming of this.#open.values()) {
      incoming.wasEndedByPeer = true;
      incoming.end(managerError('node-logs-unavailable', { nodeId: this.#options.nodeId }));
    }
    this.#open.clear();
  }
}

/** What came of one stream and was not read yet. */
class Incoming {
  wasEndedByPeer = false;
  hasEnded = false;
  readonly #batches: (readonly LogRecord[])[] = [];
  #granted = BATCHES_AHEAD;
  #error: Error | undefined;
  #wake: () => void = () => undefined;

  add(records: readonly LogRecord[]): boolean {
    if (this.#granted === 0) return false;
    this.#granted--;
    this.#batches.push(records);
    this.#wake();
    return true;
  }

  /** One batch was read: so many more may come. */
  grant(): number {
    this.#granted++;
    return 1;
  }

  /** What came before is still read. */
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
