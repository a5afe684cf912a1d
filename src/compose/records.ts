/** Returns an entry of a record whose keys a user chose, so that `constructor` does not find the prototype's. */
export function own<T>(record: Readonly<Record<string, T>> | undefined, key: string): T | undefined {
  return record !== undefined && Object.hasOwn(record, key) ? record[key] : undefined;
}

export function mapValues<T, U>(
  record: Readonly<Record<string, T>>,
  convert: (value: T, key: string) => U,
): Record<string, U> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, convert(value, key)]));
}

/** Whether a value is a list or a record without entries. */
export function isEmpty(value: unknown): boolean {
  return typeof value === 'object' && value !== null && Object.keys(value).length === 0;
}

export function unlessEmpty<T extends object>(value: T | undefined): T | undefined {
  return isEmpty(value) ? undefined : value;
}

/** Drops the fields that are `undefined`. */
export function compact<T extends object>(fields: { readonly [K in keyof T]: T[K] | undefined }): T {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as T;
}

/** Splits text at the first separator. The second part is `undefined` if there is no separator. */
export function cut(text: string, separator: string): readonly [string, string | undefined] {
  const index = text.indexOf(separator);
  return index === -1 ? [text, undefined] : [text.slice(0, index), text.slice(index + separator.length)];
}

export function withUnixLineEnds(text: string): string {
  return text.replaceAll(/\r\n?/g, '\n');
}
