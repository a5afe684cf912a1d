/** Reads the files that a user names on the command line, with errors that say what is wrong. */
import { createReadStream } from 'node:fs';
import { access, constants, stat } from 'node:fs/promises';
import { decodeText } from '../../base/index.ts';
import { cliError } from './errors.ts';

/** The limit on passwords, certificates, variables and Compose files. */
export const MAX_TEXT_BYTES = 1024 * 1024;

/** Throws an error that calls the file `what`, unless it can be read. */
export async function requireReadable(what: string, file: string): Promise<void> {
  try {
    await access(file, constants.R_OK);
  } catch (cause) {
    const isMissing = cause instanceof Error && 'code' in cause && cause.code === 'ENOENT';
    throw cliError(isMissing ? 'input-file-missing' : 'input-file-unreadable', { what, file, cause });
  }
  if ((await stat(file)).isDirectory()) throw cliError('input-file-is-directory', { what, file });
}

const nameOf = (file: string, what: string): string => (file === '-' ? 'the standard input' : `the ${what} ${file}`);

/**
 * Reads a file, which may be a pipe, or the standard input for `-`. It stops as soon as there are more than `maxBytes`.
 *
 * @throws {RucheError} `input-too-large`, or like `requireReadable`.
 */
export async function readFileOrStdin(file: string, maxBytes: number, what = 'file'): Promise<Buffer> {
  if (file !== '-') await requireReadable(what, file);
  const chunks: Buffer[] = [];
  let sizeBytes = 0;
  for await (const chunk of file === '-' ? process.stdin : createReadStream(file)) {
    sizeBytes += chunk.length;
    if (sizeBytes > maxBytes) throw cliError('input-too-large', { name: nameOf(file, what), maxBytes });
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/** Like `readFileOrStdin`, for text. Also throws like `decodeText`. */
export async function readTextOrStdin(file: string, what = 'file'): Promise<string> {
  return decodeText(await readFileOrStdin(file, MAX_TEXT_BYTES, what), nameOf(file, what));
}
