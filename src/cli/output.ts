import { stripVTControlCharacters, styleText } from 'node:util';
import { errorCode } from '../os/index.ts';

export type Style = 'bold' | 'dim' | 'inverse' | 'red' | 'green' | 'yellow';

/** Styles text if the standard output is a terminal. `NO_COLOR` and `FORCE_COLOR` override that. */
export function paint(style: Style, text: string): string {
  return styleText(style, text, { stream: process.stdout });
}

/** Makes text from a container or another node safe to print on one line of a terminal. */
export function printable(text: string): string {
  return stripVTControlCharacters(text).replaceAll(/\p{Cc}+/gu, ' ');
}

/** Like `printable`, but keeps the line breaks. */
export function printableLines(text: string): string {
  return text.split(/\r*\n/).map(printable).join('\n');
}

/** Aligns the cells of rows in columns. Returns one printable line per row. */
export function alignColumns(rows: readonly (readonly string[])[]): string[] {
  const cells = rows.map((row) => row.map(printable));
  const widths: number[] = [];
  for (const row of cells) for (const [at, cell] of row.entries()) widths[at] = Math.max(widths[at] ?? 0, cell.length);
  return cells.map((row) =>
    row
      .map((cell, at) => cell.padEnd(widths[at] ?? 0))
      .join('  ')
      .trimEnd(),
  );
}

/** Prints lines that may be styled. The caller must have made all text from the cluster printable. */
export function print(...lines: readonly string[]): void {
  process.stdout.write(lines.map((line) => `${line}\n`).join(''));
}

/** Prints lines without styles or other control characters. */
export function printPlain(...lines: readonly string[]): void {
  print(...lines.map(printable));
}

export function printTable(header: readonly string[], rows: readonly (readonly string[])[]): void {
  print(alignColumns([header, ...rows]).join('\n'));
}

/** Prints a line to the standard error, without styles or other control characters. */
export function printNote(text: string): void {
  process.stderr.write(`${printable(text)}\n`);
}

export function printJson(document: unknown): void {
  print(JSON.stringify(document, undefined, 2));
}

/** Prints the result of a command: as JSON with `--json`, or else as `lines`. */
export function printResult({ json }: { readonly json?: boolean }, result: unknown, ...lines: readonly string[]): void {
  if (json) printJson(result);
  else print(lines.join('\n'));
}

/** Lets a reader such as `head` close the standard output early. That is then no error, and it calls `onClosed`. */
export function allowBrokenPipe(onClosed?: () => void): void {
  process.stdout.on('error', (error) => {
    if (errorCode(error) !== 'EPIPE') throw error;
    onClosed?.();
  });
}

/** Formats an RFC 3339 time in UTC as `2030-01-31 08:00:00`, and a missing one as a dash. */
export function formatUtcTime(time: string | undefined): string {
  return time?.slice(0, 19).replace('T', ' ') ?? '-';
}
