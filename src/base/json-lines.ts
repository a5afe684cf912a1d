/** The length from which a chunk is complete, in characters. */
const CHUNK_CHARACTERS = 64 * 1024;

/** Encodes each value as a line of JSON, and joins whole lines into chunks of about 64 KiB. No chunk is empty. */
export function* jsonLineChunks(values: Iterable<unknown>): Generator<string> {
  let chunk = '';
  for (const value of values) {
    chunk += `${JSON.stringify(value)}\n`;
    if (chunk.length < CHUNK_CHARACTERS) continue;
    yield chunk;
    chunk = '';
  }
  if (chunk !== '') yield chunk;
}
