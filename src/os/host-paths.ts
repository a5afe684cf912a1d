/**
 * Access to paths that a user chose. Such a path may be on a file server that has stopped responding, and a blocked system call cannot
 * be canceled. Node.js has four I/O threads for the whole process, so each call here runs in a coreutils process that can be abandoned.
 *
 * All functions throw `path-unresponsive`, which is retryable, after `PATH_TIMEOUT_MS`. They throw `path-inaccessible` for other errors.
 */
import { osError } from './errors.ts';
import { type ChildProcess, describeExit, ExecError, type ExecResult, exec } from './exec.ts';

/** Long enough for an automounter or a disk that has to spin up. It is below the callers' own timeouts, whose errors name no path. */
const PATH_TIMEOUT_MS = 8_000;

/** The C locale makes the error messages predictable. */
const ENVIRONMENT = { PATH: '/usr/local/bin:/usr/bin:/bin', LC_ALL: 'C' };
const MISSING = /: (No such file or directory|Not a directory)( \(os error \d+\))?\n$/;
const NOT_A_LINK = /: Invalid (argument|input)( \(os error \d+\))?\n$/;

/** The commands that are running. Callers with the same command share one process. */
const running = new Map<string, Promise<ExecResult>>();

/** The paths with killed processes that are still blocked in the kernel, and the `performance.now()` of the latest kill. */
const abandoned = new Map<string, { processes: number; lastAt: number }>();

export interface HostPathStats {
  /** The file type and the permissions, as in stat(2). */
  readonly mode: number;
  readonly sizeBytes: number;
  readonly uid: number;
  readonly gid: number;
  /** The device numbers, if the file is a device node. */
  readonly major: number;
  readonly minor: number;
}

/** Returns the attributes of a file, or `undefined` if it does not exist. Follows symlinks. */
export async function statHostPath(path: string): Promise<HostPathStats | undefined> {
  const result = await run('stat', ['-L', '-c', '0x%f %s %u %g 0x%t 0x%T', '--', path], path);
  if (isMissing(result)) return undefined;
  const [mode = 0, sizeBytes = 0, uid = 0, gid = 0, major = 0, minor = 0] = outputOf(result, path)
    .split(' ')
    .map(Number);
  return { mode, sizeBytes, uid, gid, major, minor };
}

/** What tells a directory from another one at the same path. It has no device number, because a reboot can change that. */
export interface DirectoryIdentity {
  readonly inode: string;
  /** In seconds since the epoch. It is 0 if the file system does not store it, and the inode may then be arbitrary too. */
  readonly createdAt: number;
  readonly mountPoint: string;
}

/** Returns `undefined` if the path does not exist or is no directory. */
export async function identifyHostDirectory(path: string): Promise<DirectoryIdentity | undefined> {
  const result = await run('stat', ['-L', '-c', '%i %W %m', '--', `${path}/`], path);
  if (isMissing(result)) return undefined;
  const [inode = '', createdAt, ...words] = outputOf(result, path).replace(/\n$/, '').split(' ');
  return { inode, createdAt: Number(createdAt) || 0, mountPoint: words.join(' ') };
}

/** Throws only if the path hangs. It leaves a missing or inaccessible path to the operation that follows. */
export async function requireResponsivePath(path: string): Promise<void> {
  await run('stat', ['-L', '-c', '%s', '--', path], path);
}

/** Resolves the symlinks in a path. Returns `undefined` if it does not exist. */
export async function resolveHostPath(path: string): Promise<string | undefined> {
  const result = await run('realpath', ['-e', '--', path], path);
  return isMissing(result) ? undefined : outputOf(result, path).replace(/\n$/, '');
}

/** Returns the content of a symlink, or `undefined` if the path is missing or is another kind of file. */
export async function readHostLink(path: string): Promise<string | undefined> {
  const result = await run('readlink', ['-v', '-n', '--', path], path);
  const isOtherFile = result.code !== 0 && NOT_A_LINK.test(result.stderr);
  return isOtherFile || isMissing(result) ? undefined : outputOf(result, path);
}

/** Creates a directory and its parents, unless it exists. */
export async function makeHostDirectory(path: string): Promise<void> {
  outputOf(await run('mkdir', ['-p', '--', path], path), path);
}

/** Reports whether a directory has no entries. The path must be absolute. */
export async function isEmptyHostDirectory(path: string): Promise<boolean> {
  return outputOf(await run('find', ['-H', path, '-mindepth', '1', '-print', '-quit'], path), path) === '';
}

/** Reads the beginning of a text file, up to `MAX_OUTPUT_BYTES`. */
export async function readHostFile(path: string, maxBytes: number): Promise<string> {
  return outputOf(await run('head', ['-c', String(maxBytes), '--', path], path), path);
}

function isMissing({ code, stderr }: ExecResult): boolean {
  return code !== 0 && MISSING.test(stderr);
}

function outputOf(result: ExecResult, path: string): string {
  if (result.code === 0) return result.stdout;
  // The message ends with the system's error, after the name of the program and the path.
  throw osError('path-inaccessible', { path, reason: describeExit(result).split(': ').at(-1) ?? '' });
}

function run(program: string, args: readonly string[], path: string): Promise<ExecResult> {
  const key = JSON.stringify([program, ...args]);
  const result = running.get(key) ?? start(program, args, path).finally(() => running.delete(key));
  running.set(key, result);
  return result;
}

async function start(program: string, args: readonly string[], path: string): Promise<ExecResult> {
  if (path.includes('\0')) throw osError('path-inaccessible', { path, reason: 'the path contains a NUL character' });
  const unresponsive = () => osError('path-unresponsive', { path, timeoutMs: PATH_TIMEOUT_MS });
  // Each process that cannot exit lengthens the pause before the next attempt, so that a day of retries leaves only about 150 of them.
  // The attempts never stop, because the file system may have been mounted again.
  const stuck = abandoned.get(path);
  if (stuck !== undefined && performance.now() < stuck.lastAt + stuck.processes * PATH_TIMEOUT_MS) throw unresponsive();
  let hasTimedOut = false;
  const onKill = (child: ChildProcess) => {
    hasTimedOut = true;
    trackUntilExit(child, path);
  };
  try {
    return await exec(program, args, { env: ENVIRONMENT, timeoutMs: PATH_TIMEOUT_MS, onKill });
  } catch (cause) {
    if (hasTimedOut) throw unresponsive();
    if (!(cause instanceof ExecError)) throw cause;
    throw osError('path-check-failed', { path, reason: cause.reason, cause });
  }
}

function trackUntilExit(child: ChildProcess, path: string): void {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const stuck = abandoned.get(path) ?? { processes: 0, lastAt: 0 };
  stuck.processes++;
  stuck.lastAt = performance.now();
  abandoned.set(path, stuck);
  child.unref();
  child.once('exit', () => {
    if (--stuck.processes === 0) abandoned.delete(path);
  });
}
