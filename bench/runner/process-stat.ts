import { readFileSync } from 'node:fs';

/** The unit of the CPU times in /proc, in milliseconds. */
const TICK_MS = 10;

/** Reads a process's entry in proc(5). The fields are counted from the end of its name. */
export function statOf(pid: number): { readonly parent: number; readonly cpuMs: number } {
  const text = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  return { parent: Number(fields[1]), cpuMs: (Number(fields[11]) + Number(fields[12])) * TICK_MS };
}

export function cpuTimeMs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + statOf(pid).cpuMs, 0);
}
