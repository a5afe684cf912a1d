// These functions keep passwords off the screen. They are not access control, because the browser has the values.
import { maskPasswords } from '../../src/base/index.ts';

/** It has a fixed length, so it does not reveal that of the value. */
export const MASK = '••••••••';

/** Masks the value of a `KEY=VALUE` entry. */
export const maskEntry = (entry: string) => entry.replace(/=.*/s, `=${MASK}`);

/**
 * Returns a spec of the same shape, without the values of variables and driver options, and without passwords in URLs.
 *
 * @param path The keys that lead to `value`.
 */
export function maskSpec(value: unknown, path: readonly string[] = []): unknown {
  if (Array.isArray(value)) return value.map((item) => maskSpec(item, path));
  if (typeof value === 'object' && value !== null)
    return Object.fromEntries(Object.entries(value).map(([key, child]) => [key, maskSpec(child, [...path, key])]));
  if (typeof value !== 'string') return value;
  if (path.at(-1) === 'Env') return maskEntry(value);
  return path.at(-2) === 'Options' ? MASK : maskPasswords(value);
}
