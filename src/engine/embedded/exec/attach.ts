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
    newestSequence: () => container.newestLogSequence,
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
 * New output comes from the monitor, with backpressure. Earlier output (`options.logs`) comes from the log, and the
 * stream fails if rotation deletes a part before the client has read it. Resolves once no later output can be missed.
 */
export async function attachContainer(
  container: Container,
  options: AttachOptions,
  signal: AbortSignal,
): Promise<ProcessStream> {
  const { record } = container;
  const wantsOutput = options.stdout || options.stderr;
  const readsLog = wantsOutput && options.logs;
  if (readsLog && record.log.driver === 'none') throw embeddedError('container-logs-unreadable');
  // Do this first, so that the client is bound to the current run even if that run exits during the attach.
  const run = new AttachedRun(container);
  // A position in the log cannot be matched with one in the monitor's output, so a client that joins a run cannot switch.
  const followsLog = readsLog && options.stream && run.hasStarted;
  const live = wantsOutput && options.stream && !followsLog ? new AttachedOutput(container, run) : undefined;
  let logEnd: LogPosition | undefined;
  try {
    if (readsLog && !followsLog) logEnd = await findLogEnd(container.logDirectory);
    if (live !== undefined) {
      // A start that is in progress may be past the point at which it connects its clients.
      await container.waitUntil(() => container.record.state.kind !== 'starting', signal);
      if (container.isRunning) await live.connect();
    }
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
  async function* allFrames(): AsyncGenerator<OutputFrame> {
    const source = { ...logSource(container), hasEnded: () => run.hasEnded };
    if (followsLog || logEnd !== undefined) yield* readOutput(source, logEnd, abortSignal);
    if (live !== undefined) yield* live.frames(abortSignal);
    else if (options.stream) await container.waitUntil(() => run.hasEnded, abortSignal);
  }
  async function* frames(): AsyncGenerator<OutputFrame> {
    try {
      for await (const frame of allFrames()) {
        if (options[frame.stream]) yield frame;
        reader.recordRead();
      }
    } catch (cause) {
      if (!closing.signal.aborted) throw cause;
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
