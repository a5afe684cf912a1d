import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { hostPaths, labHostAddress } from '../../../src/lab/index.ts';
import { run, waitFor } from '../command.ts';
import { readIfExists } from '../leftovers.ts';
import { METRICS_PORT, type Shop } from './shop.ts';
import type { Series } from './verdicts.ts';

const INTERVAL_MS = 10_000;
const SCRAPE_TIMEOUT_MS = 3_000;
/** A paused or partitioned node misses samples of its heap, but even several faults in a row end sooner than this. */
const MAX_SILENCE_MS = 120_000;
const MIB = 1024 * 1024;
/**
 * How much each resource may grow from one quarter of the run to the next. A daemon's resident memory moves by 20 MiB with a
 * constant heap, because V8 resizes its young generation and malloc keeps freed buffers. It therefore shows only large leaks
 * in native code or in other threads, and the heap shows the small ones.
 */
const TOLERANCES = {
  'heap (MiB)': 4,
  'resident memory (MiB)': 20,
  'memory (MiB)': 4,
  descriptors: 2,
  'disk (MiB)': 2,
};

/**
 * Adds samples of resource use to `series` until the signal is aborted. Memory and descriptors count only on the spared hosts, because
 * a restart resets them. Files survive a restart, so they count on all hosts.
 */
export async function sampleUsage(
  { swarm, sparedHosts }: Shop,
  series: Map<string, Series>,
  signal: AbortSignal,
): Promise<void> {
  const record = (owner: string, resource: keyof typeof TOLERANCES, value: number) => {
    const name = `${owner} ${resource}`;
    const values = [...(series.get(name)?.values ?? []), value];
    series.set(name, { name, tolerance: TOLERANCES[resource], values });
  };
  const startedAt = Date.now();
  const lastScrapedAt = new Map<string, number>();
  const recordHeap = async (host: string) => {
    let metrics: string;
    try {
      metrics = await scrape(labHostAddress(swarm.lab, { name: host }));
    } catch (error) {
      const silenceMs = Date.now() - (lastScrapedAt.get(host) ?? startedAt);
      if (silenceMs <= MAX_SILENCE_MS) return;
      throw new Error(`${host} has served no metrics for ${silenceMs} ms`, { cause: error });
    }
    lastScrapedAt.set(host, Date.now());
    record(`${host} daemon`, 'heap (MiB)', heapMib(metrics));
  };
  while (!signal.aborted) {
    for (const host of sparedHosts) {
      const daemon = await swarm.daemonPid(host);
      // Each container has a conmon, so their number follows the placement of the tasks.
      const isHelper = (pid: number) => pid !== daemon && readProcess(pid, 'comm') !== 'conmon\n';
      const helpers = (await swarm.hostPids(host)).filter(isHelper);
      record(`${host} daemon`, 'resident memory (MiB)', memoryMib(daemon));
      record(`${host} daemon`, 'descriptors', descriptors(daemon));
      record(`${host} helpers`, 'memory (MiB)', sum(helpers.map(memoryMib)));
      record(`${host} helpers`, 'descriptors', sum(helpers.map(descriptors)));
      await recordHeap(host);
    }
    for (const host of swarm.lab.hosts)
      record(host.name, 'disk (MiB)', await diskMib(hostPaths(swarm.lab, host).state));
    await delay(INTERVAL_MS);
  }
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0);
const readProcess = (pid: number, file: string) =>
  readIfExists(() => readFileSync(`/proc/${pid}/${file}`, 'utf8')) ?? '';
const descriptors = (pid: number) => readIfExists(() => readdirSync(`/proc/${pid}/fd`))?.length ?? 0;

/** Returns the anonymous memory, because the kernel adds and drops the pages of files as it likes. */
function memoryMib(pid: number): number {
  return Number(/^RssAnon:\s+(\d+) kB/m.exec(readProcess(pid, 'status'))?.[1] ?? 0) / 1024;
}

/** Returns a daemon's metrics as text. Rejects if the daemon does not respond. */
async function scrape(address: string): Promise<string> {
  const signal = AbortSignal.timeout(SCRAPE_TIMEOUT_MS);
  const response = await fetch(`http://${address}:${METRICS_PORT}/metrics`, { signal });
  return response.text();
}

/** Returns the size of the objects and buffers in a daemon's main thread. Throws if its metrics lack them. */
function heapMib(metrics: string): number {
  const bytesOf = (name: string) => {
    const value = new RegExp(`^${name} (\\d+)$`, 'm').exec(metrics)?.[1];
    if (value === undefined) throw new Error(`the metrics do not include ${name}`);
    return Number(value);
  };
  return (bytesOf('nodejs_heap_size_used_bytes') + bytesOf('nodejs_external_memory_bytes')) / MIB;
}

/** Leaves out the volumes, in which the orders are meant to accumulate. */
function diskMib(directory: string): Promise<number> {
  // If a file disappears while du runs, it fails but prints the total. If a directory disappears, it may print nothing.
  const measure = async () => {
    const { stdout } = await run('du', ['-skx', '--exclude=volumes', directory]);
    return stdout === '' ? undefined : Number.parseInt(stdout, 10) / 1024;
  };
  return waitFor(`du prints the size of ${directory}`, measure, 60_000);
}
