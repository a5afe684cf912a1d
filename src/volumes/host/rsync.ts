/**
 * Runs the two ends of rsync, each in a jail that has only its volume and no network. Their protocol passes through the standard input
 * and output, and a manager relays it. Neither end trusts the other, and no file name becomes an argument.
 *
 * A copy keeps what an archive keeps (see `archive.ts`), and also sockets.
 */

import { createHash } from 'node:crypto';
import { LineBuffer } from '../../base/index.ts';
import { describeExit, exec, jailCommand, streamProgram, TOOL_ENVIRONMENT } from '../../os/index.ts';
import { failed, refused } from '../errors.ts';
import { isReadOnlyPass, type SyncPass } from '../transport/operations.ts';

type Input = AsyncIterable<Uint8Array>;

/**
 * The options that both ends need. Writing in place makes the cost of a changed file proportional to the change. Times are compared in
 * nanoseconds. Without the second `--xattrs`, rsync would drop the attributes in which its own option `--fake-super` keeps owners and
 * modes. Compression keeps the holes of sparse files off the leader's link.
 */
const COMMON = [
  ...['--archive', '--hard-links', '--acls', '--xattrs', '--xattrs', '--sparse', '--numeric-ids'],
  ...['--inplace', '--modify-window=-1', '--compress', '--compress-level=1'],
];
const PASS_OPTIONS: Readonly<Record<SyncPass, readonly string[]>> = {
  live: [],
  final: [],
  compare: ['--dry-run'],
  repair: ['--checksum'],
  verify: ['--checksum', '--dry-run'],
};
/** This option announces the protocol features of the client to the server. These are the ones of rsync 3.2. */
const CLIENT_FEATURES = '-e.iLsfxCIvu';

/** These constant scripts connect the client to the standard input and output of its jail, and send its messages to standard error. */
const CLIENT_SCRIPT = 'exec rsync "$@" 3<&0 4>&1 >&2';
const REMOTE_SHELL = `sh -c 'setsid --fork cat >&4; exec cat <&3' sh`;

/** With these codes, rsync reports files that it could not copy, or that have vanished. */
const PARTIAL_TRANSFER_CODES = [23, 24];
const NOT_FOUND_CODE = 127;
/**
 * Matches the receiver's errors that a retry would not fix. The copy that runs beside the tasks reports them, so that
 * the move fails before any task is stopped.
 */
const LASTING_ERROR = /: (No space left on device|Disk quota exceeded|Operation not supported) \(\d+\)$/m;

function inJail(directory: string, readOnly: boolean, command: readonly string[]) {
  return jailCommand({ mounts: [{ kind: 'bind', source: directory, target: '/volume', readOnly }] }, command);
}

/**
 * Reports whether an exit code of rsync counts as success. While the tasks still run, files may change or vanish, and
 * the next run copies them.
 */
function hasSucceeded(code: number, pass: SyncPass): boolean {
  if (code === NOT_FOUND_CODE) throw refused('rsync is not installed; install it on both nodes');
  return code === 0 || (pass === 'live' && PARTIAL_TRANSFER_CODES.includes(code));
}

/**
 * Runs the sending end of rsync on a directory. Returns false if it has failed because of the receiver, which then has
 * the more useful error.
 */
export async function* send(
  directory: string,
  pass: SyncPass,
  input: Input,
  signal: AbortSignal,
): AsyncGenerator<Buffer, boolean> {
  const options = ['--server', '--sender', ...COMMON, ...PASS_OPTIONS[pass], CLIENT_FEATURES];
  const command = inJail(directory, true, ['rsync', ...options, '.', '/volume/']);
  const status = yield* streamProgram(command, { env: TOOL_ENVIRONMENT, input, isInteractive: true, signal });
  if (hasSucceeded(status.code, pass)) return true;
  if (status.code > 0 && status.stderr === '') return false;
  throw failed(`reading the volume failed: ${describeExit(status)}`);
}

