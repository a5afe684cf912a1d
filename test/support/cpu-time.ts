import { readFileSync } from 'node:fs';

/** Linux reports CPU time in hundredths of a second. */
const MS_PER_TICK = 10;

/**
 * Returns the CPU time, in milliseconds, that the main thread of a process uses during `operation`. Unlike the elapsed
 * time, it does not include the time in which other processes run.
 */
export async function mainThreadCpuMs(pid: number, operation: () => Promise<void>): Promise<number> {
  const before = readTicks(pid);
  await operation();
  return (readTicks(pid) - before) * MS_PER_TICK;
}

function readTicks(pid: number): number {
  const [user, system] = readTimes(`/proc/${pid}/task/${pid}/stat`);
  return Number(user) + Number(system);
}

/** Returns the fields from `utime` on. See proc_pid_stat(5). Those after the command start with the third one. */
function readTimes(file: string): string[] {
  const stat = readFileSync(file, 'utf8');
  return stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11);
}

/** Returns the CPU time that a process and the children that have exited have used so far, in milliseconds. */
export function cpuMsWithChildren(pid: number): number {
  const fields = readTimes(`/proc/${pid}/stat`).slice(0, 4);
  return fields.reduce((sum, ticks) => sum + Number(ticks), 0) * MS_PER_TICK;
}
