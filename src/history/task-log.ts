import { backoffDelay, messageOf, type Semaphore, sleep, type Timers, withTimeout } from '../base/index.ts';
import type { HistoryLog } from '../contract/index.ts';
import { FAILURE_LOG_LINES, type LogTailReader, storedLogLine } from '../control/index.ts';
import type { Task } from '../model/index.ts';
import type { View } from '../store/index.ts';
import { boundedText } from './derive.ts';

const READ_TIMEOUT_MS = 5_000;
/** The attempts span about two minutes, which covers the restart of a daemon and an election. */
const MAX_ATTEMPTS = 9;
const RETRY_BACKOFF = { initialMs: 500, maxMs: 30_000 };

/** The part of `ManagerPort` that the history reads. */
export interface ClusterAccess {
  view(): View;
  readBarrier(signal: AbortSignal): Promise<void>;
}

export interface TaskLogSource {
  readonly clock: Timers;
  readonly manager: ClusterAccess;
  readonly readTail: LogTailReader;
  /** Limits the concurrent attempts of all tasks. */
  readonly attempts: Semaphore;
}

/** Reads the last lines of a failed task, and retries while its node is unreachable. It does not reject. */
export async function readFailureLog(
  source: TaskLogSource,
  task: Task,
  signal: AbortSignal,
): Promise<Pick<HistoryLog, 'Lines' | 'Error'>> {
  const template = source.manager.view().template(task.ServiceID, task.Internal.SpecVersion);
  if (template?.Spec.LogDriver?.Name === 'none') return { Error: 'the service uses the log driver none' };
  const timeout = { what: 'reading the log', timeoutMs: READ_TIMEOUT_MS, signal };
  for (let attempt = 1; ; attempt++) {
    try {
      const lines = await source.attempts.run(() =>
        withTimeout(source.clock, timeout, (inner) => readOnce(source, task, inner)),
      );
      if (lines === undefined) return { Error: 'the task was removed before its log could be read' };
      return { Lines: lines.slice(-FAILURE_LOG_LINES).map(storedLogLine) };
    } catch (error) {
      const isRemoved = source.manager.view().get('task', task.ID) === undefined;
      if (attempt === MAX_ATTEMPTS || isRemoved || signal.aborted) return { Error: boundedText(messageOf(error)) };
      await sleep(source.clock, backoffDelay(RETRY_BACKOFF, attempt - 1), signal);
    }
  }
}

/** Resolves with undefined if the log no longer exists. */
async function readOnce({ manager, readTail }: TaskLogSource, task: Task, signal: AbortSignal) {
  const lines = await readTail(task, FAILURE_LOG_LINES, signal);
  if (lines.length > 0) return lines;
  // A node also returns nothing for a task that it has removed, and this manager may not know of the removal yet.
  await manager.readBarrier(signal);
  const confirmed = await readTail(task, FAILURE_LOG_LINES, signal);
  return confirmed.length > 0 || manager.view().get('task', task.ID) !== undefined ? confirmed : undefined;
}
