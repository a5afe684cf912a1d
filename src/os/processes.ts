import { readFileSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';

/** A process that can't be mistaken for a later one with the same number. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Clock ticks since boot, field 22 of `/proc/PID/stat`. */
  readonly startTicks: string;
}

/** Reads a small file; `undefined` when it is not there (any more). Of /proc also when the process has ended while we read. */
export async function readIfThere(path: string): Promise<string | undefined> {
  return readFile(path, 'utf8').catch(undefinedIfGone);
}

/** Returns `undefined` if the file or process that `read` accesses no longer exists. */
export function ifThere<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (cause) {
    return undefinedIfGone(cause);
  }
}

function undefinedIfGone(cause: unknown): undefined {
  const code = cause instanceof Error && 'code' in cause ? cause.code : undefined;
  if (code === 'ENOENT' || code === 'ESRCH' || code === 'ENOTDIR') return undefined;
  throw cause;
}

interface ProcessStat {
  readonly name: string;
  readonly startTicks: string;
}

/**
 * From `/proc/PID/stat`; the name may hold any character, so fields count from the last `)`. `undefined` for a zombie that waits to be
 * reaped, but not for a process whose first thread alone has ended: it shows as a zombie too, and runs on in its other threads.
 */
async function readStat(pid: number): Promise<ProcessStat | undefined> {
  const stat = await readIfThere(`/proc/${pid}/stat`);
  if (stat === undefined) return undefined;
  const nameEnd = stat.lastIndexOf(')');
  const fields = stat.slice(nameEnd + 2).split(' ');
  const [state, threads, startTicks] = [fields[0], fields[17], fields[19]];
  if (startTicks === undefined || state === 'X' || (state === 'Z' && Number(threads) <= 1)) return undefined;
  return { name: stat.slice(stat.indexOf('(') + 1, nameEnd), startTicks };
}

/** Who has this number now; `undefined` when nobody has, or only a zombie. */
export async function identify(pid: number): Promise<ProcessIdentity | undefined> {
  const stat = await readStat(pid);
  return stat && { pid, startTicks: stat.startTicks };
}

/** The kernel's name for a process, at most 15 characters of the program that it last became; `undefined` as for `identify`. */
export async function nameOf(pid: number): Promise<string | undefined> {
  return (await readStat(pid))?.name;
}

export async function isAlive(identity: ProcessIdentity): Promise<boolean> {
  return (await identify(identity.pid))?.startTicks === identity.startTicks;
}

/** The arguments of a process, its program first; `undefined` when it is gone. */
export async function argumentsOf(pid: number): Promise<readonly string[] | undefined> {
  return (await readIfThere(`/proc/${pid}/cmdline`))?.split('\0');
}

/**
 * Processes whose arguments are as `isMeant` says. Reads all of /proc, for recovery only; at once, for that takes a thirtieth of the
 * time: nothing there waits for a disk, and a thousand changes of thread would hold the start up for half a second.
 */
export async function findByArguments(isMeant: (args: readonly string[]) => boolean): Promise<number[]> {
  const names = (await readdir('/proc')).filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid);
  return names.map(Number).filter((pid) => {
    const line = ifThere(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8'));
    return line !== undefined && isMeant(line.split('\0'));
  });
}

/** Those one of whose arguments is exactly `argument`. */
export function findByArgument(argument: string): Promise<number[]> {
  return findByArguments((args) => args.includes(argument));
}

/** Sends a signal by its number; false when the process is gone. */
export async function signalTo(identity: ProcessIdentity, signal: number): Promise<boolean> {
  if (!(await isAlive(identity))) return false;
  return ifThere(() => process.kill(identity.pid, signal)) !== undefined;
}

/** Sends SIGKILL; a process that is gone is what was wanted. */
export function killNow(pid: number): void {
  ifThere(() => process.kill(pid, 'SIGKILL'));
}
