import { pipeline } from 'node:stream/promises';
import { type ExecOptions, spawn, waitForExit } from './exec.ts';

const MAX_STDERR_BYTES = 2_000;

export interface ProgramOptions extends Pick<ExecOptions, 'cwd' | 'env'> {
  readonly input?: AsyncIterable<Uint8Array> | undefined;
  /** Whether the input is a response to the output. Such a program decides itself when it has read enough. */
  readonly isInteractive?: boolean;
  readonly signal: AbortSignal;
}

/**
 * Runs a program, yields its output with back pressure, and returns how it has exited. The program is killed if the signal aborts, if
 * the caller stops reading, or if `input` throws. That error is then rethrown.
 */
export async function* streamProgram(
  [file, args]: readonly [file: string, args: readonly string[]],
  { input, isInteractive = false, signal, ...options }: ProgramOptions,
): AsyncGenerator<Buffer, { readonly code: number; readonly stderr: string }> {
  signal.throwIfAborted();
  const child = spawn(file, args, { ...options, stdio: 'pipe' });
  const interrupted = Promise.withResolvers<never>();
  // A program that is blocked on a file system does not die, so nothing waits for its exit after an interruption.
  const exited = Promise.race([waitForExit(child, MAX_STDERR_BYTES), interrupted.promise]);
  const settled = Promise.allSettled([exited]);
  const interrupt = (reason: unknown) => {
    interrupted.reject(reason);
    child.kill('SIGKILL');
    child.stdout.destroy();
  };
  const onAbort = () => interrupt(signal.reason);
  signal.addEventListener('abort', onAbort);
  async function* guardedInput() {
    try {
      yield* input ?? [];
    } catch (error) {
      // The program must not take the end of its input for the end of the data.
      interrupt(error);
    }
  }
  // A program that closes its input early explains why in its exit status.
  const written = Promise.allSettled([pipeline(guardedInput(), child.stdin)]);
  try {
    try {
      yield* child.stdout;
    } catch (error) {
      interrupt(error);
    }
    const status = await exited;
    if (status.code !== 0 || input === undefined || isInteractive) return status;
    const [writing] = await Promise.race([written, interrupted.promise]);
    return writing.status === 'fulfilled' ? status : { code: 1, stderr: 'it did not read all of its input' };
  } finally {
    signal.removeEventListener('abort', onAbort);
    interrupt(new Error('the caller has stopped reading'));
    await settled;
  }
}
