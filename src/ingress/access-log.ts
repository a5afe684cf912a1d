// Reads the requests that HAProxy logs to a buffer in its memory. See docs/design/monitoring.md#access-logs.
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { Backoff, type Clock, sleep } from '../base/index.ts';
import { fixedTimestamp } from '../model/index.ts';
import { ifExists } from '../os/index.ts';
import { ACCESS_LOG_RING, paths } from './configuration.ts';
import type { Haproxy } from './haproxy.ts';
import { infoField } from './runtime-api.ts';

/** A pause after each read lets lines accumulate, and limits the daemon's work to about 50,000 lines per second. */
const READ_PAUSE_MS = 20;
const READ_BYTES = 256 * 1024;

/** The intervals at which an old worker is asked whether it still has clients. */
const OLD_WORKER_BACKOFF = { initialMs: 1_000, maxMs: 10_000 };

const UNKNOWN_WORKER = "Can't find the target PID";

/** Clients control only earlier fields, and no line is long enough to be cut, so they cannot forge this end of a line. */
const LINE_END =
  / status=(-?\d+) bytes=\d+ duration_ms=(\d+) route=(\S+) task=(\S+) termination=\S+ response_ms=(-?\d+)$/;
/** Version 3.0 ends this message with a further byte. */
const DROPPED = /^\S+ \d+ events? dropped/;

export interface LoggedRequest {
  /** In UTC with nine fractional digits. */
  readonly time: string;
  /** The name of the backend. */
  readonly backend: string;
  readonly server: string;
  readonly status: number;
  /** The time until the task's response headers or the route's timeout. Undefined if there was neither. */
  readonly responseMs: number | undefined;
  /** Whether this is the second attempt of a request for an asset. */
  readonly isRepeated: boolean;
  /** Only printable ASCII. */
  readonly text: string;
}

/** Parses a line of the buffer, which starts with its time. Returns `undefined` unless it describes a request. */
export function parseLoggedRequest(line: string): LoggedRequest | undefined {
  const end = LINE_END.exec(line);
  const [, status, durationMs, backend, server = '', headersMs] = end ?? [];
  const timeEnd = line.indexOf(' ');
  // A time that ends with Z is converted several times faster.
  const time = fixedTimestamp(line.slice(0, timeEnd).replace('+00:00', 'Z'));
  if (backend === undefined || time === undefined) return undefined;
  const waitedMs = Number(status === '504' ? durationMs : headersMs);
  const text = line.slice(timeEnd + 1).replaceAll(/[^ -~]/g, '?');
  const responseMs = waitedMs < 0 ? undefined : waitedMs;
  const isRepeated = line.endsWith(' repeated=true', end?.index);
  return { time, backend, server, status: Number(status), responseMs, isRepeated, text };
}

interface AccessLogReaderOptions {
  readonly directory: string;
  readonly haproxy: Haproxy;
  readonly clock: Clock;
  readonly onRequest: (request: LoggedRequest) => void;
  /** Called if the buffer has overflowed before the next request. */
  readonly onGap: () => void;
  readonly onError: (error: unknown) => void;
}

/** Follows the buffer of the current worker, and those of earlier ones until their last clients have left. */
export class AccessLogReader {
  readonly #options: AccessLogReaderOptions;
  readonly #positionPath: string;
  readonly #sockets = new Set<Socket>();
  #current: { readonly pid: string; readonly socket: Socket } | undefined;
  #isPositionStale = false;

  constructor(options: AccessLogReaderOptions) {
    this.#options = options;
    this.#positionPath = join(options.directory, paths.accessLogPosition);
  }

  /** Call this regularly with the process ID of the current worker. It also replaces a connection that has ended. */
  follow(pid: string): void {
    const previous = this.#current;
    if (previous?.socket.destroyed === false) {
      if (previous.pid === pid) return;
      void this.#releaseWhenIdle(previous.pid, previous.socket);
    }
    this.#current = { pid, socket: this.#connect(pid) };
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #connect(pid: string): Socket {
    const { directory, clock, onError } = this.#options;
    const consume = this.#createConsumer(pid);
    const buffer = Buffer.allocUnsafe(READ_BYTES);
    let partialLine = '';
    const callback = (bytes: number) => {
      const lines = (partialLine + buffer.toString('latin1', 0, bytes)).split('\n');
      partialLine = (lines.pop() ?? '').slice(0, READ_BYTES);
      consume(lines);
      clock.after(READ_PAUSE_MS, () => socket.resume());
      return false;
    };
    const socket = connect({ path: join(directory, paths.workerSocket), onread: { buffer, callback } });
    this.#sockets.add(socket);
    socket.on('error', onError).on('close', () => this.#sockets.delete(socket));
    socket.write(`set timeout cli 1d; show events ${ACCESS_LOG_RING} -w\n`);
    return socket;
  }

  /** Each connection starts with the whole buffer. The returned function skips what an earlier connection has read. */
  #createConsumer(pid: string): (lines: readonly string[]) => void {
    const { onRequest, onGap } = this.#options;
    const [savedPid, savedTime] = ifExists(() => readFileSync(this.#positionPath, 'utf8'))?.split(' ') ?? [];
    let skipUntil = savedPid === pid ? savedTime : undefined;
    let hasOverlap = false;
    return (lines) => {
      let newest = '';
      for (const line of lines) {
        const request = parseLoggedRequest(line);
        if (request === undefined) {
          if (skipUntil === undefined && DROPPED.test(line)) onGap();
        } else if (skipUntil !== undefined && request.time <= skipUntil) hasOverlap = true;
        else {
          if (skipUntil !== undefined && !hasOverlap) onGap();
          skipUntil = undefined;
          if (request.time > newest) newest = request.time;
          onRequest(request);
        }
      }
      this.#savePosition(pid, newest);
    };
  }

  #savePosition(pid: string, time: string): void {
    if (time === '' || pid !== this.#current?.pid) return;
    try {
      // The directory is in memory, so this does not block.
      writeFileSync(this.#positionPath, `${pid} ${time}`, { mode: 0o600 });
      this.#isPositionStale = false;
    } catch (error) {
      if (!this.#isPositionStale) this.#options.onError(error);
      this.#isPositionStale = true;
    }
  }

  /** The connection keeps an old worker from exiting. Never rejects. */
  async #releaseWhenIdle(pid: string, socket: Socket): Promise<void> {
    const { haproxy, clock } = this.#options;
    const closed = new AbortController();
    socket.once('close', () => closed.abort());
    const backoff = new Backoff(OLD_WORKER_BACKOFF);
    while (!socket.destroyed) {
      // The master does not respond during a reload, and the next round asks again.
      const [info] = await Promise.allSettled([haproxy.commandOldWorker(Number(pid), 'show info')]);
      // The last lines arrive meanwhile.
      await sleep(clock, backoff.next(), closed.signal);
      if (info.status === 'rejected') continue;
      // A master does not know the workers of one that it has replaced.
      if (infoField(info.value, 'CurrConns') === '0' || info.value.startsWith(UNKNOWN_WORKER)) socket.destroy();
    }
  }
}
