import { messageOf, type RucheError } from '../../../base/index.ts';
import { embeddedError } from '../errors.ts';

export const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** What a record's reader throws of a record that is none. */
export function damagedRecord(path: string, why: string): RucheError {
  return embeddedError('engine-record-damaged', { path, why });
}

/**
 * The object of a record's JSON text. Throws `engine-record-damaged` when it holds none, and `engine-record-version` for the record
 * of another version, which is refused rather than guessed at.
 */
export function parseRecord(text: string, path: string, version: number): Record<string, unknown> {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (cause) {
    throw damagedRecord(path, messageOf(cause));
  }
  if (!isObject(parsed)) throw damagedRecord(path, 'it holds no object');
  if (Number.isInteger(parsed.version) && parsed.version !== version)
    throw embeddedError('engine-record-version', { path, version: String(parsed.version) });
  return parsed;
}
