import { RucheError } from '../../base/index.ts';
import { LOG_FAILURE_ATTRIBUTE } from '../../contract/index.ts';
import { demultiplex } from '../demultiplex.ts';
import { linesOf, pause, type StreamResponse, type StreamTransport } from './transport.ts';

const TAIL_LINES = 200;
/** The time between two requests, both after a failure and while a log is polled. */
const POLL_MS = 2_000;
/** A later request starts this long before the newest line, because the clocks of nodes differ. */
const OVERLAP_SECONDS = 5;
/** How long a response stays open for the other tasks after the log of one task has failed. */
const RENEW_MS = 8_000;
/** How far a request goes back for such a task. It repeats the lines of all tasks, for as long as a node is down. */
const MAX_CATCH_UP_SECONDS = 60;
/** Docker puts this before the errors of a manager. It means nothing to a reader. */
const RPC_ERROR_PREFIX = 'rpc error: code = Unknown desc = ';
/** Matches a record with a timestamp and details. The groups are the time, the task ID, further details and the text. */
const RECORD = /^(\d\S+) \S*?swarm\.task\.id=(\w+)(\S*) (.*)$/s;

export interface LogLine {
  /** RFC 3339 with nine fractional digits, so the text sorts by time. */
  readonly time: string;
  readonly taskId: string;
  /** The container wrote this text, so it can contain control characters. */
  readonly text: string;
}

export interface LogOptions {
  /** If false, the log is polled, which does not occupy a connection. */
  readonly follow: boolean;
  /** Records with more characters, including their timestamp and details, are truncated. The default is no limit. */
  readonly maxRecordLength?: number;
  readonly signal: AbortSignal;
  readonly onLine: (line: LogLine) => void;
  /** Called with the daemon's reason why lines may be missing, and with `undefined` whenever a request succeeds. */
  readonly onProblem: (message: string | undefined) => void;
  /** Called when a request fails or is cut off. Another request follows. */
  readonly onInterrupted: (error: unknown) => void;
}

/**
 * Reads the log of `/services/ID` or `/tasks/ID`, starting with its tail, until the signal is aborted. After a
 * disconnection, it resumes without repeating lines. It never rejects.
 */
export async function readLog(transport: StreamTransport, source: string, options: LogOptions): Promise<void> {
  const { follow, maxRecordLength = Number.POSITIVE_INFINITY, signal, onLine, onProblem, onInterrupted } = options;
  /** The time of the last line of each task. */
  const newest = new Map<string, string>();
  /** The tasks whose logs a manager has failed to read, and which may therefore be behind the others. */
  let lagging = new Set<string>();
  const readOnce = async (active: AbortSignal, onTaskFailure: () => void) => {
    const seen = new Map(newest);
    const failed = new Set<string>();
    const path = `${source}/logs?stdout=1&stderr=1&timestamps=1&details=1&follow=${follow}&${rangeOf(seen, lagging)}`;
    const response = await transport.open(path, active);
    onProblem(undefined);
    for await (const record of recordsOf(response, maxRecordLength)) {
      const clipped = record.length > maxRecordLength ? `${record.slice(0, maxRecordLength)} [truncated]` : record;
      const [, time, taskId = '', details = '', text = ''] = RECORD.exec(clipped) ?? [];
      if (time === undefined) onProblem(clipped);
      else if (details === `,${LOG_FAILURE_ATTRIBUTE}=true`) {
        // This record has the current time, so counting it as a line would skip the lines that are missing.
        failed.add(taskId);
        lagging.add(taskId);
        onProblem(text.replace(RPC_ERROR_PREFIX, '').trimEnd());
        onTaskFailure();
      } else if (time > (seen.get(taskId) ?? '')) {
        newest.set(taskId, time);
        lagging.delete(taskId);
        onLine({ time, taskId, text });
      }
    }
    lagging = failed;
  };
  // A manager does not return to a task that it has failed to read, so only a new request resumes that log.
  const read = async (active: AbortSignal) => {
    const renewal = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    try {
      await readOnce(AbortSignal.any([active, renewal.signal]), () => {
        timer ??= setTimeout(() => renewal.abort(), RENEW_MS);
      });
    } catch (error) {
      if (!renewal.signal.aborted) throw error;
    } finally {
      clearTimeout(timer);
    }
  };
  while (!signal.aborted) {
    try {
      await transport.whileActive(signal, read);
    } catch (error) {
      if (error instanceof RucheError && error.code === 'daemon-stream-failed') onProblem(error.message);
      else onInterrupted(error);
    }
    await pause(POLL_MS);
  }
}

/** Returns the query parameter with which a request continues, given the time of each task's last line. */
function rangeOf(newest: ReadonlyMap<string, string>, lagging: ReadonlySet<string>): string {
  const last = [...newest.values()].sort().at(-1);
  if (last === undefined) return `tail=${TAIL_LINES}`;
  const secondsOf = (time: string | undefined) => (time === undefined ? 0 : Math.floor(Date.parse(time) / 1_000));
  const oldest = Math.min(secondsOf(last), ...[...lagging].map((taskId) => secondsOf(newest.get(taskId))));
  return `since=${Math.max(oldest, secondsOf(last) - MAX_CATCH_UP_SECONDS) - OVERLAP_SECONDS}`;
}

/** Returns the newest `limit` lines of both lists, oldest first. */
export function mergeLogLines(lines: readonly LogLine[], added: readonly LogLine[], limit: number): LogLine[] {
  return [...lines, ...added].sort(byTime).slice(-limit);
}

function byTime(a: LogLine, b: LogLine): number {
  if (a.time === b.time) return 0;
  return a.time < b.time ? -1 : 1;
}

/** Each frame is one record. The log of a task with a terminal has no frames, so it is split into lines. */
async function* recordsOf({ contentType, chunks }: StreamResponse, maxLength: number): AsyncGenerator<string> {
  if (contentType?.includes('multiplexed')) {
    const decoder = new TextDecoder();
    for await (const { bytes } of demultiplex(chunks, false)) yield decoder.decode(bytes);
  } else {
    // The extra character shows that a line was too long.
    for await (const lines of linesOf(chunks, maxLength + 1)) yield* lines;
  }
}
