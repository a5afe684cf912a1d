import { type Cancel, type Clock, messageOf } from '../../../../base/index.ts';
import type { ContainerLogBatch } from '../../../../engine/index.ts';
import { compareTimestamps, type Task } from '../../../../model/index.ts';
import type { OpenTaskLog, TaskLogItem } from './task-streams.ts';

/** Tasks are merged in groups of this size, because each task keeps a stream to a node open. */
const MAX_MERGED_TASKS = 128;

/** Limits the size of a response chunk, and how long the merge runs without a pause. */
const MAX_OUTPUT_ITEMS = 1024;

/** The merge stops waiting for a task after two checks at this interval. Healthy nodes respond much faster. */
const STALL_CHECK_INTERVAL_MS = 500;

/**
 * Merges the logs of several tasks by timestamp, buffering one batch per task.
 *
 * A stalled task does not block the others; its records are emitted when they arrive. Failures are reported last,
 * because the CLI prints nothing after an error.
 */
export async function* mergeByTime(
  tasks: readonly Task[],
  open: OpenTaskLog,
  clock: Clock,
): AsyncGenerator<readonly TaskLogItem[]> {
  const missing = new Set<string>();
  for (let from = 0; from < tasks.length; from += MAX_MERGED_TASKS) {
    const merge = new Merge(tasks.slice(from, from + MAX_MERGED_TASKS), open, clock);
    yield* merge.items();
    for (const failure of merge.failures) missing.add(failure);
  }
  if (missing.size > 0) yield [{ missing: [...missing] }];
}

interface Cursor {
  readonly task: Task;
  /** The position of the task in the merge. It orders records with the same timestamp. */
  readonly rank: number;
  readonly batches: AsyncIterator<ContainerLogBatch>;
  batch: ContainerLogBatch;
  /** The index of the first record in `batch` that has not been emitted. */
  next: number;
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
  /** The cursors that have a record to emit. The one with the oldest record is last. */
  readonly #ready: Cursor[] = [];
  #reading = 0;
  /** Number of pending reads that the merge waits for, which excludes stalled tasks. */
  #awaited = 0;
  #wake: () => void = () => undefined;
  #cancelStallCheck: Cancel | undefined;

  constructor(tasks: readonly Task[], open: OpenTaskLog, clock: Clock) {
    this.#clock = clock;
    this.#cursors = tasks.map((task, rank) => {
      const batches = open(task)[Symbol.asyncIterator]();
      return { task, rank, batches, batch: [], next: 0, isReading: false, stallChecks: 0, isStalled: false };
    });
  }

  async *items(): AsyncGenerator<readonly TaskLogItem[]> {
    try {
      for (const cursor of this.#cursors) void this.#read(cursor);
      while (await this.#waitForRecords()) yield this.#takeOldest();
    } finally {
      this.#cancelStallCheck?.();
      // Do not await these. A hung stream is closed when the request ends.
      void Promise.allSettled(this.#cursors.map(({ batches }) => batches.return?.()));
    }
  }

  /** Takes records in order until a task's batch is used up, because that task's next record may be the oldest. */
  #takeOldest(): TaskLogItem[] {
    const items: TaskLogItem[] = [];
    while (items.length < MAX_OUTPUT_ITEMS && this.#awaited === 0) {
      const cursor = this.#ready.pop();
      const record = cursor?.batch[cursor.next++];
      if (cursor === undefined || record === undefined) break;
      items.push({ task: cursor.task, record });
      if (cursor.next < cursor.batch.length) this.#insertReady(cursor);
      else void this.#read(cursor);
    }
    return items;
  }

  #insertReady(cursor: Cursor): void {
    let [low, high] = [0, this.#ready.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = this.#ready[middle];
      if (other !== undefined && isBefore(cursor, other)) low = middle + 1;
      else high = middle;
    }
    this.#ready.splice(low, 0, cursor);
  }

  /** Reads the next batch of a task. Never rejects. */
  async #read(cursor: Cursor): Promise<void> {
    cursor.isReading = true;
    cursor.stallChecks = 0;
    this.#reading++;
    this.#awaited++;
    this.#scheduleStallCheck();
    const [next] = await Promise.allSettled([cursor.batches.next()]);
    this.#reading--;
    if (!cursor.isStalled) this.#awaited--;
    cursor.isReading = false;
    cursor.isStalled = false;
    if (next.status === 'rejected') this.failures.push(messageOf(next.reason));
    else if (next.value.done !== true) {
      cursor.batch = next.value.value;
      cursor.next = 0;
      this.#insertReady(cursor);
    }
    this.#wake();
  }

  /** Waits until the oldest record is known. Returns false when all streams have ended. */
  async #waitForRecords(): Promise<boolean> {
    while (this.#reading > 0 && (this.#awaited > 0 || this.#ready.length === 0))
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    return this.#ready.length > 0;
  }

  /** The timer runs only while the merge waits for a task, so an idle follower has none. */
  #scheduleStallCheck(): void {
    this.#cancelStallCheck ??= this.#clock.after(STALL_CHECK_INTERVAL_MS, () => {
      this.#cancelStallCheck = undefined;
      for (const cursor of this.#cursors) {
        if (!cursor.isReading || cursor.isStalled || ++cursor.stallChecks < 2) continue;
        cursor.isStalled = true;
        this.#awaited--;
      }
      this.#wake();
      if (this.#awaited > 0) this.#scheduleStallCheck();
    });
  }
}

function isBefore(one: Cursor, other: Cursor): boolean {
  const order = compareTimestamps(one.batch[one.next]?.at ?? '', other.batch[other.next]?.at ?? '');
  return (order || one.rank - other.rank) < 0;
}
