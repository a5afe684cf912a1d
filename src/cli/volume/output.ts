import { messageOf } from '../../base/index.ts';
import { alignColumns, printable } from '../output.ts';
import { INTERRUPTED } from '../stack/wait.ts';

/** Formats an RFC 3339 time for a table, in UTC. */
export const formatTime = (time: string | undefined): string => time?.slice(0, 19).replace('T', ' ') ?? '-';

export const shortId = (id: string): string => id.slice(0, 8);

export function print(...lines: readonly string[]): void {
  for (const line of lines) process.stdout.write(`${printable(line)}\n`);
}

export function printTable(header: readonly string[], rows: readonly (readonly string[])[]): void {
  print(...alignColumns([header, ...rows]));
}

/** Returns a function that prints a line of progress to the standard error, unless it repeats the last one. */
export function progressPrinter(): (line: string) => void {
  let last: string | undefined;
  return (line) => {
    if (line !== last) process.stderr.write(`${printable(line)}\n`);
    last = line;
  };
}

/** Runs `follow`. On Ctrl-C, it calls `cancel`, prints the outcome and ends this process. */
export async function cancelOnInterrupt<T>(cancel: () => Promise<string>, follow: () => Promise<T>): Promise<T> {
  let exiting: Promise<never> | undefined;
  const interrupt = () => {
    exiting = cancel()
      .catch(messageOf)
      .then((message) => {
        process.stderr.write(`\n${printable(message)}\n`);
        process.exit(INTERRUPTED);
      });
  };
  process.once('SIGINT', interrupt);
  try {
    return await follow();
  } finally {
    process.off('SIGINT', interrupt);
    await exiting;
  }
}
