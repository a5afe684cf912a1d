import { type Clock, type Log, messageOf, sleep, wallTime, withTimeout } from '../../base/index.ts';
import { diskSeries, GROWTH_WINDOW_MS, predictFullDisk, type UsageArchive, volumeSeries } from '../../history/index.ts';
import { type DiskGrowth, equalCanonical, USAGE_BUCKET_MS, USAGE_INTERVAL_MS } from '../../model/index.ts';
import type { DiskUsage } from '../../os/index.ts';
import type { VolumeEngine } from '../../volumes/index.ts';

const MEASURE_TIMEOUT_MS = 10 * 60_000;
/** A measurement visits every file, so the pause after it is this many times as long. That is 0.5 % of the time. */
const PAUSE_FACTOR = 200;

export interface GrowthMonitorOptions {
  readonly clock: Clock;
  readonly log: Pick<Log, 'warn'>;
  readonly archive: Pick<UsageArchive, 'add' | 'means'>;
  readonly volumes: Pick<VolumeEngine, 'usage'> | undefined;
  /** Returns the latest measurement of each directory that has state, images or volumes. */
  readonly disks: () => ReadonlyMap<string, DiskUsage>;
  /** Returns the names of the volumes that running tasks mount. */
  readonly mountedVolumes: () => readonly string[];
  /** Called when `diskGrowth` has changed. */
  readonly onChange: () => void;
}

/** Records the sizes of a node's disks and volumes in its archive, and predicts from that archive when a disk will be full. */
export class GrowthMonitor {
  /** The disk that would be full first, if that is within about a week. */
  diskGrowth: DiskGrowth | undefined;
  /** The latest measurement in bytes, by the name of the volume. */
  volumeSizes: ReadonlyMap<string, number> = new Map();
  readonly #options: GrowthMonitorOptions;
  readonly #stopping = new AbortController();
  #knownVolumes: ReadonlySet<string> = new Set();
  #nextMeasurementAt = 0;
  #lastError: string | undefined;

  constructor(options: GrowthMonitorOptions) {
    this.#options = options;
  }

  /** Takes one step in each bucket of the archive, and an earlier one for a new volume. Never rejects. */
  async run(): Promise<void> {
    const { clock, log, mountedVolumes } = this.#options;
    const { signal } = this.#stopping;
    for (let lastBucket = -1; ;) {
      await sleep(clock, USAGE_INTERVAL_MS, signal);
      if (signal.aborted) return;
      const mounted = new Set(mountedVolumes());
      const bucket = Math.floor(wallTime(clock) / USAGE_BUCKET_MS);
      if (bucket === lastBucket && mounted.isSubsetOf(this.#knownVolumes)) continue;
      lastBucket = bucket;
      this.#knownVolumes = mounted;
      const error = await this.#step(signal).then(() => undefined, messageOf);
      if (error !== undefined && error !== this.#lastError && !signal.aborted)
        log.warn({ error }, 'failed to measure the growth of the disk and the volumes');
      this.#lastError = error;
    }
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #step(signal: AbortSignal): Promise<void> {
    const { clock, archive } = this.#options;
    await this.#predict();
    // Between two measurements of a large volume, its chart repeats the last size.
    if (clock.now() >= this.#nextMeasurementAt) await this.#measure(signal);
    const samples = Array.from(this.volumeSizes, ([name, bytes]) => [volumeSeries(name), [bytes]] as const);
    if (samples.length > 0) archive.add(wallTime(clock), new Map(samples));
  }

  async #predict(): Promise<void> {
    const { clock, archive, disks, onChange } = this.#options;
    const usage = [...disks()];
    const samples = usage.map(
      ([path, { totalBytes, freeBytes }]) => [diskSeries(path), [totalBytes - freeBytes, totalBytes]] as const,
    );
    archive.add(wallTime(clock), new Map(samples));

    // The archive rounds the time of a sample, so the newest one can be in the next bucket.
    const origin = Math.floor((wallTime(clock) + USAGE_INTERVAL_MS / 2) / USAGE_BUCKET_MS) * USAGE_BUCKET_MS;
    const query = { kind: 'node', id: '', origin, maxAge: GROWTH_WINDOW_MS / USAGE_BUCKET_MS - 1 } as const;
    let growth: DiskGrowth | undefined;
    for (const [Path] of usage) {
      const points = await archive.means(diskSeries(Path), query, USAGE_BUCKET_MS, 0);
      const predicted = predictFullDisk(points, USAGE_BUCKET_MS, this.diskGrowth?.Path === Path);
      if (predicted && (growth === undefined || predicted.HoursLeft < growth.HoursLeft))
        growth = { Path, ...predicted };
    }
    if (equalCanonical(growth ?? {}, this.diskGrowth ?? {})) return;
    this.diskGrowth = growth;
    onChange();
  }

  async #measure(signal: AbortSignal): Promise<void> {
    const { clock, volumes } = this.#options;
    const mounted = this.#knownVolumes;
    // A template such as "data-{{.Task.Slot}}" stands for several names.
    const prefixes = [...mounted].flatMap((source) => /^.*?(?=\{\{)/.exec(source)?.[0] ?? []);
    const isMounted = (name: string) => mounted.has(name) || prefixes.some((prefix) => name.startsWith(prefix));
    this.volumeSizes = new Map([...this.volumeSizes].filter(([name]) => isMounted(name)));
    if (volumes === undefined || mounted.size === 0) return;
    const startedAt = clock.now();
    try {
      const deadline = { what: 'measuring the volumes', timeoutMs: MEASURE_TIMEOUT_MS, signal };
      const measured = await withTimeout(clock, deadline, (inner) => volumes.usage(inner));
      const sizes = measured.map(({ Name, UsageData }) => [Name, Number(UsageData?.Size ?? -1)] as const);
      this.volumeSizes = new Map(sizes.filter(([name, bytes]) => isMounted(name) && bytes >= 0));
    } finally {
      this.#nextMeasurementAt = clock.now() + PAUSE_FACTOR * (clock.now() - startedAt);
    }
  }
}
