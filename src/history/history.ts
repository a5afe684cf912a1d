/** A manager's durable history of the cluster. See docs/design/monitoring.md#the-history. */
import {
  Backoff,
  type Cancel,
  type Log,
  messageOf,
  Semaphore,
  sleep,
  type Timers,
  withTimeout,
} from '../base/index.ts';
import { type Coverage, type Gap, type HistoryRecord, lastTimeOf } from '../contract/index.ts';
import type { LogTailReader } from '../control/index.ts';
import { clockOffsetMs, type Node, type NodeId, type Task } from '../model/index.ts';
import type { Commit, View } from '../store/index.ts';
import { type ArchiveOptions, HistoryArchive, MAX_AGE_MS } from './archive.ts';
import { deriveRecords, timeOf } from './derive.ts';
import { CrashLoops } from './loops.ts';
import { type Excerpt, type IndexRange, uncovered } from './peers.ts';
import { type Group, groupOfKind, groups } from './shares.ts';
import { type ClusterAccess, readFailureLog } from './task-log.ts';

/** Records are written in batches, because their syncs compete with those of the Raft log. */
export const WRITE_DELAY_MS = 1_000;
/** How long the counts of crash loops and the coverage stay unwritten. After a crash, the Raft log has the rest. */
export const CHECKPOINT_MS = 60_000;
const EXPIRY_INTERVAL_MS = 3_600_000;
const CLOSE_TIMEOUT_MS = 3_000;
/** The number of records that can wait for a broken disk. Later commits become a gap. */
const MAX_QUEUED = 20_000;
const MAX_GAPS = 100;
const MAX_CONCURRENT_LOG_READS = 64;
const MAX_PENDING_LOG_READS = 2_000;
const COPY_BACKOFF = { initialMs: 250, maxMs: 5 * 60_000 };
/** The other managers get this long to read a log that this one could not. */
export const LOG_COPY_DELAY_MS = 5_000;

export interface HistoryOptions extends ArchiveOptions {
  readonly nodeId: NodeId;
  readonly clock: Timers;
  readonly log: Pick<Log, 'warn'>;
  readonly readTail: LogTailReader;
  /** Reads records from another manager. */
  readonly fetchExcerpt: (manager: Node, range: IndexRange, signal: AbortSignal) => Promise<Excerpt>;
}

export interface HistoryHealth {
  /** Why the last write failed. */
  readonly writeError: string | undefined;
  readonly writeFailures: number;
  readonly gaps: number;
}

/**
 * Records every commit that this manager applies. Commits that it has not seen, because it received a snapshot instead,
 * are gaps, and their records are copied from the other managers.
 *
 * Invariant: each commit up to `#position.Index` is in a gap, or its records are in the archive, `#queue` or `#loops`.
 */
export class History {
  readonly #options: HistoryOptions;
  readonly #archive: HistoryArchive;
  readonly #loops = new CrashLoops();
  /** A record stays here until it has been written, so that readers never miss it. */
  readonly #queue = new Set<HistoryRecord>();
  readonly #writing = new Semaphore(1);
  readonly #logReads = new Semaphore(MAX_CONCURRENT_LOG_READS);
  readonly #stopping = new AbortController();
  /** The Raft log is replayed before the manager has started, so the work that needs the cluster waits for this. */
  readonly #started = Promise.withResolvers<ClusterAccess>();
  #position: { Index: number; timeMs: number };
  #gaps: readonly Gap[];
  /** The managers that have nothing more for the current gaps. */
  readonly #exhausted = new Set<NodeId>();
  #isCopying = false;
  #pendingLogReads = 0;
  /** The commits with failures whose logs this manager could not read. */
  #missingLogs: IndexRange | undefined;
  #cancelWrite: Cancel | undefined;
  #cancelCheckpoint: Cancel | undefined;
  #expiredAtMs = 0;
  #writeError: string | undefined;
  #writeFailures = 0;

