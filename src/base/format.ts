const BYTE_UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'] as const;

/** Formats a size for a message, with at most two decimals: `512 bytes`, `1.5 GiB`. */
export function formatBytes(bytes: number): string {
  const power = Math.min(BYTE_UNITS.length - 1, Math.floor(Math.log2(Math.max(1, Math.abs(bytes))) / 10));
  return `${Number((bytes / 1024 ** power).toFixed(2))} ${BYTE_UNITS[power]}`;
}

/** Formats a duration for a message: `250 ms`, `4.5 s`, `10 min`. */
export function formatMs(durationMs: number): string {
  if (durationMs < 1_000) return `${Math.round(durationMs)} ms`;
  if (durationMs < 120_000) return `${Number((durationMs / 1_000).toFixed(1))} s`;
  return `${Number((durationMs / 60_000).toFixed(1))} min`;
}

/** Formats a time as RFC 3339 in UTC, in whole seconds: `2030-01-31T08:00:00Z`. A number counts milliseconds since 1970. */
export function formatTimestamp(time: number | string): string {
  return `${new Date(time).toISOString().slice(0, 19)}Z`;
}

/** The number of items that a message lists before it summarizes the rest. */
const MAX_LISTED_ITEMS = 5;

/** Formats a list for a message, with a bounded length: `a, b, c, d, e and 7 more`. */
export function formatList(items: readonly string[]): string {
  const listed = items.slice(0, MAX_LISTED_ITEMS).join(', ');
  return items.length > MAX_LISTED_ITEMS ? `${listed} and ${items.length - MAX_LISTED_ITEMS} more` : listed;
}

/** Quotes an argument of a suggested command, if a POSIX shell would otherwise change it. */
export function formatShellArgument(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** Formats a count with a noun whose plural ends in s: `1 task`, `3 tasks`. */
export function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
