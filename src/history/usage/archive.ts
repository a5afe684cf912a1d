import { constants, mkdir, open, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Instant, type Log, messageOf, Semaphore } from '../../base/index.ts';
import {
  countSamples,
  MAX_USAGE_WINDOW_MS,
  meanUsage,
  taskUsageFields,
  USAGE_BUCKET_MS,
  USAGE_INTERVAL_MS,
  type UsagePoint,
  type UsageQuery,
} from '../../model/index.ts';
import { errorCode, undefinedIfNotFound } from '../../os/index.ts';

const SLOTS_PER_BUCKET = USAGE_BUCKET_MS / USAGE_INTERVAL_MS;
const BUCKETS_PER_FILE = MAX_USAGE_WINDOW_MS / USAGE_BUCKET_MS;
/** A node's sample has as many values as a task's. */
const WIDTH = taskUsageFields.length;
const RECORD_BYTES = 8 + 4 * WIDTH;
/** A crash loses at most this many samples, which is one minute. */
const SAMPLES_PER_FLUSH = 6;
const SWEEP_INTERVAL_MS = 3_600_000;
/** Limits the directory to about 130 MB. The services that have not run here for the longest time are deleted first. */
const MAX_FILES = 2_000;

/** The name of the node's own series. Every other series is named by its service's ID. */
export const NODE_SERIES = 'node';
const SERIES_NAME = /^[a-zA-Z0-9]{1,64}$/;

interface Bucket {
  /** The time of day at which the bucket starts, divided by its length. */
  readonly number: number;
  /** One bit for each sample that was taken, with the earliest in the lowest bit. */
  readonly slots: number;
  /** The means of those samples. */
  readonly values: readonly number[];
}

/**
 * A week of usage on disk, as five-minute means, for the node and for each service that has run on it.
 *
 * Each series is a file of at most 63 KiB, in which a bucket has a fixed position and replaces the one of a week earlier.
 * A record is the bucket's number and its slots as 32-bit integers, and then its values as 32-bit floats, all in
 * little-endian order. The files are not synced, because losing the latest samples in a power failure is harmless.
 */
export class UsageArchive {
  readonly #directory: string;
  readonly #log: Pick<Log, 'warn'>;
  /** Held while a series is read or written, so that a reader finds each sample either in the file or in `#unwritten`. */
  readonly #access = new Semaphore(1);
  readonly #unwritten = new Map<string, Map<number, Bucket>>();
  #flushing: Promise<void> | undefined;
  #samplesSinceFlush = 0;
  /** The times of day of the first and the last sample of this process. */
  #firstAt: Instant | undefined;
  #lastAt: Instant = 0;
  #sweptAt: Instant = 0;
  #lastError: string | undefined;
  #isClosed = false;

  /** @param directory It is created on the first write. Its parent is not, so that a node that has left keeps no state. */
  constructor(directory: string, log: Pick<Log, 'warn'>) {
    this.#directory = directory;
    this.#log = log;
  }

  /** Why the latest samples could not be stored, if so. */
  get writeError(): string | undefined {
    return this.#lastError;
  }

