import { messageOf, type RucheError } from '../../../base/index.ts';
import { embeddedError } from '../errors.ts';

export const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export function corruptRecordError(path: string, reason: string): RucheError {
  return embeddedError('engine-record-corrupt', { path, reason });
}

/**
 * Parses a record's JSON into an object.
 *
 * @throws `engine-record-corrupt` if the text is not a JSON object.
 * @throws `engine-record-version` if the record has a different format version.
 */
export function parseRecord(text: string, path: string, version: number): Record<string, unknown> {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (cause) {
    throw corruptRecordError(path, messageOf(cause));
  }
  if (!isObject(parsed)) throw corruptRecordError(path, 'it is not a JSON object');
  if (Number.isInteger(parsed.version) && parsed.version !== version)
    throw embeddedError('engine-record-version', { path, version: String(parsed.version) });
  return parsed;
}