  private constructor(options: HistoryOptions, archive: HistoryArchive) {
    const { Index, Time, Gaps } = archive.coverage;
    this.#options = options;
    this.#archive = archive;
    this.#position = { Index, timeMs: Date.parse(Time) || 0 };
    this.#gaps = Gaps;
  }

  /** Opens the files. It does not reject, because a manager must start even if its history is damaged. */
  static async open(options: HistoryOptions): Promise<History> {
    const archive = new HistoryArchive(options);
    await archive.load().catch((error: unknown) => {
      options.log.warn({ error: messageOf(error) }, 'failed to load the history; recording it again');
    });
    return new History(options, archive);
  }

  /** Starts reading logs and filling gaps. */
  start(manager: ClusterAccess): void {
    this.#started.resolve(manager);
    this.noticeSnapshot(manager.view());
    this.#fillGaps();
  }

  /** Records a commit, unless an earlier process has. `view` must be the state directly after it. */
  record(commit: Commit, view: View): void {
    const { index, previousIndex = this.#position.Index, storeTime, clockOffsetMs: offsetMs = 0 } = commit;
    if (index <= this.#position.Index || this.#queue.size >= MAX_QUEUED || this.#stopping.signal.aborted) return;
    const { changes, failures } = deriveRecords(commit, view);
    this.#skipTo(previousIndex, storeTime + offsetMs, view);
    this.#position = { Index: index, timeMs: storeTime + offsetMs };
    for (const record of changes) this.#enqueue(record);
    for (const { record, task } of this.#loops.admit(failures)) {
      this.#enqueue(record);
      if (task !== undefined) this.#inBackground(this.#addLog(record, task));
    }
    this.#scheduleCheckpoint();
  }

  /** Notes a gap if `view` contains commits that were not recorded. */
  noticeSnapshot(view: View): void {
    this.#skipTo(view.index, view.storeTime + clockOffsetMs(view), view);
  }

  /** Writes what is pending immediately, because a restart no longer replays the commits that a new snapshot contains. */
  onSnapshotWritten(): void {
    if (!this.#stopping.signal.aborted) void this.#checkpoint();
  }

  get coverage(): Coverage {
    const { Index, timeMs } = this.#position;
    const Time = timeOf({ storeTime: timeMs });
    return { Index, Time, Gaps: [...this.#gaps], Discarded: this.#archive.coverage.Discarded };
  }

  /** Whether another manager may still have records of the gaps. */
  get isCopying(): boolean {
    return this.#isCopying;
  }

  get health(): HistoryHealth {
    return { writeError: this.#writeError, writeFailures: this.#writeFailures, gaps: this.#gaps.length };
  }

  /**
   * Yields at least the records that `coverage` claims when the iteration starts. Some can appear twice.
   *
   * @param hint Text that the JSON of every requested record contains. The result can include other records too.
   */
  async *read(selected: readonly Group[], hint?: string): AsyncGenerator<readonly HistoryRecord[]> {
    yield [...this.#queue, ...this.#loops.repeats()].filter(({ Kind }) => selected.includes(groupOfKind[Kind]));
    for (const group of selected) yield* this.#archive.read(group, hint);
  }

  /** Writes everything that is pending. It gives up on a disk that hangs. */
  async close(): Promise<void> {
    const { clock, log } = this.#options;
    const hasUnwritten = this.#cancelCheckpoint !== undefined || this.#queue.size > 0;
    this.#stopping.abort();
    this.#cancelWrite?.();
    this.#cancelCheckpoint?.();
    this.#cancelCheckpoint = undefined;
    const finish = () => (hasUnwritten ? this.#checkpoint() : this.#writing.run(async () => undefined));
    await withTimeout(clock, { what: 'writing the history', timeoutMs: CLOSE_TIMEOUT_MS }, finish).catch(
      (error: unknown) => log.warn({ error: messageOf(error) }, 'failed to write the history'),
    );
  }

  /** Adds the commits between the position and `index` as a gap. */
  #skipTo(index: number, timeMs: number, view: View): void {
    const { Index: After, timeMs: fromMs } = this.#position;
    if (index <= After) return;
    const From = timeOf({ storeTime: fromMs || Date.parse(view.cluster()?.CreatedAt ?? '') || 0 });
    const gap: Gap = { After, Through: index, From, Until: timeOf({ storeTime: timeMs }) };
    const last = this.#gaps.at(-1);
    const extendsLast = last !== undefined && (last.Through === After || this.#gaps.length >= MAX_GAPS);
    this.#gaps = extendsLast
      ? [...this.#gaps.slice(0, -1), { ...gap, After: last.After, From: last.From }]
      : [...this.#gaps, gap];
    this.#position = { Index: index, timeMs };
    this.#exhausted.clear();
    this.#scheduleCheckpoint();
    this.#fillGaps();
  }

  #enqueue(record: HistoryRecord): void {
    if (this.#stopping.signal.aborted) return;
    this.#queue.add(record);
    // After a failure, only checkpoints try again.
    if (this.#writeError !== undefined) return;
    this.#cancelWrite ??= this.#options.clock.after(WRITE_DELAY_MS, () => {
      this.#cancelWrite = undefined;
      void this.#write(() => this.#appendQueue());
    });
  }

  #scheduleCheckpoint(): void {
    if (this.#stopping.signal.aborted) return;
    this.#cancelCheckpoint ??= this.#options.clock.after(CHECKPOINT_MS, () => {
      this.#cancelCheckpoint = undefined;
      void this.#checkpoint();
    });
  }

  #checkpoint(): Promise<void> {
    return this.#write(async () => {
      const nowMs = this.#position.timeMs;
      const oldest = timeOf({ storeTime: nowMs - MAX_AGE_MS });
      for (const record of this.#loops.takeRepeats(nowMs)) this.#queue.add(record);
      // The coverage is taken first, so that it claims only records that are in the queue by now.
      const { Index, Time, Gaps } = this.coverage;
      await this.#appendQueue();
      await this.#archive.save({ Index, Time, Gaps: Gaps.filter(({ Until }) => Until >= oldest) });
      this.#writeError = undefined;
      if (nowMs - this.#expiredAtMs < EXPIRY_INTERVAL_MS) return;
      this.#expiredAtMs = nowMs;
      this.#gaps = this.#gaps.filter(({ Until }) => Until >= oldest);
      await this.#archive.expire(oldest);
    });
  }

  /** Runs a write. A failure shows in `health`, and the next checkpoint tries again. */
  #write(work: () => Promise<void>): Promise<void> {
    return this.#writing.run(work).catch((error: unknown) => {
      this.#writeError = messageOf(error);
      this.#writeFailures++;
      this.#options.log.warn({ error: this.#writeError }, 'failed to write the history');
      this.#scheduleCheckpoint();
    });
  }

  async #appendQueue(): Promise<void> {
    for (const [group, records] of Map.groupBy(this.#queue, ({ Kind }) => groupOfKind[Kind])) {
      await this.#archive.append(group, records);
      for (const record of records) this.#queue.delete(record);
    }
  }

  #inBackground(work: Promise<void>): void {
    work.catch((error: unknown) => {
      if (!this.#stopping.signal.aborted) this.#options.log.warn({ error: messageOf(error) }, 'history task failed');
    });
  }

  /** Stores the record of a failure again, with the log of its task or with the reason why that is unavailable. */
  async #addLog(record: HistoryRecord, task: Task): Promise<void> {
    const result = await this.#readLog(task);
    this.#enqueue({ ...record, Logs: (record.Logs ?? []).map((log) => ({ ...log, ...result })) });
    if (result.Lines !== undefined) return;
    const known = this.#missingLogs;
    this.#missingLogs = {
      After: Math.min(record.Index - 1, known?.After ?? record.Index),
      Through: Math.max(record.Index, known?.Through ?? 0),
    };
    if (known === undefined) await this.#copyMissingLogs();
  }

