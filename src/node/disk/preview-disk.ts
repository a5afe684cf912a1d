/**
 * Keeps previews from filling this node's disk. Few file systems have quotas, so the node measures the previews, and evicts
 * one that takes too much. See docs/design/previews.md.
 */
import { type Clock, type Log, messageOf, Semaphore, sleep, withTimeout } from '../../base/index.ts';
import { parentStackOf, stackOfClone } from '../../model/index.ts';
import type { PreviewCalls } from './preview-calls.ts';
import type { PreviewFiles, StoredPreview } from './preview-files.ts';

/** How often the free space is read. That is cheap, whereas a measurement visits every file of the previews. */
export const POLL_MS = 500;
export const MEASURE_INTERVAL_MS = 60_000;
/** The previews are measured before the interval has passed if the free space has shrunk by this much. */
export const MEASURE_AFTER_BYTES = 256 * 1024 ** 2;
const MEASURE_TIMEOUT_MS = 30_000;
/** During a shortage, the sizes only decide the order, and a preview must not gain time by having many files. */
const URGENT_MEASURE_TIMEOUT_MS = 2_000;
const MAX_CONCURRENT_MEASUREMENTS = 8;
/** A file system may report the space of deleted files this much later. */
const SETTLE_MS = 2_000;
const CALL_TIMEOUT_MS = 15_000;
/** The limit of one request for budgets. */
const MAX_PREVIEWS = 500;

export interface PreviewUsage {
  readonly stack: string;
  /** It is `undefined` if the measurement has timed out. */
  readonly sizeBytes: number | undefined;
  readonly budgetBytes: number;
}

type MeasuredPreview = StoredPreview & PreviewUsage;

const isClone = ({ stack }: PreviewUsage) => stackOfClone(stack) !== undefined;

/**
 * Returns the previews to evict, largest first, until the previews of each stack are within their budget, and all
 * together take no more than is free. The second rule fits a disk of any size. It leaves production at least half of
 * the space that it does not use yet, for releases and for the data that a drain or a standby brings.
 */
export function selectEvictions<T extends PreviewUsage>(previews: readonly T[], freeBytes: number): T[] {
  const sizeOf = ({ sizeBytes = 0 }: PreviewUsage) => sizeBytes;
  const totalOf = (some: Iterable<T>) => [...some].reduce((sum, preview) => sum + sizeOf(preview), 0);
  const remaining = new Set(previews.toSorted((a, b) => sizeOf(b) - sizeOf(a)));
  const evicted: T[] = [];
  const evictWhile = (isTooLarge: (preview: T) => boolean) => {
    for (const preview of remaining) {
      if (!isTooLarge(preview)) continue;
      remaining.delete(preview);
      evicted.push(preview);
    }
  };
  evictWhile(({ stack, budgetBytes }) => {
    const siblings = [...remaining].filter((other) => parentStackOf(other.stack) === parentStackOf(stack));
    return totalOf(siblings) > budgetBytes;
  });
  evictWhile(() => totalOf(remaining) > freeBytes + totalOf(evicted));
  return evicted;
}

export interface PreviewDiskOptions {
  readonly files: PreviewFiles;
  readonly calls: PreviewCalls;
  /** Measures the file system that has the volumes and the containers. */
  readonly freeBytes: () => Promise<number>;
  readonly clock: Clock;
  readonly log: Pick<Log, 'warn'>;
}

export class PreviewDisk {
  readonly #options: PreviewDiskOptions;
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;
  /**
   * The budgets of the stacks that a manager has confirmed to be previews, which last through an outage of the managers.
   * A name is not enough to delete data, because a stack from before version 0.5 could have the name of a preview.
   */
  #budgets: ReadonlyMap<string, number> = new Map();

