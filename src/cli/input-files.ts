/** Reads the files that a user names on the command line, with errors that say what is wrong. */
import { access, constants, readFile, stat } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { cliError } from './errors.ts';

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

/** Reads a UTF-8 file, which may be a pipe. Throws like `requireReadable`. */
export async function readTextFile(file: string): Promise<string> {
  await requireReadable('file', file);
  return await readFile(file, 'utf8');
}

/** Reads a file, or the standard input for `-`. Throws like `requireReadable`. */
export async function readFileOrStdin(file: string, what = 'file'): Promise<Buffer> {
  if (file === '-') return await buffer(process.stdin);
  await requireReadable(what, file);
  return await readFile(file);
}

/** Like `readFileOrStdin`, for UTF-8 text. */
export async function readTextOrStdin(file: string, what = 'file'): Promise<string> {
  const content = await readFileOrStdin(file, what);
  // The decoder drops the byte order mark that PowerShell can add to a pipe. In a file, the mark may be part of a passphrase in use.
  return file === '-' ? new TextDecoder().decode(content) : content.toString();
}
