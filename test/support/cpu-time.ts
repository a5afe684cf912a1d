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
  const stat = readFileSync(`/proc/${pid}/task/${pid}/stat`, 'utf8');
  // See proc_pid_stat(5). The fields after the command start with the third one.
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11);
  return Number(user) + Number(system);
}