  async #readLog(task: Task): ReturnType<typeof readFailureLog> {
    if (this.#pendingLogReads >= MAX_PENDING_LOG_READS) return { Error: 'too many tasks failed at the same time' };
    const { signal } = this.#stopping;
    this.#pendingLogReads++;
    try {
      const { clock, readTail } = this.#options;
      const source = { clock, readTail, attempts: this.#logReads, manager: await this.#started.promise };
      return await readFailureLog(source, task, signal);
    } finally {
      this.#pendingLogReads--;
    }
  }

  /** A manager that catches up on old failures finds their tasks gone, but the others have read the logs in time. */
  async #copyMissingLogs(): Promise<void> {
    const { signal } = this.#stopping;
    await sleep(this.#options.clock, LOG_COPY_DELAY_MS, signal);
    const range = this.#missingLogs;
    this.#missingLogs = undefined;
    if (range === undefined) return;
    const copied = new Set<string>();
    for (const manager of await this.#otherManagers()) {
      // If no manager has a log, its entry already says that it is unavailable.
      const [fetched] = await Promise.allSettled([this.#options.fetchExcerpt(manager, range, signal)]);
      for (const record of fetched.status === 'fulfilled' ? fetched.value.records : []) {
        if (record.Kind !== 'failure' || record.Logs?.[0]?.Lines === undefined || copied.has(record.ID)) continue;
        copied.add(record.ID);
        this.#enqueue(record);
      }
    }
  }

  async #otherManagers(): Promise<Node[]> {
    const managers = (await this.#started.promise).view().find('node', 'has', 'managerStatus');
    return [...managers].filter(({ ID }) => ID !== this.#options.nodeId);
  }

  #fillGaps(): void {
    if (this.#isCopying || this.#gaps.length === 0) return;
    this.#isCopying = true;
    this.#inBackground(this.#copyUntilExhausted());
  }

  async #copyUntilExhausted(): Promise<void> {
    const { clock, log } = this.#options;
    const { signal } = this.#stopping;
    const backoff = new Backoff(COPY_BACKOFF);
    try {
      for (;;) {
        const delayMs = backoff.next();
        await sleep(clock, delayMs, signal);
        const managers = (await this.#otherManagers()).filter(({ ID }) => !this.#exhausted.has(ID));
        if (signal.aborted || managers.length === 0 || this.#gaps.length === 0) return;
        for (const manager of managers)
          await this.#copyFrom(manager).catch((error: unknown) => {
            // The first attempts often fail, because the other managers do not accept this one yet.
            if (delayMs < COPY_BACKOFF.maxMs || signal.aborted) return;
            log.warn({ nodeId: manager.ID, error: messageOf(error) }, 'failed to copy the history of another manager');
          });
      }
    } finally {
      this.#isCopying = false;
    }
  }

  async #copyFrom(manager: Node): Promise<void> {
    const { signal } = this.#stopping;
    /** The gaps that remain because the manager has the same ones. */
    const shared = new Set<Gap>();
    for (const gap of this.#gaps) {
      const { coverage, records } = await this.#options.fetchExcerpt(manager, gap, signal);
      if (coverage.Index < gap.Through) throw new Error('the manager has not caught up yet');
      const oldestFirst = records.toSorted((a, b) => Date.parse(lastTimeOf(a)) - Date.parse(lastTimeOf(b)));
      await this.#writing.run(async () => {
        signal.throwIfAborted();
        const losses = Object.entries(coverage.Discarded).filter(([, time]) => time >= gap.From);
        // biome-ignore lint/complexity/useMathMinMax: These times are not of the type number.
        await this.#archive.noteDiscarded(losses.map(([key, time]) => [key, time < gap.Until ? time : gap.Until]));
        for (const group of groups)
          await this.#archive.append(
            group,
            oldestFirst.filter(({ Kind }) => groupOfKind[Kind] === group),
          );
      });
      const remaining = uncovered(gap, coverage);
      for (const part of remaining) shared.add(part);
      // If the gap has grown in the meantime, it is a new object, and it stays for the next round.
      this.#gaps = this.#gaps.flatMap((other) => (other === gap ? remaining : other));
      await this.#checkpoint();
    }
    if (this.#gaps.every((gap) => shared.has(gap))) this.#exhausted.add(manager.ID);
  }
}
