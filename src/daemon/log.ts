import { closeSync, constants, fstatSync, openSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { type Logger, pino } from 'pino';
import { type LineSink, LogWriter } from './log-writer.ts';
import { systemClock } from './system.ts';

export type Log = Logger;

/** How long an ending process waits for whoever reads its log, ms. */
const LAST_LINES_MS = 1_000;

/** One for the process: lines of several logs keep their order. */
let writer: LogWriter | undefined;

function writerOfProcess(): LogWriter {
  if (writer === undefined) {
    const clock = systemClock();
    const tell = (lines: number): string =>
      `${JSON.stringify({ level: 'warn', time: new Date(clock.now()).toISOString(), lines, msg: 'log lines dropped: nobody took them' })}\n`;
    const made = new LogWriter(standardError(), clock, tell);
    process.on('exit', () => made.flush(LAST_LINES_MS));
    writer = made;
  }
  return writer;
}

/**
 * Structured lines on standard error, one event each; the journal or a file keeps them. Never keys, tokens or credentials. A reader
 * that does not read holds nothing up: see `LogWriter`.
 */
export function createLog(level: string): Log {
  const options = {
    level,
    base: null,
    // By name: people read it too.
    formatters: { level: (label: string) => ({ level: label }) },
    timestamp: pino.stdTimeFunctions.isoTime,
    // As text with the stack: an error's own fields say nothing.
    serializers: { error: pino.stdSerializers.err, cause: pino.stdSerializers.err },
    redact: ['*.privateKey', '*.dataKey', '*.RegistryAuth'],
  };
  return pino(options, { write: (line) => writerOfProcess().write(line) });
}

const STANDARD_ERROR = 2;

/** The process's standard error as one that never makes the writer wait, whatever is at its other end. */
function standardError(): LineSink {
  const fd = withoutWaiting(STANDARD_ERROR);
  return {
    write: (bytes) => {
      try {
        return writeSync(fd, bytes);
      } catch (error) {
        if (error instanceof Error && 'code' in error && error.code === 'EAGAIN') return 0;
        throw error;
      }
    },
    pause: (ms) => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    },
  };
}

/**
 * A pipe or terminal is opened anew, for its mode belongs to all who share it: the shell, other programs of a pipeline. A socket,
 * which the journal gives, can't be and is this service's alone. Files do not make anybody wait for a reader.
 */
function withoutWaiting(fd: number): number {
  const stat = fstatSync(fd);
  if (stat.isSocket()) {
    new Socket({ fd, readable: false, writable: true }).unref();
    return fd;
  }
  if (!stat.isFIFO() && !stat.isCharacterDevice()) return fd;
  const { O_WRONLY, O_APPEND, O_NONBLOCK, O_NOCTTY } = constants;
  try {
    const own = openSync(`/proc/self/fd/${fd}`, O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY);
    if (fstatSync(own).ino === stat.ino) return own;
    closeSync(own);
  } catch {
    // Not ours to open, or nobody reads it any more: used as it is.
  }
  return fd;
}