  /** Adds one sample of each series, taken at the time of day `at`. The files are written in the background. */
  add(at: Instant, samples: ReadonlyMap<string, readonly number[]>): void {
    if (this.#isClosed) return;
    const slot = Math.round(at / USAGE_INTERVAL_MS);
    const number = Math.floor(slot / SLOTS_PER_BUCKET);
    this.#firstAt ??= slot * USAGE_INTERVAL_MS;
    this.#lastAt = at;
    for (const [series, values] of samples) {
      if (!SERIES_NAME.test(series)) continue;
      const buckets = this.#unwritten.get(series) ?? new Map<number, Bucket>();
      buckets.set(number, merge(buckets.get(number), { number, slots: 1 << (slot % SLOTS_PER_BUCKET), values }));
      this.#unwritten.set(series, buckets);
    }
    this.#samplesSinceFlush++;
    if (this.#samplesSinceFlush >= SAMPLES_PER_FLUSH) void this.#flush();
  }

  /** Writes the remaining samples. Never rejects. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#flushing;
    if (this.#unwritten.size > 0) await this.#flush();
  }

  /**
   * Returns one point for each step that has samples, oldest first. The step with the age 0 starts at `origin`.
   *
   * @param skewMs How far this node's time of day is ahead of the caller's.
   */
  async means(series: string, { origin, maxAge }: UsageQuery, stepMs: number, skewMs: number): Promise<UsagePoint[]> {
    const bucketsPerStep = stepMs / USAGE_BUCKET_MS;
    const originBucket = Math.round((origin + skewMs) / USAGE_BUCKET_MS);
    const parts = (await this.#read(series)).flatMap(({ number, slots, values }) => {
      const age = Math.ceil((originBucket - number) / bucketsPerStep);
      if (age < 0 || age > maxAge) return [];
      const position = number - (originBucket - age * bucketsPerStep);
      // `Math.ceil` can return a negative zero.
      return { age: Math.abs(age), values, slots: [...Array<number>(position).fill(0), slots] };
    });
    return meanUsage(parts);
  }

  /** Returns a point for each sample that an earlier process took, oldest first. Its values are its bucket's means. */
  async earlierSamples(series: string, { origin, maxAge }: UsageQuery, skewMs: number): Promise<UsagePoint[]> {
    const originSlot = Math.round((origin + skewMs) / USAGE_INTERVAL_MS);
    const oldestSlot = originSlot - maxAge;
    const newestSlot = Math.min(originSlot, (this.#firstAt ?? Number.POSITIVE_INFINITY) / USAGE_INTERVAL_MS - 1);
    if (newestSlot < oldestSlot) return [];
    const buckets = new Map((await this.#read(series)).map((bucket) => [bucket.number, bucket]));
    const points: UsagePoint[] = [];
    for (let slot = oldestSlot; slot <= newestSlot; slot++) {
      const bucket = buckets.get(Math.floor(slot / SLOTS_PER_BUCKET));
      if (bucket === undefined || (bucket.slots & (1 << (slot % SLOTS_PER_BUCKET))) === 0) continue;
      points.push({ age: originSlot - slot, values: bucket.values.map(Math.round) });
    }
    return points;
  }

  async #read(series: string): Promise<Bucket[]> {
    if (!SERIES_NAME.test(series)) return [];
    return await this.#access.run(async () => {
      const file = (await readFile(join(this.#directory, series)).catch(undefinedIfNotFound)) ?? Buffer.alloc(0);
      const buckets = new Map<number, Bucket>();
      for (let offset = 0; offset + RECORD_BYTES <= file.length; offset += RECORD_BYTES) {
        const bucket = decode(file, offset);
        if (bucket !== undefined && offsetOf(bucket) === offset) buckets.set(bucket.number, bucket);
      }
      for (const [number, bucket] of this.#unwritten.get(series) ?? [])
        buckets.set(number, merge(buckets.get(number), bucket));
      return [...buckets.values()];
    });
  }

  #flush(): Promise<void> {
    this.#samplesSinceFlush = 0;
    this.#flushing ??= this.#writeAll()
      .then(() => undefined, messageOf)
      .then((error) => {
        if (error !== undefined) this.#unwritten.clear();
        if (error !== undefined && this.#lastError === undefined)
          this.#log.warn({ error }, 'failed to store resource usage, so the charts will have a gap');
        this.#lastError = error;
        this.#flushing = undefined;
      });
    return this.#flushing;
  }

  async #writeAll(): Promise<void> {
    await mkdir(this.#directory, { mode: 0o700 }).catch((error: unknown) => {
      if (errorCode(error) !== 'EEXIST') throw error;
    });
    for (const series of [...this.#unwritten.keys()]) await this.#access.run(() => this.#write(series));
    if (Math.abs(this.#lastAt - this.#sweptAt) >= SWEEP_INTERVAL_MS) await this.#sweep();
  }

  async #write(series: string): Promise<void> {
    const buckets = this.#unwritten.get(series)?.values() ?? [];
    this.#unwritten.delete(series);
    await using file = await open(join(this.#directory, series), constants.O_RDWR | constants.O_CREAT, 0o600);
    for (const bucket of buckets) {
      const record = Buffer.alloc(RECORD_BYTES);
      await file.read(record, 0, RECORD_BYTES, offsetOf(bucket));
      await file.write(encode(merge(decode(record, 0), bucket)), 0, RECORD_BYTES, offsetOf(bucket));
    }
  }

  /** Deletes the series without a sample in the last week, and the oldest ones beyond the limit. */
  async #sweep(): Promise<void> {
    this.#sweptAt = this.#lastAt;
    const files: Array<{ path: string; writtenAt: Instant }> = [];
    for (const name of await readdir(this.#directory)) {
      const path = join(this.#directory, name);
      files.push({ path, writtenAt: (await stat(path)).mtimeMs });
    }
    files.sort((a, b) => b.writtenAt - a.writtenAt);
    for (const [rank, { path, writtenAt }] of files.entries())
      if (rank >= MAX_FILES || this.#lastAt - writtenAt > MAX_USAGE_WINDOW_MS) await rm(path);
  }
}

const offsetOf = ({ number }: Bucket) => (number % BUCKETS_PER_FILE) * RECORD_BYTES;

/** Adds samples to a bucket. A bucket of another week is replaced. */
function merge(earlier: Bucket | undefined, later: Bucket): Bucket {
  if (earlier?.number !== later.number) return later;
  const [earlierCount, laterCount] = [countSamples([earlier.slots]), countSamples([later.slots])];
  const values = later.values.map(
    (value, index) => (value * laterCount + (earlier.values[index] ?? 0) * earlierCount) / (earlierCount + laterCount),
  );
  return { number: later.number, slots: earlier.slots | later.slots, values };
}

function encode({ number, slots, values }: Bucket): Buffer {
  const record = Buffer.alloc(RECORD_BYTES);
  record.writeUInt32LE(number, 0);
  record.writeUInt32LE(slots, 4);
  for (const [index, value] of values.entries()) record.writeFloatLE(value, 8 + 4 * index);
  return record;
}

/** Returns undefined for a position that was never written, or whose content is damaged. */
function decode(file: Buffer, offset: number): Bucket | undefined {
  const slots = file.readUInt32LE(offset + 4);
  if (slots === 0 || slots >= 2 ** SLOTS_PER_BUCKET) return undefined;
  const values = Array.from({ length: WIDTH }, (_, index) => file.readFloatLE(offset + 8 + 4 * index));
  const isValid = values.every((value) => value >= 0 && value < Number.MAX_SAFE_INTEGER);
  return isValid ? { number: file.readUInt32LE(offset), slots, values } : undefined;
}
