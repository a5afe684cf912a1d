import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { hostPaths } from '../../../src/lab/index.ts';
import { run, waitFor } from '../command.ts';
import { readIfExists } from '../leftovers.ts';
import type { Shop } from './shop.ts';
import type { Series } from './verdicts.ts';

const INTERVAL_MS = 10_000;
/** How much each resource may grow from one quarter of the run to the next. */
const TOLERANCES = { 'memory (MiB)': 4, descriptors: 2, 'disk (MiB)': 2 };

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
  const recordProcesses = (owner: string, pids: readonly number[]) => {
    record(owner, 'memory (MiB)', sum(pids.map(memoryMib)));
    record(owner, 'descriptors', sum(pids.map(descriptors)));
  };
  while (!signal.aborted) {
    for (const host of sparedHosts) {
      const daemon = await swarm.daemonPid(host);
      // Each container has a conmon, so their number follows the placement of the tasks.
      const isHelper = (pid: number) => pid !== daemon && readProcess(pid, 'comm') !== 'conmon\n';
      recordProcesses(`${host} daemon`, [daemon]);
      recordProcesses(`${host} helpers`, (await swarm.hostPids(host)).filter(isHelper));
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

/** Leaves out the volumes, in which the orders are meant to accumulate. */
function diskMib(directory: string): Promise<number> {
  // If a file disappears while du runs, it fails but prints the total. If a directory disappears, it may print nothing.
  const measure = async () => {
    const { stdout } = await run('du', ['-skx', '--exclude=volumes', directory]);
    return stdout === '' ? undefined : Number.parseInt(stdout, 10) / 1024;
  };
  return waitFor(`du prints the size of ${directory}`, measure, 60_000);
}
