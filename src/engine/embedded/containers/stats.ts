import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { wallTime } from '../../../base/index.ts';
import { timestamp, zeroTimestamp } from '../../../model/index.ts';
import { readIfExists } from '../../../os/index.ts';
import type { EngineContext } from '../context.ts';
import { readCounters } from '../runtime/cgroups.ts';
import type { Container } from './container.ts';

type Counters = Readonly<Record<string, unknown>>;

async function readNumber(path: string): Promise<number> {
  const text = (await readFile(path, 'utf8')).trim();
  return text === 'max' ? 0 : Number(text);
}

async function memoryStats(context: EngineContext, id: string): Promise<Counters> {
  const directory = context.cgroups.directory(id, 'memory') ?? '';
  const names =
    context.host.cgroupVersion === 1
      ? { usage: 'memory.usage_in_bytes', limit: 'memory.limit_in_bytes' }
      : { usage: 'memory.current', limit: 'memory.max' };
  const [usage, limit, stats] = await Promise.all([
    readNumber(join(directory, names.usage)),
    readNumber(join(directory, names.limit)),
    readCounters(join(directory, 'memory.stat')),
  ]);
  const isUnlimited = limit === 0 || limit > context.host.memoryBytes;
  return { usage, limit: isUnlimited ? context.host.memoryBytes : limit, stats: Object.fromEntries(stats) };
}

/** Returns the CPU time of the container's processes, in nanoseconds. */
async function cpuUsage(context: EngineContext, id: string): Promise<Counters> {
  if (context.host.cgroupVersion === 2) {
    const stat = await readCounters(join(context.cgroups.directory(id, 'cpu') ?? '', 'cpu.stat'));
    const ns = (name: string): number => (stat.get(name) ?? 0) * 1000;
    return {
      total_usage: ns('usage_usec'),
      usage_in_kernelmode: ns('system_usec'),
      usage_in_usermode: ns('user_usec'),
    };
  }
  const directory = context.cgroups.directory(id, 'cpuacct') ?? '';
  const [total, perCpu, user, kernel] = await Promise.all([
    readNumber(join(directory, 'cpuacct.usage')),
    readFile(join(directory, 'cpuacct.usage_percpu'), 'utf8'),
    readNumber(join(directory, 'cpuacct.usage_user')),
    readNumber(join(directory, 'cpuacct.usage_sys')),
  ]);
  return {
    total_usage: total,
    percpu_usage: perCpu.trim().split(' ').map(Number),
    usage_in_usermode: user,
    usage_in_kernelmode: kernel,
  };
}

/** Returns the host's total CPU time, busy and idle, in nanoseconds. `/proc/stat` reports it in ticks of 10 ms. */
async function systemUsage(): Promise<number> {
  const TICK_NS = 10_000_000;
  const [line = ''] = (await readFile('/proc/stat', 'utf8')).split('\n');
  const ticks = line.split(/\s+/).slice(1, 9).map(Number);
  return ticks.reduce((sum, value) => sum + value, 0) * TICK_NS;
}

async function pidsStats(context: EngineContext, id: string): Promise<Counters> {
  const directory = context.cgroups.directory(id, 'pids');
  if (directory === undefined) return {};
  const [current, limit] = await Promise.all([
    readNumber(join(directory, 'pids.current')),
    readNumber(join(directory, 'pids.max')),
  ]);
  return { current, limit };
}

/** Returns the bytes read from and written to each block device, or nothing if the host has no I/O controller. */
async function blockIo(context: EngineContext, id: string): Promise<readonly BlockIoEntry[]> {
  const directory = context.cgroups.directory(id, 'blkio');
  if (directory === undefined) return [];
  const isUnified = context.host.cgroupVersion === 2;
  const text = await readIfExists(join(directory, isUnified ? 'io.stat' : 'blkio.throttle.io_service_bytes_recursive'));
  return isUnified ? parseIoStat(text ?? '') : parseThrottledBytes(text ?? '');
}

