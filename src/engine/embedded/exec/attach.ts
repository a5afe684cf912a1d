import { constants } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { OutputFrame, ProcessStream } from '../../port/exec.ts';
import type { AttachOptions } from '../../port/local.ts';
import type { Container } from '../containers/container.ts';
import { embeddedError } from '../errors.ts';
import { type LogPosition, logEnd } from '../logs/files.ts';
import { type LogSource, readOutput } from '../logs/reader.ts';
import { AttachedInput } from './attached-input.ts';
import { AttachedOutput } from './attached-output.ts';
import { AttachedRun } from './attached-run.ts';

/** A container's log as something to read. */
export function logSource(container: Container): LogSource {
  return {
    directory: container.logDirectory,
    // Of a container that was never started nothing ends yet: a follower waits for its start.
    hasEnded: () =>
      container.isGone ||
      (!container.isRunning && container.record.state.kind !== 'starting' && container.record.state.kind !== 'created'),
    onEnd: (wake) => container.watch(wake),
  };
}

/** Sends the size of a container's terminal to its monitor; rows and columns. */
export async function resizeContainer(container: Container, rows: number, columns: number): Promise<void> {
  if (!container.isRunning) throw embeddedError('container-not-running', { id: container.record.id });
  if (container.record.create.Tty !== true) return;
  // The control file is a pipe that the monitor holds open; without one that reads, opening it must not block.
  await writeFile(join(container.bundle, 'ctl'), `1 ${rows} ${columns}\n`, {
    flag: constants.O_WRONLY | constants.O_NONBLOCK,
  });
}

/**
 * Joins a client to the streams of a container's run: the one that goes on, or else the next one, as `docker run` attaches before it
 * starts. The output is read from the container's log, piece by piece as it was written; the log holds all of it, so that nothing is
 * lost between what was there and the attachment. Of a container without a log it comes from the monitor, from the attachment on.
 * Resolves once nothing that the run writes from then on can be missed.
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
  // First of all: the run that goes on now is meant, also if it ends meanwhile.
  const run = new AttachedRun(container);
  const live = wantsOutput && !hasLog && options.stream ? new AttachedOutput(container, run) : undefined;
  let after: LogPosition | undefined;
  try {
    if (wantsOutput && !options.logs) after = await logEnd(container.logDirectory);
    if (container.isRunning) await live?.connect();
  } catch (cause) {
    run.release();
    live?.close();
    throw cause;
  }
  const reader = container.readers.begin();
  const closing = new AbortController();
  const ends = AbortSignal.any([signal, closing.signal]);
  const input = options.stdin && record.create.OpenStdin === true ? new AttachedInput(container, run, ends) : undefined;
  async function* wanted(): AsyncGenerator<OutputFrame> {
    if (live !== undefined) {
      for await (const frame of live.frames(ends)) if (options[frame.stream]) yield frame;
      return;
    }
    if (!wantsOutput || !hasLog) {
      if (options.stream) await container.until(() => run.hasEnded, ends);
      return;
    }
    const source = { ...logSource(container), hasEnded: () => run.hasEnded };
    for await (const frame of readOutput(source, { after, follow: options.stream }, ends))
      if (options[frame.stream]) yield frame;
  }
  async function* frames(): AsyncGenerator<OutputFrame> {
    try {
      for await (const frame of wanted()) {
        yield frame;
        reader.took();
      }
    } finally {
      reader.end();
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
      reader.end();
    },
  };
}
