import { constants } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { OutputFrame, ProcessStream } from '../../interface/exec.ts';
import type { AttachOptions } from '../../interface/local.ts';
import type { Container } from '../containers/container.ts';
import { embeddedError } from '../errors.ts';
import { findLogEnd, type LogPosition } from '../logs/files.ts';
import { type LogSource, readOutput } from '../logs/reader.ts';
import { AttachedInput } from './attached-input.ts';
import { AttachedOutput } from './attached-output.ts';
import { AttachedRun } from './attached-run.ts';

/** Returns a readable source for a container's log. */
export function logSource(container: Container): LogSource {
  return {
    directory: container.logDirectory,
    // The log of a container that has never started has not ended, so a follower waits for the start.
    hasEnded: () =>
      container.isRemoved ||
      (!container.isRunning && container.record.state.kind !== 'starting' && container.record.state.kind !== 'created'),
    onEnd: (wake) => container.watch(wake),
  };
}

/** Sends a new terminal size to the container's monitor. */
export async function resizeContainer(container: Container, rows: number, columns: number): Promise<void> {
  if (!container.isRunning) throw embeddedError('container-not-running', { id: container.record.id });
  if (container.record.create.Tty !== true) return;
  // The control file is a FIFO that the monitor keeps open. Opening it must not block if there is no reader.
  await writeFile(join(container.bundle, 'ctl'), `1 ${rows} ${columns}\n`, {
    flag: constants.O_WRONLY | constants.O_NONBLOCK,
  });
}

/**
 * Attaches a client to the current run of a container, or to the next run, because `docker run` attaches before it
 * starts the container.
 *
 * Output is read from the container's log in the chunks in which it was written, so nothing is lost while attaching. If
 * logging is disabled, output comes from the monitor, starting at the time of the attach. Resolves once no later output
 * can be missed.
 */
export async function attachContainer(
  container: Container,
  options: AttachOptions,
  signal: AbortSignal,
): Promise<ProcessStream> {
  const { record } = container;
  const wantsOutput = options.stdout || options.stderr;
  const hasLog = record.log.driver !== 'none';
  if (wantsOutput && !hasLog && options.logs) throw embeddedError('container-logs-unreadable');
  // Do this first, so that the client is bound to the current run even if that run exits during the attach.
  const run = new AttachedRun(container);
  const live = wantsOutput && !hasLog && options.stream ? new AttachedOutput(container, run) : undefined;
  let after: LogPosition | undefined;
  try {
    if (wantsOutput && !options.logs) after = await findLogEnd(container.logDirectory);
    if (container.isRunning) await live?.connect();
  } catch (cause) {
    run.release();
    live?.close();
    throw cause;
  }
  const reader = container.readers.register();
  const closing = new AbortController();
  const abortSignal = AbortSignal.any([signal, closing.signal]);
  const input =
    options.stdin && record.create.OpenStdin === true ? new AttachedInput(container, run, abortSignal) : undefined;
  async function* selectedFrames(): AsyncGenerator<OutputFrame> {
    if (live !== undefined) {
      for await (const frame of live.frames(abortSignal)) if (options[frame.stream]) yield frame;
      return;
    }
    if (!wantsOutput || !hasLog) {
      if (options.stream) await container.waitUntil(() => run.hasEnded, abortSignal);
      return;
    }
    const source = { ...logSource(container), hasEnded: () => run.hasEnded };
    for await (const frame of readOutput(source, { after, follow: options.stream }, abortSignal))
      if (options[frame.stream]) yield frame;
  }
  async function* frames(): AsyncGenerator<OutputFrame> {
    try {
      for await (const frame of selectedFrames()) {
        yield frame;
        reader.recordRead();
      }
    } finally {
      reader.close();
    }
  }
  return {
    write: async (bytes) => {
      if (input === undefined) throw embeddedError('exec-input-closed');
      await input.write(bytes);
    },
    endInput: () => input?.end(),
    output: frames(),
    resize: (rows, columns) => resizeContainer(container, rows, columns),
    close: () => {
      input?.end();
      closing.abort(embeddedError('exec-input-closed'));
      run.release();
      live?.close();
      reader.close();
    },
  };
}
