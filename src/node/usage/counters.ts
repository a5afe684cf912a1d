// Reads resource counters directly from the kernel, which works the same way for both engines. The reads are
// synchronous, because these files are in memory and an asynchronous read costs several times as much.
import { readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

/** Returns the content of a file, or `undefined` if the file, or the process or cgroup behind it, does not exist. */
export type ReadFile = (path: string) => string | undefined;

export const readKernelFile: ReadFile = (path) => {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    if (['ENOENT', 'ESRCH', 'ENODEV'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
};

/** The usage of a container. All values but the memory are totals since it started. */
export interface ContainerCounters {
  readonly cpuNanos: number;
  /** Includes file caches. */
  readonly memoryBytes: number;
  /** Excludes inactive file caches, as `docker stats` and cAdvisor do. */
  readonly workingSetBytes: number;
  readonly anonymousBytes: number;
  readonly cacheBytes: number;
  readonly diskReadBytes: number;
  readonly diskWriteBytes: number;
  /** The interfaces of the container's network namespace, without loopback. */
  readonly interfaces: ReadonlyArray<{
    readonly name: string;
    readonly receivedBytes: number;
    readonly transmittedBytes: number;
  }>;
}

export interface HostCounters {
  readonly cpus: number;
  /** The time for which the CPUs have been busy since the host booted. */
  readonly cpuNanos: number;
  readonly memoryBytes: number;
  readonly totalMemoryBytes: number;
}

/** The cgroup directories of a container. A controller that does not track the container has none. */
export interface ContainerCgroups {
  readonly version: 1 | 2;
  readonly cpu: string;
  readonly memory: string | undefined;
  readonly io: string | undefined;
}

export interface CgroupMount {
  readonly root: string;
  readonly path: string;
  /** The unified hierarchy has the empty name, as in `/proc/PID/cgroup`. */
  readonly controllers: readonly string[];
}

export function readCgroupMounts(read: ReadFile): readonly CgroupMount[] {
  const lines = (read('/proc/self/mountinfo') ?? '').matchAll(/^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)$/gm);
  return Array.from(lines, ([, root = '', path = '', type, options = '']) => ({
    root,
    path,
    controllers: type === 'cgroup2' ? [''] : options.split(','),
  }));
}

/**
 * Finds the cgroups of a container through its main process. Returns `undefined` if that process is in no cgroup that
 * is named after the container, for example because it has exited or the engine runs in another PID namespace.
 */
export function findCgroups(
  read: ReadFile,
  mounts: readonly CgroupMount[],
  containerId: string,
  pid: number,
): ContainerCgroups | undefined {
  const memberships = [...(read(`/proc/${pid}/cgroup`) ?? '').matchAll(/^\d+:([^:]*):(.*)$/gm)];
  const directory = (controller: string) => {
    const segments = memberships.find(([, names]) => names?.split(',').includes(controller))?.[2]?.split('/') ?? [];
    // The process may have moved to a child of the container's cgroup.
    const depth = segments.findIndex((segment) => segment.includes(containerId));
    if (depth < 0) return undefined;
    const group = segments.slice(0, depth + 1).join('/');
    const mount = mounts.findLast(
      ({ controllers, root }) => controllers.includes(controller) && group.startsWith(root),
    );
    return mount && join(mount.path, relative(mount.root, group));
  };
  const [cpu, unified] = [directory('cpuacct'), directory('')];
  if (cpu !== undefined) return { version: 1, cpu, memory: directory('memory'), io: directory('blkio') };
  return unified === undefined ? undefined : { version: 2, cpu: unified, memory: unified, io: unified };
}

const LAYOUTS = {
  1: {
    cpuFile: 'cpuacct.usage',
    cpu: /^(\d+)/g,
    cpuUnitNanos: 1,
    memoryFile: 'memory.usage_in_bytes',
    inactive: /^total_inactive_file (\d+)/gm,
    anonymous: /^total_rss (\d+)/gm,
    cache: /^total_cache (\d+)/gm,
    ioFile: 'blkio.throttle.io_service_bytes_recursive',
    read: / Read (\d+)/g,
    write: / Write (\d+)/g,
  },
  2: {
    cpuFile: 'cpu.stat',
    cpu: /^usage_usec (\d+)/gm,
    cpuUnitNanos: 1_000,
    memoryFile: 'memory.current',
    inactive: /^inactive_file (\d+)/gm,
    anonymous: /^anon (\d+)/gm,
    cache: /^file (\d+)/gm,
    ioFile: 'io.stat',
    read: / rbytes=(\d+)/g,
    write: / wbytes=(\d+)/g,
  },
} as const;

/** Returns the counters of a container, or `undefined` if it has exited. */
export function readContainer(read: ReadFile, cgroups: ContainerCgroups, pid: number): ContainerCounters | undefined {
  const layout = LAYOUTS[cgroups.version];
  const file = (directory: string | undefined, name: string) => directory && read(`${directory}/${name}`);
  const memoryBytes = Number(file(cgroups.memory, layout.memoryFile) ?? 0);
  const memory = file(cgroups.memory, 'memory.stat');
  const io = file(cgroups.io, layout.ioFile);
  const cpu = file(cgroups.cpu, layout.cpuFile);
  const network = read(`/proc/${pid}/net/dev`);
  if (cpu === undefined || network === undefined) return undefined;
  return {
    cpuNanos: sumOf(cpu, layout.cpu) * layout.cpuUnitNanos,
    memoryBytes,
    workingSetBytes: Math.max(0, memoryBytes - sumOf(memory, layout.inactive)),
    anonymousBytes: sumOf(memory, layout.anonymous),
    cacheBytes: sumOf(memory, layout.cache),
    diskReadBytes: sumOf(io, layout.read),
    diskWriteBytes: sumOf(io, layout.write),
    interfaces: Array.from(
      network.matchAll(/^ *(\S+): *(\d+)(?: +\d+){7} +(\d+)/gm),
      ([, name = '', received, transmitted]) => ({
        name,
        receivedBytes: Number(received),
        transmittedBytes: Number(transmitted),
      }),
    ).filter(({ name }) => name !== 'lo'),
  };
}

/** The unit of the times in `/proc/stat`. */
const TICK_NANOS = 10_000_000;

export function readHost(read: ReadFile): HostCounters {
  const stat = read('/proc/stat') ?? '';
  const [, user = 0, nice = 0, system = 0, , , irq = 0, softIrq = 0] = stat.split(/\s+/, 8).map(Number);
  const memory = read('/proc/meminfo');
  const totalMemoryBytes = sumOf(memory, /^MemTotal: +(\d+)/gm) * 1024;
  return {
    cpus: stat.match(/^cpu\d/gm)?.length ?? 0,
    cpuNanos: (user + nice + system + irq + softIrq) * TICK_NANOS,
    memoryBytes: totalMemoryBytes - sumOf(memory, /^MemAvailable: +(\d+)/gm) * 1024,
    totalMemoryBytes,
  };
}

function sumOf(text: string | undefined, pattern: RegExp): number {
  return [...(text ?? '').matchAll(pattern)].reduce((sum, [, value]) => sum + Number(value), 0);
}
