/**
 * Packs and unpacks volumes with GNU tar, in a jail that has only the volume. Neither the files nor the archives are trusted.
 *
 * An archive keeps numeric owners, modes, times, symbolic and hard links, devices, holes and extended attributes, which include ACLs
 * and file capabilities. It omits sockets, SELinux labels and the `trusted` attributes, which the jail cannot read. The other
 * `security` attributes, such as those of IMA, are saved but not unpacked, because the jail cannot set them. Neither is
 * `btrfs.compression`, which only tunes the file system: other file systems reject it, and so does the volume pool.
 */
import { describeExit, exec, type Jail, jailCommand, streamProgram, TOOL_ENVIRONMENT } from '../../os/index.ts';
import { failed } from '../errors.ts';
import { resultOf } from '../streams.ts';
import type { PackOptions } from '../transport/operations.ts';

const COMMON = ['--file=-', '--directory=/volume', '--numeric-owner', '--blocking-factor=128'];
const ATTRIBUTES = ['--xattrs', '--xattrs-include=*', '--xattrs-exclude=security.selinux'];
const SETTABLE_ATTRIBUTES = [
  '--xattrs',
  ...['user.*', 'system.*', 'security.capability'].map((names) => `--xattrs-include=${names}`),
];
/**
 * The longest path that tar can unpack, although it can pack longer ones. This is `PATH_MAX` without the final zero.
 */
const MAX_PATH_BYTES = 4_095;
/** In the C locale, each `?` matches one byte. The paths start with `./`, as they do in the archive. */
const LONG_PATH_PATTERN = `${'?'.repeat(MAX_PATH_BYTES + 1)}*`;
export const QUOTED_PATH_CHARACTERS = 100;
/**
 * The options that make tar's output reproducible. The same files must result in the same bytes, so that restic stores
 * them once.
 */
const REPRODUCIBLE = ['--sort=name', '--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime'];
/**
 * The options that make tar read its whole input. Without `--ignore-zeros`, a zeroed header would silently end the
 * archive.
 */
const READ_ALL = ['--ignore-zeros', '--read-full-records'];

/**
 * Yields an archive of a directory. It throws if a file could not be read, changed in the meantime, or could not be unpacked.
 *
 * @returns The start of a path that it has left out, if any.
 */
export async function* pack(
  directory: string,
  signal: AbortSignal,
  { omitsLongPaths }: PackOptions = {},
): AsyncGenerator<Buffer, string | undefined> {
  // One such path would make the whole archive fail to restore, which nobody would notice until it is needed.
  const longPath = await findLongPath(directory, signal);
  if (longPath !== undefined && !omitsLongPaths)
    throw failed(
      `a path that starts with ${longPath} is too long to be restored (over ${MAX_PATH_BYTES} bytes); rename or remove it`,
    );
  const exclusions = longPath === undefined ? [] : ['--anchored', `--exclude=${LONG_PATH_PATTERN}`];
  const format = ['--format=posix', '--sparse', '--warning=no-file-ignored'];
  const args = ['--create', ...format, ...ATTRIBUTES, ...REPRODUCIBLE, ...exclusions, '.'];
  yield* tar('reading the volume', { directory, readOnly: true, args, signal });
  return longPath;
}

/** Returns the start of a path in a directory that is too long for tar to unpack, if there is any. */
async function findLongPath(directory: string, signal: AbortSignal): Promise<string | undefined> {
  const find = ['env', '--chdir=/volume', 'LC_ALL=C', 'find', '.', '-path', LONG_PATH_PATTERN];
  const command = jailCommand(jailOf(directory, true), [...find, '-print', '-quit']);
  const { code, stdout, stderr } = await exec(...command, { env: TOOL_ENVIRONMENT, signal });
  if (stdout !== '') return stdout.slice(0, QUOTED_PATH_CHARACTERS);
  if (code !== 0) throw failed(`reading the volume failed: ${describeExit({ code, stderr })}`);
  return undefined;
}

/** Unpacks an archive into an empty directory, which gets the owner and the mode of the archived one. */
export async function unpack(directory: string, input: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
  // The tar of macOS adds keywords of its own.
  const exact = ['--same-owner', '--same-permissions', '--warning=no-timestamp', '--warning=no-unknown-keyword'];
  const args = ['--extract', ...exact, ...SETTABLE_ATTRIBUTES, ...READ_ALL];
  await resultOf(tar('unpacking the archive', { directory, readOnly: false, args, input, signal }));
}

/** Throws unless each entry of an archive is in the directory, with the same type, content, owner and mode. */
export async function compare(directory: string, input: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<void> {
  const args = ['--compare', ...READ_ALL];
  for await (const difference of tar('verifying the files', { directory, readOnly: true, args, input, signal }))
    throw failed(`the files differ from the archive: ${difference.toString().split('\n')[0]}`);
}

/** Returns a jail that has the directory at `/volume`. */
export function jailOf(directory: string, readOnly: boolean): Jail {
  return { mounts: [{ kind: 'bind', source: directory, target: '/volume', readOnly }] };
}

interface TarRun {
  readonly directory: string;
  readonly readOnly: boolean;
  readonly args: readonly string[];
  readonly input?: AsyncIterable<Uint8Array>;
  readonly signal: AbortSignal;
}

async function* tar(what: string, { directory, readOnly, args, input, signal }: TarRun): AsyncGenerator<Buffer> {
  const command = jailCommand(jailOf(directory, readOnly), ['tar', ...COMMON, ...args]);
  const status = yield* streamProgram(command, { env: TOOL_ENVIRONMENT, input, signal });
  // Treat any output on stderr as a failure, because tar only warns about an attribute that it cannot set.
  if (status.code !== 0 || status.stderr !== '') throw failed(`${what} failed: ${describeExit(status)}`);
}
