import { type LogOptions, readLog } from '../../src/client/live/logs.ts';
import { messageOf, streams } from './api.ts';

export { type LogLine, mergeLogLines } from '../../src/client/live/logs.ts';

// biome-ignore lint/suspicious/noControlCharactersInRegex: terminal escape sequences start with this character
const ESCAPES = /\u001b\[[0-9;?]*[a-zA-Z]/g;

/** Reads a log as `readLog` does. It removes terminal escape sequences, and reports an interruption as a problem. */
export function readPlainLog(source: string, options: Omit<LogOptions, 'onInterrupted'>): Promise<void> {
  return readLog(streams, source, {
    ...options,
    onLine: (line) => options.onLine({ ...line, text: line.text.replace(ESCAPES, '').trimEnd() }),
    onInterrupted: (error) => options.onProblem(`The log was interrupted (${messageOf(error)}). Reconnecting…`),
  });
}
