import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';

/** The unit of CPU time in /proc, which is the same on every architecture. */
const JIFFY_MS = 10;

/** Returns the CPU time that all threads of a process have used so far, in milliseconds. */
export function cpuMs({ pid }: Pick<ChildProcess, 'pid'>): number {
  // The format is `pid (name) state ...`. The name can contain any character. utime and stime are the 12th and 13th
  // fields after it.
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /s, '')
    .split(' ');
  return (Number(fields[11]) + Number(fields[12])) * JIFFY_MS;
}

/** Kills a process and resolves when it has exited. */
export async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const exited = once(child, 'exit');
  child.kill('SIGKILL');
  await exited;
}
