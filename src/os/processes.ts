import { readFileSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';

/** Identifies a process even if its PID is later reused. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Clock ticks since boot, field 22 of `/proc/PID/stat`. */
  readonly startTicks: string;
}

/** Reads a small file. Returns `undefined` if it does not exist or, under /proc, if its process has exited. */
export async function readIfExists(path: string): Promise<string | undefined> {
  return readFile(path, 'utf8').catch(undefinedIfNotFound);
}

/** Returns `undefined` if the file or process that `read` accesses no longer exists. */
export function ifExists<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (cause) {
    return undefinedIfNotFound(cause);
  }
}

/** Returns the code of a system error, such as `ENOENT`. */
export function errorCode(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined;
}

export function undefinedIfNotFound(cause: unknown): undefined {
  const code = errorCode(cause);
  if (code === 'ENOENT' || code === 'ESRCH' || code === 'ENOTDIR') return undefined;
  throw cause;
}

interface ProcessStat {
  readonly name: string;
  readonly startTicks: string;
  readonly flags: number;
}

const PF_FORKNOEXEC = 0x40;

/**
 * Parses `/proc/PID/stat`. The name can contain any character, so fields are counted from the last `)`.
 *
 * Returns `undefined` for a zombie. A process whose main thread has exited while other threads run also shows as a
 * zombie, but counts as alive.
 */
function parseStat(stat: string | undefined): ProcessStat | undefined {
  if (stat === undefined) return undefined;
  const nameEnd = stat.lastIndexOf(')');
  const fields = stat.slice(nameEnd + 2).split(' ');
  const [state, threads, startTicks] = [fields[0], fields[17], fields[19]];
  if (startTicks === undefined || state === 'X' || (state === 'Z' && Number(threads) <= 1)) return undefined;
  return { name: stat.slice(stat.indexOf('(') + 1, nameEnd), startTicks, flags: Number(fields[6]) };
}

async function readStat(pid: number): Promise<ProcessStat | undefined> {
  return parseStat(await readIfExists(`/proc/${pid}/stat`));
}

/** Returns the identity of the process with this PID, or `undefined` if there is none or it is a zombie. */
export async function identify(pid: number): Promise<ProcessIdentity | undefined> {
  const stat = await readStat(pid);
  return stat && { pid, startTicks: stat.startTicks };
}

/** Returns a process's name (`comm`, at most 15 characters), or `undefined` if it has exited or is a zombie. */
export async function processName(pid: number): Promise<string | undefined> {
  return (await readStat(pid))?.name;
}

/** Reports whether a process is alive, and has not executed a program since it was forked. */
export async function isBeforeExec(pid: number): Promise<boolean> {
  const stat = await readStat(pid);
  return stat !== undefined && (stat.flags & PF_FORKNOEXEC) !== 0;
}

export async function isAlive(identity: ProcessIdentity): Promise<boolean> {
  return (await identify(identity.pid))?.startTicks === identity.startTicks;
}

/**
 * Like `isAlive`, at a twentieth of the cost. The read waits while the process executes a new program, so use this only
 * for trusted processes.
 */
export function isAliveSync({ pid, startTicks }: ProcessIdentity): boolean {
  return parseStat(ifExists(() => readFileSync(`/proc/${pid}/stat`, 'utf8')))?.startTicks === startTicks;
}

/** Returns the command line of a process, program first, or `undefined` if the process has exited. */
export async function processArguments(pid: number): Promise<readonly string[] | undefined> {
  return (await readIfExists(`/proc/${pid}/cmdline`))?.split('\0');
}

/**
 * Returns the PIDs of processes whose arguments match. It scans all of /proc, so use it only for recovery.
 *
 * The reads are synchronous, which is 30 times faster: /proc never waits for a disk, and a thousand thread pool round
 * trips would delay startup by half a second.
 */
export async function findByArguments(matches: (args: readonly string[]) => boolean): Promise<number[]> {
  const names = (await readdir('/proc')).filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid);
  return names.map(Number).filter((pid) => {
    const line = ifExists(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8'));
    return line !== undefined && matches(line.split('\0'));
  });
}

/** Returns the PIDs of processes that have an argument equal to `argument`. */
export function findByArgument(argument: string): Promise<number[]> {
  return findByArguments((args) => args.includes(argument));
}

/** Sends a signal, given by number. Returns false if the process has exited. */
export async function sendSignal(identity: ProcessIdentity, signal: number): Promise<boolean> {
  if (!(await isAlive(identity))) return false;
  return ifExists(() => process.kill(identity.pid, signal)) !== undefined;
}

/**
 * Sends SIGKILL to a process, or to a process group if `pid` is negative. It is not an error if it has already exited.
 *
 * @throws {RangeError} If `pid` is 0 or -1, which would select the caller's process group or every process.
 */
export function killNow(pid: number): void {
  if (pid === 0 || pid === -1) throw new RangeError(`${pid} is not the ID of a process or process group`);
  ifExists(() => process.kill(pid, 'SIGKILL'));
}
