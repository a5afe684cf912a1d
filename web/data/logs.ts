import { type LogLine, type LogOptions, readLog } from '../../src/client/live/logs.ts';
import { linesOf } from '../../src/client/live/transport.ts';
import type { LogMessage } from '../../src/contract/logs.ts';
import { messageOf, streams, v1 } from './api.ts';

export { type LogLine, mergeLogLines } from '../../src/client/live/logs.ts';

// biome-ignore lint/suspicious/noControlCharactersInRegex: terminal escape sequences start with this character
const ESCAPES = /\u001b\[[0-9;?]*[a-zA-Z]/g;

const plain = (text: string) => text.replace(ESCAPES, '').trimEnd();

/** Reads a log as `readLog` does. It removes terminal escape sequences, and reports an interruption as a problem. */
export function readPlainLog(source: string, options: Omit<LogOptions, 'onInterrupted'>): Promise<void> {
  return readLog(streams, source, {
    ...options,
    onLine: (line) => options.onLine({ ...line, text: plain(line.text) }),
    onInterrupted: (error) => options.onProblem(`The log was interrupted (${messageOf(error)}). Reconnecting…`),
  });
}

export const MAX_SEARCH_LINES = 5_000;

/** What a search covers: the current and past tasks of some services, or one of these tasks. */
export interface SearchScope {
  readonly services: readonly string[];
  readonly task?: string;
}

/** A line that a search has found. Its task may no longer exist, so the line describes it. */
export interface FoundLine extends LogLine {
  readonly taskName: string;
  readonly serviceId: string;
}

export interface SearchResult {
  readonly lines: readonly FoundLine[];
  /** The reasons why lines may be missing. */
  readonly problems: readonly string[];
}

/** Returns a regular expression that matches exactly this text. */
export const toPattern = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');

/** Has the nodes search their logs for a text, in any case, and returns the newest matches. */
export async function searchLogs(scope: SearchScope, text: string, signal: AbortSignal): Promise<SearchResult> {
  const { services: service, task } = scope;
  const query = { service, task, grep: toPattern(text), ignoreCase: true, tail: MAX_SEARCH_LINES };
  const lines: FoundLine[] = [];
  const problems: string[] = [];
  for await (const records of linesOf((await streams.open(v1('GET /logs', { query }).path, signal)).chunks)) {
    for (const message of records.map((record): LogMessage => JSON.parse(record))) {
      if (message.Type === 'end') return { lines, problems };
      if (message.Type === 'missing')
        problems.push(`Lines${message.Node ? ` from ${message.Node}` : ''} may be missing (${message.Error}).`);
      if (message.Type !== 'line') continue;
      const { Time, TaskID, Task, Node, ServiceID, Text } = message;
      // A task without a slot is named after its node.
      const taskName = Task.includes('.') ? Task : `${Task}.${Node}`;
      lines.push({ time: Time, taskId: TaskID, text: plain(Text), taskName, serviceId: ServiceID });
    }
  }
  throw new Error('the response has ended early');
}
