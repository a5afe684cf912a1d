import { type Cancel, type Clock, messageOf } from '../../../base/index.ts';
import type { ContainerLogRecord } from '../../../engine/index.ts';
import { compareTimestamps, type Task } from '../../../model/index.ts';
import type { OpenTaskLog, TaskLogItem } from './task-streams.ts';

/** Tasks are merged in batches of this size, because each task keeps a stream to a node open. */
const MAX_MERGED_TASKS = 128;

/** The merge stops waiting for a task after two checks at this interval. Healthy nodes respond much faster. */
const STALL_CHECK_INTERVAL_MS = 500;

/**
 * Merges the logs of several tasks by timestamp, buffering one record per task.
 *
 * A stalled task does not block the others; its records are emitted when they arrive. Failures are reported last,
 * because the CLI prints nothing after an error.
 */
export async function* mergeByTime(
  tasks: readonly Task[],
  open: OpenTaskLog,
  clock: Clock,
): AsyncGenerator<TaskLogItem> {
  const missing = new Set<string>();
  for (let from = 0; from < tasks.length; from += MAX_MERGED_TASKS) {
    const merge = new Merge(tasks.slice(from, from + MAX_MERGED_TASKS), open, clock);
    yield* merge.items();
    for (const failure of merge.failures) missing.add(failure);
  }
  if (missing.size > 0) yield { missing: [...missing] };
}

interface Cursor {
  readonly task: Task;
  readonly records: AsyncIterator<ContainerLogRecord>;
  /** The record that has been read but not yet emitted. */
  record: ContainerLogRecord | undefined;
  isReading: boolean;
  /** Number of stall checks since the current read started. */
  stallChecks: number;
  /** Whether the merge has stopped waiting for this task. */
  isStalled: boolean;
}

class Merge {
  readonly failures: string[] = [];
  readonly #clock: Clock;
  readonly #cursors: readonly Cursor[];
  #reading = 0;
  /** Number of pending reads that the merge waits for, which excludes stalled tasks. */
  #awaited = 0;
  #wake: () => void = () => undefined;
  #cancelStallCheck: Cancel = () => undefined;

  constructor(tasks: readonly Task[], open: OpenTaskLog, clock: Clock) {
    this.#clock = clock;
    this.#cursors = tasks.map((task) => {
      const records = open(task)[Symbol.asyncIterator]();
      return { task, records, record: undefined, isReading: false, stallChecks: 0, isStalled: false };
    });
  }

  async *items(): AsyncGenerator<TaskLogItem> {
    try {
      for (const cursor of this.#cursors) void this.#read(cursor);
      this.#scheduleStallCheck();
      for (let first = await this.#nextCursor(); first !== undefined; first = await this.#nextCursor()) {
        const { task, record } = first;
        first.record = undefined;
        if (record !== undefined) yield { task, record };
        void this.#read(first);
      }
    } finally {
      this.#cancelStallCheck();
      // Do not await these. A hung stream is closed when the request ends.
      void Promise.allSettled(this.#cursors.map(({ records }) => records.return?.()));
    }
  }

  /** Reads the next record of a task. Never rejects. */
  async #read(cursor: Cursor): Promise<void> {
    cursor.isReading = true;
    cursor.stallChecks = 0;
    this.#reading++;
    this.#awaited++;
    const [next] = await Promise.allSettled([cursor.records.next()]);
    if (next.status === 'rejected') this.failures.push(messageOf(next.reason));
    else if (next.value.done !== true) cursor.record = next.value.value;
    this.#reading--;
    if (!cursor.isStalled) this.#awaited--;
    cursor.isReading = false;
    cursor.isStalled = false;
    this.#wake();
  }

  /** Returns the cursor with the oldest record, or undefined when all streams have ended. */
  async #nextCursor(): Promise<Cursor | undefined> {
    for (;;) {
      const first = this.#awaited === 0 ? earliest(this.#cursors) : undefined;
      if (first !== undefined || this.#reading === 0) return first;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  #scheduleStallCheck(): void {
    this.#cancelStallCheck = this.#clock.after(STALL_CHECK_INTERVAL_MS, () => {
      for (const cursor of this.#cursors) {
        if (!cursor.isReading || cursor.isStalled || ++cursor.stallChecks < 2) continue;
        cursor.isStalled = true;
        this.#awaited--;
      }
      this.#wake();
      this.#scheduleStallCheck();
    });
  }
}

function earliest(cursors: readonly Cursor[]): Cursor | undefined {
  let first: Cursor | undefined;
  for (const cursor of cursors) {
    if (cursor.record === undefined) continue;
    if (first?.record === undefined || compareTimestamps(cursor.record.at, first.record.at) < 0) first = cursor;
  }
  return first;
}
