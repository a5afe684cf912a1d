import { printNote } from '../output.ts';

export const shortId = (id: string): string => id.slice(0, 8);

/** Returns a function that prints a line of progress to the standard error, unless it repeats the last one. */
export function progressPrinter(): (line: string) => void {
  let last: string | undefined;
  return (line) => {
    if (line !== last) printNote(line);
    last = line;
  };
}
