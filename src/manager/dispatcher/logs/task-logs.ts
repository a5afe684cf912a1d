import { RucheError } from '../../../base/index.ts';
import { compareTimestamps, type NodeId, type TaskId } from '../../../model/index.ts';
import type { LogOptions, LogRecord } from '../../../rpc/index.ts';
import type { Session } from '../sessions/session.ts';

/** Looks up the session of a node. Both methods fail with a user-facing error if no session is available. */
export interface SessionSource {
  current(nodeId: NodeId): Session;
  /** Returns the open session, or waits for the node to reconnect. Rejects if the node is marked down first. */
  next(nodeId: NodeId, signal: AbortSignal): Promise<Session>;
}

/**
 * Streams the logs of a task from the agent on its node. In follow mode, it waits for a disconnected agent. If the
 * agent reconnects before the node is marked down, the stream resumes without duplicating or losing records.
 */
export async function* taskLogs(
  sessions: SessionSource,
  { nodeId, taskId, isDown }: { readonly nodeId: NodeId; readonly taskId: TaskId; readonly isDown: boolean },
  options: LogOptions,
  signal: AbortSignal,
): AsyncGenerator<readonly LogRecord[]> {
  const cursor = new LogCursor();
  let session = options.follow && !isDown ? await sessions.next(nodeId, signal) : sessions.current(nodeId);
  for (;;) {
    try {
      for await (const batch of session.logs.read(taskId, cursor.resumeOptions(options), signal)) {
        const records = batch.filter((record) => cursor.isNew(record));
        if (records.length > 0) yield records;
      }
      return;
    } catch (error) {
      const isDisconnected = error instanceof RucheError && error.code === 'node-logs-unavailable';
      if (!isDisconnected || !options.follow) throw error;
      session = await sessions.next(nodeId, signal);
      cursor.onReconnect();
    }
  }
}

/** Tracks the read position in a task's log: the last timestamp, and how many records were read with it. */
class LogCursor {
  #lastTimestamp: string | undefined;
  #countAtLastTimestamp = 0;
  /** The number of already delivered records with the last timestamp, which must be skipped after resuming. */
  #duplicatesToSkip = 0;

  /** Returns the options that request the remaining records, starting at the last timestamp that was read. */
  resumeOptions(options: LogOptions): LogOptions {
    if (this.#lastTimestamp === undefined) return options;
    const { tail: _tail, ...otherOptions } = options;
    return { ...otherOptions, since: this.#lastTimestamp };
  }

  onReconnect(): void {
    this.#duplicatesToSkip = this.#countAtLastTimestamp;
  }

  isNew({ at }: LogRecord): boolean {
    const order = this.#lastTimestamp === undefined ? 1 : compareTimestamps(at, this.#lastTimestamp);
    if (this.#duplicatesToSkip > 0) {
      if (order < 0) return false;
      if (order === 0) {
        this.#duplicatesToSkip--;
        return false;
      }
      this.#duplicatesToSkip = 0;
    }
    if (order === 0) this.#countAtLastTimestamp++;
    else this.#countAtLastTimestamp = 1;
    this.#lastTimestamp = at;
    return true;
  }
}
