import { stripVTControlCharacters, styleText } from 'node:util';
import { formatTimestamp } from '../base/index.ts';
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

/**
 * Handles the errors of the standard output and error. A reader such as `head` may close them early, and the command then
 * continues, so that no change is left half done. Any other error, such as a full disk, makes the command fail.
 */
export function handleOutputErrors(): void {
  let failure: Error | undefined;
  const record = (error: Error) => {
    if (errorCode(error) !== 'EPIPE') failure ??= error;
  };
  process.stdout.on('error', record);
  process.stderr.on('error', record);
  process.once('exit', (status) => {
    if (failure === undefined) return;
    printNote(`ruche: the output is incomplete: ${failure.message}`);
    process.exitCode = status || 1;
  });
}

/** Formats a time as `2030-01-31T08:00:00Z`, which `--since` and `--until` accept, and a missing one as a dash. */
export function formatUtcTime(time: string | undefined): string {
  return time === undefined ? '-' : formatTimestamp(time);
}

/** Like `formatUtcTime`, but in an IANA time zone: `2030-01-31T09:00:00+01:00`. */
export function formatZonedTime(time: string, timeZone: string): string {
  const localTime = new Date(time).toLocaleString('sv-SE', { timeZone }).replace(' ', 'T');
  const withZoneName = new Date(time).toLocaleString('en', { timeZone, timeZoneName: 'longOffset' });
  const offset = /[+-](?!00:00)\d\d:\d\d$/.exec(withZoneName)?.[0] ?? 'Z';
  return localTime + offset;
}

/** Formats an age in its largest unit, such as `3h`. */
export function formatAge(seconds: number): string {
  const [unit, size] = Object.entries({ d: 86_400, h: 3_600, m: 60 }).find(([, each]) => seconds >= each) ?? ['s', 1];
  return `${Math.floor(seconds / size)}${unit}`;
}
