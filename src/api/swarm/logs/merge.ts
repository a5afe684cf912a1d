import { type Cancel, type Clock, messageOf } from '../../../base/index.ts';
import type { ContainerLogRecord } from '../../../engine/index.ts';
import { compareTimestamps, type Task } from '../../../model/index.ts';
import type { OpenTaskLog, TaskLogItem } from './task-streams.ts';

/** Tasks whose output is merged at once: each holds a stream to a node open. More are read group by group. */
const MAX_MERGED_TASKS = 128;

/** Between two looks at who is silent, ms. The others wait for two of them, no more: nodes that are well answer in far less. */
const LOOK_MS = 500;

/**
 * The output of several tasks, merged by time. Nothing is held but one record of each task. One that is silent for long holds up nobody: its
 * records come when they do. What can't be had is told once all else was given, for the CLI shows nothing that follows an error.
 */
export async function* mergedByTime(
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

interface Head {
  readonly task: Task;
  readonly records: AsyncIterator<ContainerLogRecord>;
  /** Read, and not given yet. */
  record: ContainerLogRecord | undefined;
  isReading: boolean;
  /** Since it began to read. */
  looks: number;
  /** The others wait for it no more. */
  isLate: boolean;
}

class Merge {
  readonly failures: string[] = [];
  readonly #clock: Clock;
  readonly #heads: readonly Head[];
  #reading = 0;
  /** Of those who read, the ones that the others wait for. */
  #awaited = 0;
  #wake: () => void = () => undefined;
  #cancelLook: Cancel = () => undefined;

  constructor(tasks: readonly Task[], open: OpenTaskLog, clock: Clock) {
    this.#clock = clock;
    this.#heads = tasks.map((task) => {
      const records = open(task)[Symbol.asyncIterator]();
      return { task, records, record: undefined, isReading: false, looks: 0, isLate: false };
    });
  }

  async *items(): AsyncGenerator<TaskLogItem> {
    try {
      for (const head of this.#heads) void this.#read(head);
      this.#look();
      for (let first = await this.#first(); first !== undefined; first = await this.#first()) {
        const { task, record } = first;
        first.record = undefined;
        if (record !== undefined) yield { task, record };
        void this.#read(first);
      }
    } finally {
      this.#cancelLook();
      // Not waited for: one that hangs ends with the request.
      void Promise.allSettled(this.#heads.map(({ records }) => records.return?.()));
    }
  }

  /** Never rejects. */
  async #read(head: Head): Promise<void> {
    head.isReading = true;
    head.looks = 0;
    this.#reading++;
    this.#awaited++;
    const [next] = await Promise.allSettled([head.records.next()]);
    if (next.status === 'rejected') this.failures.push(messageOf(next.reason));
    else if (next.value.done !== true) head.record = next.value.value;
    this.#reading--;
    if (!head.isLate) this.#awaited--;
    head.isReading = false;
    head.isLate = false;
    this.#wake();
  }

  /** The one whose record is the oldest; nothing when all have ended. */
  async #first(): Promise<Head | undefined> {
    for (;;) {
      const first = this.#awaited === 0 ? earliest(this.#heads) : undefined;
      if (first !== undefined || this.#reading === 0) return first;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  #look(): void {
    this.#cancelLook = this.#clock.after(LOOK_MS, () => {
      for (const head of this.#heads) {
        if (!head.isReading || head.isLate || ++head.looks < 2) continue;
        head.isLate = true;
        this.#awaited--;
      }
      this.#wake();
      this.#look();
    });
  }
}

function earliest(heads: readonly Head[]): Head | undefined {
  let first: Head | undefined;
  for (const head of heads) {
    if (head.record === undefined) continue;
    if (first?.record === undefined || compareTimestamps(head.record.at, first.record.at) < 0) first = head;
  }
  return first;
}