/** Makes a directory equal to that of the sender. A verification changes nothing, and returns the first difference instead. */
export async function* receive(
  directory: string,
  pass: SyncPass,
  input: Input,
  signal: AbortSignal,
): AsyncGenerator<Buffer, string | undefined> {
  const isVerification = isReadOnlyPass(pass);
  if (!isVerification) await separateHardLinks(directory, signal);
  const args = [
    ...[...COMMON, ...PASS_OPTIONS[pass], '--delete', '--force'],
    ...['--filter=-x system.*', '--filter=-x security.selinux', '--filter=-x btrfs.*'],
    ...(isVerification ? ['--itemize-changes'] : []),
    ...['--blocking-io', `--rsh=${REMOTE_SHELL}`, 'source:/volume/', '/volume/'],
  ];
  const command = inJail(directory, isVerification, ['/bin/sh', '-c', CLIENT_SCRIPT, 'sh', ...args]);
  const status = yield* streamProgram(command, { env: TOOL_ENVIRONMENT, input, isInteractive: true, signal });
  const hasLastingError = status.code !== 0 && LASTING_ERROR.test(status.stderr);
  if (!hasSucceeded(status.code, pass) || hasLastingError)
    throw failed(`${isVerification ? 'verifying' : 'writing'} the copy failed: ${describeExit(status)}`);
  return isVerification && status.stderr !== '' ? status.stderr.split('\n')[0] : undefined;
}

/**
 * Removes all but one name of each file with hard links. rsync then restores the links that the source still has. On
 * its own, it would never break a link that the source has broken since the last run.
 */
async function separateHardLinks(directory: string, signal: AbortSignal): Promise<void> {
  const command = inJail(directory, false, ['find', '/volume', '!', '-type', 'd', '-links', '+1', '-delete']);
  const status = await exec(...command, { env: TOOL_ENVIRONMENT, signal });
  if (status.code !== 0) throw failed(`preparing the copy failed: ${describeExit(status)}`);
}

/** A line of the listing that describes a regular file, and one that also has its checksum. */
const FILE_LINE = /^.f/;
const CHECKSUM_LINE = /^\S+ [0-9a-f]{32,} /;

/**
 * Returns a SHA-256 digest, in hexadecimal, of the names and the contents of all regular files in a directory. Unlike the pass `verify`, in
 * which one end waits for the checksums of the other, this can run on both nodes in parallel.
 *
 * It uses rsync's sorted listing of a copy that is not made, because rsync's checksum is several times as fast as those of coreutils.
 * Builds of rsync can prefer different checksums, so only equal digests are conclusive.
 */
export async function digest(directory: string, signal: AbortSignal): Promise<string> {
  const options = ['--archive', '--dry-run', '--checksum', '--no-inc-recursive', '--out-format=%i %C %n'];
  const command = inJail(directory, true, ['rsync', ...options, '/volume/', '/nowhere/']);
  const listing = streamProgram(command, { env: TOOL_ENVIRONMENT, signal });
  const hash = createHash('sha256');
  const buffer = new LineBuffer();
  try {
    for (let next = await listing.next(); ; next = await listing.next()) {
      if (next.done) {
        if (!hasSucceeded(next.value.code, 'verify'))
          throw failed(`computing the checksums failed: ${describeExit(next.value)}`);
        return hash.digest('hex');
      }
      // rsync escapes line breaks in names.
      const lines = buffer.push(next.value.toString('latin1'));
      for (const line of lines.filter((one) => FILE_LINE.test(one))) {
        if (!CHECKSUM_LINE.test(line)) throw failed('rsync has listed a file without its checksum');
        hash.update(`${line}\n`, 'latin1');
      }
    }
  } finally {
    await listing.return({ code: 0, stderr: '' });
  }
}

/** Returns the disk usage of a directory in bytes. Files that vanish in the meantime are not an error. */
export async function measure(directory: string, signal: AbortSignal): Promise<number> {
  const command = inJail(directory, true, ['du', '--summarize', '--block-size=1', '/volume']);
  const status = await exec(...command, { env: TOOL_ENVIRONMENT, signal });
  const bytes = Number.parseInt(status.stdout, 10);
  if (Number.isNaN(bytes)) throw failed(`measuring the volume failed: ${describeExit(status)}`);
  return bytes;
}
