import { type FileHandle, readdir } from 'node:fs/promises';
import { describeExit, spawn, waitForExit } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { TOOL_ENVIRONMENT } from '../host/command.ts';
import { externalPathAt, openDirectoryAt, pathAt, type ResolvedPath } from './directory-handle.ts';

/** tar's exit code when it finished but some files changed, disappeared or could not be archived, such as sockets. */
const EXIT_FILES_DIFFER = 1;
/** The maximum length of tar's error output to include in an error message. */
const MAX_MESSAGE_CHARACTERS = 500;

/** Streams a tar archive of a file or a directory tree. Entry names start with `name`. */
export async function* pack(
  { directory, name: entryName, path, stats }: ResolvedPath,
  name: string,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const isDirectory = stats?.isDirectory() === true;
  const handle = await openDirectoryAt(directory, isDirectory ? entryName : '.');
  try {
    const excludes = path === '/' ? EXCLUDE_VIRTUAL_FILE_SYSTEMS : [];
    const sourceArgs = isDirectory ? [...excludes, `--transform=${renameTransform(name)}`, '.'] : ['--', name];
    yield* runTar(['-C', externalPathAt(handle, '.'), ...TAR_FLAGS, ...sourceArgs], signal);
  } finally {
    await handle.close();
  }
}

const TAR_FLAGS = [
  ...['--numeric-owner', '--format=posix', '--pax-option=delete=atime,delete=ctime'],
  // Preserve file capabilities, which programs such as ping depend on.
  ...['--xattrs', '--xattrs-include=security.capability', '--absolute-names', '-cf', '-'],
];

/** Streams a tar archive of a directory's contents, without an entry for the directory itself. */
export async function* packAll(directory: FileHandle, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  // Pass NUL-separated names on stdin, which has no length limit and does not require valid UTF-8.
  const names = await readdir(pathAt(directory, '.'), 'latin1');
  const list = Buffer.from(names.map((name) => `${name}\0`).join(''), 'latin1');
  yield* runTar(
    ['-C', externalPathAt(directory, '.'), ...TAR_FLAGS, '--null', '--verbatim-files-from', '-T', '-'],
    signal,
    list,
  );
}

/** As in Docker, an archive of the root contains the directories of virtual file systems but not their contents. */
const EXCLUDE_VIRTUAL_FILE_SYSTEMS = ['--anchored', ...['proc', 'sys', 'dev'].map((name) => `--exclude=./${name}/*`)];

/** Returns a tar transform that replaces the leading dot with `name`, except in symlink targets. */
function renameTransform(name: string): string {
  // As in Docker, entry names start with a slash when the root itself is archived.
  const replacement = name === '/' ? '' : name.replaceAll(/[\\&,]/g, '\\$&');
  return `s,^\\.,${replacement},S`;
}

async function* runTar(
  args: readonly string[],
  signal: AbortSignal,
  input = Buffer.alloc(0),
): AsyncGenerator<Uint8Array> {
  const tar = spawn('tar', args, { stdio: ['pipe', 'pipe', 'pipe'], env: TOOL_ENVIRONMENT });
  tar.stdin.end(input);
  const exited = waitForExit(tar, MAX_MESSAGE_CHARACTERS);
  // The failure is reported to the reader after the output.
  exited.catch(() => undefined);
  const stop = () => void tar.kill('SIGKILL');
  signal.addEventListener('abort', stop, { once: true });
  try {
    signal.throwIfAborted();
    yield* tar.stdout;
    const status = await exited;
    if (status.code !== 0 && status.code !== EXIT_FILES_DIFFER)
      throw embeddedError('engine-tool-failed', { tool: 'tar', reason: describeExit(status) });
  } finally {
    signal.removeEventListener('abort', stop);
    stop();
  }
}
