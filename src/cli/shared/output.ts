import { once } from 'node:events';
import { stripVTControlCharacters, styleText } from 'node:util';
import { formatTimestamp, plural, sanitizeLine, sanitizeText } from '../../base/index.ts';
import { errorCode } from '../../os/index.ts';

export type Style = 'bold' | 'dim' | 'inverse' | 'red' | 'green' | 'yellow';

const ESCAPE = '\x1b';
const STYLE_SEQUENCE = new RegExp(`(${ESCAPE}\\[(?:[0127]|2[27]|3[1239])m)`);

/** Styles text if the standard output is a terminal. `NO_COLOR` and `FORCE_COLOR` override that. */
export function paint(style: Style, text: string): string {
  return styleText(style, text, { stream: process.stdout });
}

/** Makes text from a container or another node safe to print on one line of a terminal. */
export function printable(text: string): string {
  return sanitizeLine(stripVTControlCharacters(text).replaceAll(/\p{Cc}+/gu, ' '));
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

/** Removes all control characters except for tabs, line endings and the styles of `paint`, none of which can hide text. */
export function terminalText(text: string): string {
  // The pattern has a group, so the styles are at the odd positions.
  const parts = text.split(STYLE_SEQUENCE);
  return parts.map((part, at) => (at % 2 === 1 ? part : sanitizeText(stripVTControlCharacters(part)))).join('');
}

/** Escapes the control characters that JSON allows in strings, so that printing it does not change its values. */
export function printableJson(json: string): string {
  const escaped = (character: string) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return json.replaceAll(/[\x7f-\x9f\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, escaped);
}

/** Writes to the standard output. All text passes through here, because neither a project nor a cluster is trusted. */
export function writeOutput(text: string): void {
  process.stdout.write(terminalText(text));
}

/** Like `writeOutput`, for the standard error. */
export function writeError(text: string, onWritten?: () => void): void {
  process.stderr.write(terminalText(text));
  if (onWritten !== undefined) process.stderr.write('', onWritten);
}

/** Writes the log of a container, and waits for a slow reader. A file or a pipe receives the exact bytes. */
export async function writeLog(name: 'stdout' | 'stderr', data: string | Uint8Array): Promise<void> {
  const stream = process[name];
  if (!stream.write(stream.isTTY ? terminalText(Buffer.from(data).toString()) : data)) await once(stream, 'drain');
}

/** Replaces the current line of the standard error, which must be a terminal. */
export function replaceLine(text: string): void {
  process.stderr.write(`\r${printable(text)}\x1b[K`);
}

/** Prints lines that may be styled. Untrusted text that must stay on one line needs `printable` too. */
export function print(...lines: readonly string[]): void {
  writeOutput(lines.map((line) => `${line}\n`).join(''));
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
  writeError(`${printable(text)}\n`);
}

export function printJson(document: unknown): void {
  print(printableJson(JSON.stringify(document, undefined, 2)));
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

/** Formats a duration for a sentence, such as `7 days`. It uses the largest unit of which there are two or more. */
export function formatRoughly(durationMs: number): string {
  const minutes = Math.max(1, Math.round(durationMs / 60_000));
  if (minutes < 120) return plural(minutes, 'minute');
  const hours = Math.round(minutes / 60);
  return hours < 48 ? plural(hours, 'hour') : plural(Math.round(hours / 24), 'day');
}

/** Formats an age in its largest unit, such as `3h`. */
export function formatAge(seconds: number): string {
  const [unit, size] = Object.entries({ d: 86_400, h: 3_600, m: 60 }).find(([, each]) => seconds >= each) ?? ['s', 1];
  return `${Math.floor(seconds / size)}${unit}`;
}