  constructor(options: PreviewDiskOptions) {
    this.#options = options;
    this.#running = this.#run(this.#stopping.signal);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  /** Evicts clones and then previews, largest first, for as long as `needsSpace` resolves to true. They need not exceed a budget. */
  async reclaim(needsSpace: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
    const previews = await this.#measure(URGENT_MEASURE_TIMEOUT_MS, signal);
    const sizeOf = ({ sizeBytes = Number.MAX_SAFE_INTEGER }: PreviewUsage) => sizeBytes;
    const order = previews.toSorted((a, b) => Number(isClone(b)) - Number(isClone(a)) || sizeOf(b) - sizeOf(a));
    for (const preview of order) {
      if (!(await needsSpace())) return;
      await this.#evict(preview, signal);
      if (await needsSpace()) await sleep(this.#options.clock, SETTLE_MS, signal);
    }
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    let dueAt = 0;
    /** The most free space since the last measurement. */
    let peakBytes = 0;
    for (;;) {
      await sleep(clock, POLL_MS, signal);
      if (signal.aborted) return;
      // The disk monitor reports a file system that cannot be measured.
      const freeBytes = await this.#options.freeBytes().catch(() => undefined);
      if (freeBytes === undefined) continue;
      peakBytes = Math.max(peakBytes, freeBytes);
      const hasShrunk = peakBytes - freeBytes >= Math.min(MEASURE_AFTER_BYTES, peakBytes / 8);
      if (clock.now() < dueAt && (!hasShrunk || peakBytes === 0)) continue;
      peakBytes = freeBytes;
      await this.#enforceBudgets(signal).catch((error: unknown) => {
        if (!signal.aborted) log.warn({ reason: messageOf(error) }, 'failed to limit the disk space of previews');
      });
      dueAt = clock.now() + MEASURE_INTERVAL_MS;
    }
  }

  async #enforceBudgets(signal: AbortSignal): Promise<void> {
    const previews = await this.#measure(MEASURE_TIMEOUT_MS, signal);
    // A clone has no budget, because a real database must fit in it. It is evicted only when the node needs the space.
    const limited = previews.filter((preview) => !isClone(preview));
    for (const preview of selectEvictions(limited, await this.#options.freeBytes())) await this.#evict(preview, signal);
  }

  async #measure(timeoutMs: number, signal: AbortSignal): Promise<MeasuredPreview[]> {
    const stored = (await this.#options.files.list(signal)).slice(0, MAX_PREVIEWS);
    if (stored.length === 0) return [];
    await this.#refreshBudgets(stored, timeoutMs, signal);
    const permits = new Semaphore(MAX_CONCURRENT_MEASUREMENTS);
    const measurements = stored.flatMap((preview) => {
      const budgetBytes = this.#budgets.get(preview.stack);
      if (budgetBytes === undefined) return [];
      const measure = async () => ({ ...preview, budgetBytes, sizeBytes: await preview.measure(timeoutMs, signal) });
      return permits.run(measure, signal);
    });
    return await Promise.all(measurements);
  }

  async #refreshBudgets(stored: readonly StoredPreview[], timeoutMs: number, signal: AbortSignal): Promise<void> {
    const { calls, clock, log } = this.#options;
    const stacks = stored.map(({ stack }) => stack);
    const limit = { what: 'reading the budgets of previews', timeoutMs, signal };
    try {
      const budgets = await withTimeout(clock, limit, (inner) => calls.budgetsOf(stacks, inner));
      this.#budgets = new Map(budgets.map(({ stack, budgetBytes }) => [stack, budgetBytes]));
    } catch (error) {
      signal.throwIfAborted();
      log.warn({ reason: messageOf(error) }, 'failed to read the disk budgets of previews; using the last known ones');
    }
  }

  /**
   * The node deletes the data itself, because a manager whose disk is full cannot commit the removal. That removal is
   * still needed, or the tasks would restart and fill the disk again.
   */
  async #evict(preview: MeasuredPreview, signal: AbortSignal): Promise<void> {
    const { calls, clock, log } = this.#options;
    const { stack, sizeBytes, budgetBytes } = preview;
    log.warn({ stack, sizeBytes, budgetBytes }, 'evicting a preview to free disk space');
    const limit = { what: `removing the preview ${stack}`, timeoutMs: CALL_TIMEOUT_MS, signal };
    const removal = withTimeout(clock, limit, (inner) => calls.evict(stack, inner)).catch((error: unknown) =>
      log.warn({ stack, reason: messageOf(error) }, 'failed to remove an evicted preview from the cluster'),
    );
    try {
      await preview.delete(signal);
    } finally {
      await removal;
    }
  }
}
