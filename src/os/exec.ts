import { type ChildProcess, spawn as nodeSpawn, type SpawnOptions } from 'node:child_process';
import type { Readable } from 'node:stream';
import { killNow } from './processes.ts';

export type { ChildProcess, ChildProcessByStdio } from 'node:child_process';

/** Default limit on each captured output stream. The system tools that Ruche runs print far less. */
export const MAX_OUTPUT_BYTES = 1_048_576;

/** A program could not be started, timed out, or (for `execOutput`) exited with an error. */
export class ExecError extends Error {
  /** The program and its arguments. */
  readonly command: string;
  /** The failure without the command, for callers that wrap it in their own error. */
  readonly reason: string;

  constructor(command: readonly string[], reason: string, options?: ErrorOptions) {
    super(`${command.join(' ')} failed: ${reason}`, options);
    this.command = command.join(' ');
    this.reason = reason;
  }
}

export interface ExitStatus {
  /** The exit code, or -1 if a signal killed the process. */
  readonly code: number;
  /** Empty unless standard error is a pipe. */
  readonly stderr: string;
}

export interface ExecResult extends ExitStatus {
  readonly stdout: string;
}

export interface ExecOptions {
  /** Written to standard input, which is then closed. */
  readonly input?: string | Uint8Array | undefined;
  readonly cwd?: string | undefined;
  /** Defaults to the environment of this process. */
  readonly env?: NodeJS.ProcessEnv;
  /** The program is killed after this time. There is no default. */
  readonly timeoutMs?: number;
  /** Aborting kills the program. */
  readonly signal?: AbortSignal | undefined;
  /** Called when a timeout or an abort has killed the program. It may stay blocked in the kernel for any time. */
  readonly onKill?: (child: ChildProcess) => void;
  /** Output beyond this limit is read and discarded. Applies to each stream. */
  readonly maxOutputBytes?: number;
  /** The encoding of standard output. The default is UTF-8, and `latin1` preserves every byte. */
  readonly encoding?: BufferEncoding;
  /** Runs the program in its own process group, so that a timeout or abort also kills its children. */
  readonly processGroup?: boolean;
  /** Open files that the program inherits as descriptors 3, 4 and so on. */
  readonly inheritFds?: readonly number[];
}

/**
 * Starts a long-lived or streaming child. Use `exec` for a program that runs to completion.
 *
 * This is Node's `spawn` with two changes. `signal` and `timeout` kill with SIGKILL. A write error on standard input does not crash
 * this process, because a child that exits without reading its input reports the problem through its exit status.
 */
export const spawn = ((file: string, args: readonly string[], options: SpawnOptions) => {
  const child = nodeSpawn(file, args, { killSignal: 'SIGKILL', ...options });
  child.stdin?.on('error', () => child.stdin?.destroy());
  return child;
}) as typeof nodeSpawn; // Keeps the overloads that derive the stream types from `stdio`.

/**
 * Resolves when the child has exited and closed its output. Call it directly after `spawn`.
 *
 * @param maxStderrBytes Standard error beyond this limit is read and discarded.
 * @throws {ExecError} if the child could not be started, or was aborted through the `signal` option of `spawn`.
 */
export function waitForExit(child: ChildProcess, maxStderrBytes = MAX_OUTPUT_BYTES): Promise<ExitStatus> {
  const stderr = capture(child.stderr, maxStderrBytes);
  return new Promise((resolve, reject) => {
    child.on('error', (cause) => reject(new ExecError(child.spawnargs, cause.message, { cause })));
    child.on('close', (code) => resolve({ code: code ?? -1, stderr: stderr() }));
  });
}

/** Explains a failed exit: the program's own message if it printed one, otherwise its status. */
export function describeExit({ code, stderr }: ExitStatus): string {
  return stderr.trim() || (code === -1 ? 'it was killed by a signal' : `it exited with code ${code}`);
}

/**
 * Runs a program to completion. A non-zero exit code is a result, not an error.
 *
 * @throws {ExecError} if the program cannot be started or times out. If `signal` aborts, throws its reason.
 */
export async function exec(file: string, args: readonly string[], options: ExecOptions = {}): Promise<ExecResult> {
  const { input, cwd, env, timeoutMs, signal, maxOutputBytes = MAX_OUTPUT_BYTES, processGroup = false } = options;
  signal?.throwIfAborted();
  const child = spawn(file, args, {
    cwd,
    env,
    detached: processGroup,
    stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe', ...(options.inheritFds ?? [])],
  });
  child.stdin?.end(input);
  const stdout = capture(child.stdout, maxOutputBytes, options.encoding);
  const killed = Promise.withResolvers<never>();
  // A process in uninterruptible sleep does not die on SIGKILL, so the caller does not wait for the exit.
  const kill = (reason: unknown) => {
    if (child.pid !== undefined && processGroup) killNow(-child.pid);
    else if (child.pid !== undefined) child.kill('SIGKILL');
    child.stdout?.destroy();
    child.stderr?.destroy();
    options.onKill?.(child);
    killed.reject(reason);
  };
  const onAbort = () => kill(signal?.reason);
  const onTimeout = () => kill(new ExecError([file, ...args], 'it timed out'));
  const timer = timeoutMs === undefined ? undefined : setTimeout(onTimeout, timeoutMs);
  signal?.addEventListener('abort', onAbort);
  try {
    const status = await Promise.race([waitForExit(child, maxOutputBytes), killed.promise]);
    return { ...status, stdout: stdout() };
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', onAbort);
  }
}

/**
 * Runs a program that is expected to succeed and returns its standard output.
 *
 * @throws {ExecError} like `exec`, and also if the exit code is not zero or the output reaches its limit.
 */
export async function execOutput(file: string, args: readonly string[], options: ExecOptions = {}): Promise<string> {
  const { maxOutputBytes = MAX_OUTPUT_BYTES } = options;
  const result = await exec(file, args, options);
  if (result.code !== 0) throw new ExecError([file, ...args], describeExit(result));
  if (result.stdout.length >= maxOutputBytes)
    throw new ExecError([file, ...args], `its output reached the limit of ${maxOutputBytes} bytes`);
  return result.stdout;
}

/** A child has no streams if it could not be started for lack of file descriptors. */
function capture(
  stream: Readable | null | undefined,
  maxLength: number,
  encoding: BufferEncoding = 'utf8',
): () => string {
  let text = '';
  stream?.setEncoding(encoding).on('data', (chunk: string) => {
    text += chunk.slice(0, maxLength - text.length);
  });
  return () => text;
}
