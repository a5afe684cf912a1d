import { RucheError } from '../../../base/index.ts';
import { compareTimestamps, type NodeId, type TaskId } from '../../../model/index.ts';
import type { LogOptions, LogRecord } from '../../../rpc/index.ts';
import type { Session } from '../sessions/session.ts';

/** How to come by the session of a task's node. Both reject with a text for people when there is none to be had. */
export interface SessionSource {
  now(nodeId: NodeId): Session;
  /** The next one, if the node opens one before it counts as down. */
  next(nodeId: NodeId, signal: AbortSignal): Promise<Session>;
}

/**
 * The output of a task from the agent of its node. Who follows it waits for an agent that is away for a moment, and goes on where it was when the agent comes back within its time: no
 * record twice, none left out.
 */
export async function* taskLogs(
  sessions: SessionSource,
  { nodeId, taskId, isDown }: { readonly nodeId: NodeId; readonly taskId: TaskId; readonly isDown: boolean },
  options: LogOptions,
  signal: AbortSignal,
): AsyncGenerator<LogRecord> {
  const place = new Place();
  let session = options.follow && !isDown ? await sessions.next(nodeId, signal) : sessions.now(nodeId);
  for (;;) {
    try {
      for await (const record of session.logs.read(taskId, place.rest(options), signal))
        if (place.isNew(record)) yield record;
      return;
    } catch (error) {
      const isLost = error instanceof RucheError && error.code === 'node-logs-unavailable';
      if (!isLost || !options.follow) throw error;
      session = await sessions.next(nodeId, signal);
      place.comeBack();
    }
  }
}

/** How far a task's output was read: its last time, and how many records of that time. */
class Place {
  #at: string | undefined;
  #seenAtLast = 0;
  /** Of the records of the last time that come again, so many are known. */
  #known = 0;

  /** What is still wanted: after the first record, all from its time on. */
  rest(options: LogOptions): LogOptions {
    if (this.#at === undefined) return options;
    const { tail: _counted, ...kept } = options;
    return { ...kept, since: this.#at };
  }

  comeBack(): void {
    this.#known = this.#seenAtLast;
  }

  isNew({ at }: LogRecord): boolean {
    const order = this.#at === undefined ? 1 : compareTimestamps(at, this.#at);
    if (this.#known > 0) {
      if (order < 0) return false;
      if (order === 0) {
        this.#known--;
        return false;
      }
      this.#known = 0;
    }
    if (order === 0) this.#seenAtLast++;
    else this.#seenAtLast = 1;
    this.#at = at;
    return true;
  }
}
