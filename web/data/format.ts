export const { compare } = new Intl.Collator('en', { numeric: true });
export const byName = (a: { Name: string }, b: { Name: string }) => compare(a.Name, b.Name);
export const sum = <T>(items: readonly T[], amountOf: (item: T) => number | undefined) =>
  items.reduce((total, item) => total + (amountOf(item) ?? 0), 0);

export const { format: number } = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
export const count = (amount: number, noun: string) => `${number(amount)} ${noun}${amount === 1 ? '' : 's'}`;
export const cores = (nano: number) => `${nano < 1e9 ? Number((nano / 1e9).toFixed(3)) : number(nano / 1e9)} CPU`;
/** Capitalizes a text, unless it starts with what looks like a name, such as `shop_web` or `node1`. */
export const sentence = (text: string) =>
  /^[a-z-]+(\d|[_.]\w)/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1);
/** Returns the name and tag of an image, without its registry, path and digest. */
export const shortImage = (image: string) => image.replace(/^.*\/|@sha256:.*/g, '');
export const clock = (time: string | number | Date) => new Date(time).toLocaleTimeString('en-GB');
/** Formats a local time as `2030-01-31 08:00:00`. */
export const dateTime = (time: string) => new Date(time).toLocaleString('sv-SE');

export function bytes(amount: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, amount)) / 10));
  return `${number(amount / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

export function ago(ms: number): string {
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 1) return 'just now';
  if (minutes < 60) return `${minutes} min ago`;
  return minutes < 2_880 ? `${Math.floor(minutes / 60)} h ago` : `${Math.floor(minutes / 1_440)} days ago`;
}

/** Quotes a shell argument, so that a hostile name is harmless in a command that the user copies. */
export const quote = (word: string) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/** Splits a command into words by a shell's rules for quotes and backslashes. Returns `undefined` if a quote is not closed. */
export function splitCommand(text: string): string[] | undefined {
  const word = /(?:[^\s'"\\]|\\.|'[^']*'|"(?:[^"\\]|\\.)*")+/g;
  if (text.replace(word, '').trim() !== '') return undefined;
  const unquote = (_part: string, escaped?: string, single?: string, double = '') =>
    escaped ?? single ?? double.replace(/\\(["\\$`])/g, '$1');
  return Array.from(text.matchAll(word), ([each]) => each.replace(/\\(.)|'([^']*)'|"((?:[^"\\]|\\.)*)"/g, unquote));
}

/** Returns the flags that turn one list of `KEY=VALUE` entries into another, such as `--env-add`. */
export function changeFlags(name: 'env' | 'label', before: readonly string[], after: readonly string[]): string[] {
  const keyOf = (entry: string) => entry.split('=')[0] ?? '';
  const removed = before.map(keyOf).filter((key) => !after.map(keyOf).includes(key));
  return [
    ...removed.map((key) => `--${name}-rm ${quote(key)}`),
    ...after.filter((entry) => !before.includes(entry)).map((entry) => `--${name}-add ${quote(entry)}`),
  ];
}

export const perSecond = (rate: number) => `${Number(rate.toPrecision(3))}/s`;
export const milliseconds = (ms: number) => `${ms} ms`;
