import { type FileHandle, readdir } from 'node:fs/promises';
import { describeExit, spawn, waitForExit } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { TOOL_ENVIRONMENT } from '../host/command.ts';
import { type Found, hold, inside, insideForOthers } from './directory-handle.ts';

/** tar's code for files that changed, went or could not be archived, as sockets can't, while it did all else. */
const SOME_DIFFER = 1;
/** What tar says when it fails is shown up to this length. */
const MAX_MESSAGE_CHARACTERS = 500;

/** The archive of a file, or of a directory with all in it, whose entries begin with `name`. */
export async function* pack(
  { directory, name: found, path, stats }: Found,
  name: string,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const isDirectory = stats?.isDirectory() === true;
  const held = await hold(directory, isDirectory ? found : '.');
  try {
    const left = path === '/' ? NOT_FILES : [];
    const what = isDirectory ? [...left, `--transform=${renamed(name)}`, '.'] : ['--', name];
    yield* outputOf(['-C', insideForOthers(held, '.'), ...FORMAT, ...what], signal);
  } finally {
    await held.close();
  }
}

const FORMAT = [
  ...['--numeric-owner', '--format=posix', '--pax-option=delete=atime,delete=ctime'],
  // Without it a program that may do more than others, such as ping, would lose that.
  ...['--xattrs', '--xattrs-include=security.capability', '--absolute-names', '-cf', '-'],
];

/** The archive of all that is in a directory, without the directory itself. */
export async function* packAll(directory: FileHandle, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  // Names are handed over apart by zeros: there is no limit to them, and they need not be text.
  const names = await readdir(inside(directory, '.'), 'latin1');
  const list = Buffer.from(names.map((name) => `${name}\0`).join(''), 'latin1');
  yield* outputOf(
    ['-C', insideForOthers(directory, '.'), ...FORMAT, '--null', '--verbatim-files-from', '-T', '-'],
    signal,
    list,
  );
}

/** What the kernel shows to a container that runs; as with Docker its directories alone are in the archive of the whole. */
const NOT_FILES = ['--anchored', ...['proc', 'sys', 'dev'].map((name) => `--exclude=./${name}/*`)];

/** tar's expression that puts `name` in the place of the dot, but in the targets of symbolic links. */
function renamed(name: string): string {
  // Of the root itself the names begin with a slash, as Docker's do.
  const place = name === '/' ? '' : name.replaceAll(/[\\&,]/g, '\\$&');
  return `s,^\\.,${place},S`;
}

async function* outputOf(
  args: readonly string[],
  signal: AbortSignal,
  input = Buffer.alloc(0),
): AsyncGenerator<Uint8Array> {
  const tar = spawn('tar', args, { stdio: ['pipe', 'pipe', 'pipe'], env: TOOL_ENVIRONMENT });
  tar.stdin.end(input);
  const ended = waitForExit(tar, MAX_MESSAGE_CHARACTERS);
  // Who reads hears of it after what was read.
  ended.catch(() => undefined);
  const stop = () => void tar.kill('SIGKILL');
  signal.addEventListener('abort', stop, { once: true });
  try {
    signal.throwIfAborted();
    yield* tar.stdout;
    const status = await ended;
    if (status.code !== 0 && status.code !== SOME_DIFFER)
      throw embeddedError('engine-tool-failed', { tool: 'tar', why: describeExit(status) });
  } finally {
    signal.removeEventListener('abort', stop);
    stop();
  }
}
