import { formatBytes } from '../../../base/index.ts';
import { formatAge, printNote } from '../output.ts';

export const shortId = (id: string): string => id.slice(0, 8);

/** Returns a function that prints a line of progress to the standard error, unless it repeats the last one. */
export function progressPrinter(): (line: string) => void {
  let last: string | undefined;
  return (line) => {
    if (line !== last) printNote(line);
    last = line;
  };
}

const PROGRESS_INTERVAL_MS = 3_000;

/** Passes a stream on, and prints a line such as `Sent 12 MiB` every few seconds. */
export async function* withByteProgress(verb: string, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const report = progressPrinter();
  let bytes = 0;
  const timer = setInterval(() => report(`${verb} ${formatBytes(bytes)}`), PROGRESS_INTERVAL_MS).unref();
  try {
    for await (const chunk of chunks) {
      bytes += chunk.length;
      yield chunk;
    }
  } finally {
    clearInterval(timer);
  }
}

/** Formats the time since an RFC 3339 time, and a missing one as a dash. */
export function ageOf(time: string | undefined): string {
  return time === undefined ? '-' : formatAge(Math.max(0, Date.now() - Date.parse(time)) / 1_000);
}

/** Follows a table that has unverified copies. */
export const UNVERIFIED_NOTE =
  'The cluster has no record that the node of an unverified copy got that data. Use one only if you trust that node.';
