import { closeSync, constants, fstatSync, openSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';
import { type Logger, pino } from 'pino';
import { wallTime } from '../base/index.ts';
import { systemClock } from '../os/index.ts';
import { type LineSink, LogWriter } from './log-writer.ts';

export type Log = Logger;

/** How long an exiting process waits for its log to be read, in milliseconds. */
const EXIT_FLUSH_TIMEOUT_MS = 1_000;

/** All loggers in the process share one writer, so that their lines stay in order. */
let writer: LogWriter | undefined;

function processWriter(): LogWriter {
  if (writer === undefined) {
    const clock = systemClock();
    const formatDropped = (lines: number): string =>
      `${JSON.stringify({ level: 'warn', time: new Date(wallTime(clock)).toISOString(), lines, msg: 'dropped log lines because standard error was not being read' })}\n`;
    const created = new LogWriter(standardError(), clock, formatDropped);
    process.on('exit', () => created.flush(EXIT_FLUSH_TIMEOUT_MS));
    writer = created;
  }
  return writer;
}

/**
 * Creates a logger that writes one JSON line per event to standard error. A stalled reader never blocks the daemon (see
 * `LogWriter`). Never log keys, tokens or credentials.
 */
export function createLog(level: string): Log {
  const options = {
    level,
    base: null,
    // Use level names instead of numbers, because people read the log too.
    formatters: { level: (label: string) => ({ level: label }) },
    timestamp: pino.stdTimeFunctions.isoTime,
    // Serialize the message and stack, which are not enumerable fields of an error.
    serializers: { error: pino.stdSerializers.err, cause: pino.stdSerializers.err },
    redact: ['*.privateKey', '*.dataKey', '*.RegistryAuth'],
  };
  return pino(options, { write: (line) => processWriter().write(line) });
}

const STANDARD_ERROR = 2;

/** Returns a non-blocking sink for standard error. */
function standardError(): LineSink {
  const fd = openNonBlocking(STANDARD_ERROR);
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
 * Returns a non-blocking file descriptor for the same destination as `fd`.
 *
 * A pipe or terminal is reopened, because its blocking mode is shared with the shell and the other processes of a
 * pipeline. A socket from journald cannot be reopened, but only this service uses it. Regular files never block on a
 * reader.
 */
function openNonBlocking(fd: number): number {
  const stat = fstatSync(fd);
  if (stat.isSocket()) {
    new Socket({ fd, readable: false, writable: true }).unref();
    return fd;
  }
  if (!stat.isFIFO() && !stat.isCharacterDevice()) return fd;
  const { O_WRONLY, O_APPEND, O_NONBLOCK, O_NOCTTY } = constants;
  try {
    const reopened = openSync(`/proc/self/fd/${fd}`, O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY);
    if (fstatSync(reopened).ino === stat.ino) return reopened;
    closeSync(reopened);
  } catch {
    // Permission was denied or the reader has gone away, so use the original descriptor.
  }
  return fd;
}