/** Returns counters for each interface in the container's network namespace, except loopback. */
async function networkStats(pid: number): Promise<Readonly<Record<string, Counters>>> {
  const text = (await readIfExists(`/proc/${pid}/net/dev`)) ?? '';
  const interfaces: Record<string, Counters> = {};
  for (const line of text.split('\n').slice(2)) {
    const [name = '', columns = ''] = line.trim().split(/:\s*/);
    const values = columns.split(/\s+/).map(Number);
    if (name === '' || name === 'lo' || values.length < 12) continue;
    interfaces[name] = {
      rx_bytes: values[0],
      rx_packets: values[1],
      rx_errors: values[2],
      rx_dropped: values[3],
      tx_bytes: values[8],
      tx_packets: values[9],
      tx_errors: values[10],
      tx_dropped: values[11],
    };
  }
  return interfaces;
}

/** Returns the stats that Docker reports for a container that is not running. */
function idleStats(id: string, name: string): Counters {
  const cpu = { cpu_usage: { total_usage: 0, usage_in_kernelmode: 0, usage_in_usermode: 0 }, throttling_data: {} };
  return {
    read: zeroTimestamp,
    preread: zeroTimestamp,
    id,
    name: `/${name}`,
    num_procs: 0,
    pids_stats: {},
    memory_stats: {},
    cpu_stats: cpu,
    precpu_stats: cpu,
    blkio_stats: { io_service_bytes_recursive: null },
    storage_stats: {},
  };
}

/** Returns one sample of `GET /containers/{id}/stats`. All values are zero if the container is not running. */
export async function containerStats(context: EngineContext, container: Container): Promise<Counters> {
  const { id, name, state } = container.record;
  if (state.kind !== 'running') return idleStats(id, name);
  const [memory, usage, system, pids, disks, networks] = await Promise.all([
    memoryStats(context, id),
    cpuUsage(context, id),
    systemUsage(),
    pidsStats(context, id),
    blockIo(context, id),
    networkStats(state.pid),
  ]);
  return {
    read: timestamp(wallTime(context.clock)),
    preread: zeroTimestamp,
    id,
    name: `/${name}`,
    num_procs: 0,
    pids_stats: pids,
    memory_stats: memory,
    cpu_stats: { cpu_usage: usage, system_cpu_usage: system, online_cpus: context.host.cpus, throttling_data: {} },
    precpu_stats: { cpu_usage: { total_usage: 0, usage_in_kernelmode: 0, usage_in_usermode: 0 }, throttling_data: {} },
    blkio_stats: { io_service_bytes_recursive: disks },
    storage_stats: {},
    networks,
  };
}

/** The bytes transferred between a container and one device, as in the Engine API's `blkio_stats`. */
export interface BlockIoEntry {
  readonly major: number;
  readonly minor: number;
  readonly op: 'read' | 'write';
  readonly value: number;
}

/** Parses the cgroup v2 file `io.stat`, which has one line per device: `254:0 rbytes=4096 wbytes=0 rios=1 …`. */
export function parseIoStat(text: string): BlockIoEntry[] {
  return text.split('\n').flatMap((line) => {
    const [device = '', ...pairs] = line.split(' ');
    const entry = (op: BlockIoEntry['op'], name: string): BlockIoEntry[] =>
      toBlockIoEntries(device, op, pairs.find((pair) => pair.startsWith(name))?.slice(name.length));
    return [...entry('read', 'rbytes='), ...entry('write', 'wbytes=')];
  });
}

/** Parses the cgroup v1 file `blkio.throttle.io_service_bytes_recursive`, with lines such as `254:0 Read 4096`. */
export function parseThrottledBytes(text: string): BlockIoEntry[] {
  return text.split('\n').flatMap((line) => {
    const [device = '', kind, value] = line.split(' ');
    if (kind === 'Read') return toBlockIoEntries(device, 'read', value);
    return kind === 'Write' ? toBlockIoEntries(device, 'write', value) : [];
  });
}

function toBlockIoEntries(device: string, op: BlockIoEntry['op'], value: string | undefined): BlockIoEntry[] {
  const [major, minor] = device.split(':').map(Number);
  if (major === undefined || minor === undefined || value === undefined) return [];
  return [{ major, minor, op, value: Number(value) }];
}
