import { createReadStream, readFileSync } from 'node:fs';

const MAX_SMALL_FILE_BYTES = 1024 * 1024;

/** Returns the content of a file. A small one is read at once, because a stream would cost many times as much. */
export function chunksOfFile(file: string, sizeBytes: number): AsyncIterable<Buffer> | Iterable<Buffer> {
  return sizeBytes <= MAX_SMALL_FILE_BYTES ? [readFileSync(file)] : createReadStream(file);
}
