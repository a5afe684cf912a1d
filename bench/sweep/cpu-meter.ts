import { existsSync, readFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists } from '../../src/os/index.ts';
import { removeCgroup } from '../lifecycle/bundles.ts';

const CGROUP_ROOT = '/sys/fs/cgroup';
const IS_V2 = existsSync(join(CGROUP_ROOT, 'cgroup.controllers'));
const HIERARCHY = IS_V2 ? CGROUP_ROOT : join(CGROUP_ROOT, 'cpuacct');

let meterCount = 0;

/**
 * Measures the CPU time of a daemon and all of its descendants, including those that have exited.
 *
 * The daemon runs in a cgroup of the meter. It moves its monitors and containers to two more cgroups, which the meter
 * also reads. Work that the kernel defers to its own threads, such as freeing a network namespace, is not included.
 */
export class CpuMeter {
  readonly #daemonGroup: string;

  private constructor(daemonGroup: string) {
    this.#daemonGroup = daemonGroup;
  }

  static async create(): Promise<CpuMeter> {
    const daemonGroup = join(HIERARCHY, `ruche-sweep-${process.pid}-${meterCount++}`);
    await mkdir(daemonGroup, { recursive: true });
    return new CpuMeter(daemonGroup);
  }

  /** The command prefix that runs a program in the meter's cgroup, with the same PID. */
  get prefix(): readonly string[] {
    return ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(this.#daemonGroup, 'cgroup.procs')];
  }

  /** Returns the CPU time so far, in milliseconds. `engineGroup` is the parent cgroup of the daemon's containers. */
  read(engineGroup: string): number {
    const groups = [this.#daemonGroup, join(HIERARCHY, engineGroup), join(HIERARCHY, `${engineGroup}-monitors`)];
    return groups.filter((group) => existsSync(group)).reduce((sum, group) => sum + usageMs(group), 0);
  }

  /** Returns the anonymous memory of the daemon, its helpers and its monitors, in bytes. Pages of files depend on other processes. */
  readMemory(engineGroup: string): number {
    const groups = [this.#daemonGroup, join(HIERARCHY, `${engineGroup}-monitors`)].filter((group) => existsSync(group));
    const pids = groups.flatMap((group) => readFileSync(join(group, 'cgroup.procs'), 'utf8').match(/\d+/g) ?? []);
    return pids.reduce((sum, pid) => sum + anonymousBytes(pid), 0);
  }

  dispose(): Promise<void> {
    return removeCgroup(this.#daemonGroup);
  }
}

/** A process that has just exited has none. */
function anonymousBytes(pid: string): number {
  const status = ifExists(() => readFileSync(`/proc/${pid}/status`, 'utf8'));
  return 1024 * Number(/^RssAnon:\s+(\d+) kB/m.exec(status ?? '')?.[1] ?? 0);
}

function usageMs(group: string): number {
  if (!IS_V2) return Number(readFileSync(join(group, 'cpuacct.usage'), 'utf8')) / 1e6;
  return Number(/^usage_usec (\d+)$/m.exec(readFileSync(join(group, 'cpu.stat'), 'utf8'))?.[1]) / 1e3;
}
