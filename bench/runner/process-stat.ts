import { readFileSync } from 'node:fs';

/** The unit of the CPU times in /proc, in milliseconds. */
const TICK_MS = 10;

interface ProcessStat {
  readonly parent: number;
  readonly cpuMs: number;
  /** The CPU time of the descendants that have ended. */
  readonly childrenCpuMs: number;
}

/** Reads a process's entry in proc(5). The fields are counted from the end of its name. */
export function statOf(pid: number): ProcessStat {
  const text = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  const sumMs = (index: number) => (Number(fields[index]) + Number(fields[index + 1])) * TICK_MS;
  return { parent: Number(fields[1]), cpuMs: sumMs(11), childrenCpuMs: sumMs(13) };
}

export function cpuTimeMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + statOf(pid).cpuMs, 0);
}
