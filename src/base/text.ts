import { baseError } from './errors.ts';

const LINE_FEED = 0x0a;

/**
 * Converts a file that a user has supplied to text. The file must be UTF-8, and a byte order mark is dropped.
 *
 * @param name What the error calls the file, such as `the file .env`.
 * @throws {RucheError} `not-text`, which names the first line that is not text.
 */
export function decodeText(bytes: Uint8Array, name: string): string {
  const text = decodeStrictly(bytes);
  if (text !== undefined) return text;
  throw baseError('not-text', { name, line: firstInvalidLine(bytes) });
}

/** A zero byte is valid UTF-8, but no text has one. Accepting it would garble UTF-16 that has no byte order mark. */
function decodeStrictly(bytes: Uint8Array): string | undefined {
  if (bytes.includes(0)) return undefined;
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

function firstInvalidLine(bytes: Uint8Array): number {
  let start = 0;
  for (let line = 1; ; line++) {
    const end = bytes.indexOf(LINE_FEED, start);
    if (end < 0 || decodeStrictly(bytes.subarray(start, end)) === undefined) return line;
    start = end + 1;
  }
}
