import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type ExecTarget, startSession } from './session.ts';

/** The amount of check output to keep, as in Docker. */
const MAX_OUTPUT_BYTES = 4096;

/** A health check command to run in a container. */
export interface CheckRequest extends ExecTarget {
  /** The content of the runtime's `process.json`. */
  readonly processSpec: string;
  readonly timeoutMs: number;
}

export interface CheckResult {
  readonly exitCode: number;
  /** The beginning of stdout and stderr, or the reason why the command could not start. */
  readonly output: string;
  /** Whether the command was killed because it exceeded its timeout. */
  readonly hasTimedOut: boolean;
}

/**
 * Runs a health check command to completion. This runs in the launcher, so that the cost of a check does not grow with
 * the daemon's memory. The file operations are synchronous, because the run directory is normally in memory.
 */
export async function runCheck({ processSpec, timeoutMs, ...target }: CheckRequest): Promise<CheckResult> {
  let timer: NodeJS.Timeout | undefined;
  mkdirSync(target.directory, { mode: 0o700 });
  try {
    writeFileSync(join(target.directory, 'process.json'), processSpec);
    const session = await startSession({ ...target, tty: false, stdin: false, stdout: true, stderr: true });
    const stream = session.stream();
    const killFailure = Promise.withResolvers<never>();
    let hasTimedOut = false;
    timer = setTimeout(() => {
      hasTimedOut = true;
      stream.kill().catch(killFailure.reject);
    }, timeoutMs);
    const output = await Promise.race([readTruncated(stream.output), killFailure.promise]);
    return { exitCode: await stream.exitCode, output, hasTimedOut };
  } finally {
    clearTimeout(timer);
    rmSync(target.directory, { recursive: true, force: true });
  }
}

/** Reads all output and returns its beginning, followed by an ellipsis if it was truncated. */
async function readTruncated(output: AsyncIterable<{ readonly bytes: Uint8Array }>): Promise<string> {
  let buffer = Buffer.alloc(0);
  let isTruncated = false;
  for await (const { bytes } of output) {
    isTruncated ||= buffer.length + bytes.length > MAX_OUTPUT_BYTES;
    if (buffer.length < MAX_OUTPUT_BYTES) buffer = Buffer.concat([buffer, bytes]).subarray(0, MAX_OUTPUT_BYTES);
  }
  return isTruncated ? `${buffer}...` : buffer.toString();
}
