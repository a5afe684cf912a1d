// The HAProxy of Debian 13, for tests on a machine with another version.
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { succeed, succeedOnline } from '../command.ts';
import { skipUnless } from '../skip.ts';

export const INSTALL_TIMEOUT_MS = 600_000;
const CACHE_DIRECTORY = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'ruche', 'haproxy-trixie');

/** The program needs a newer C library than Debian 12 has, so its libraries and their loader are kept too. */
const INSTALL_SCRIPT = `set -e
cd "$1"
[ ! -e files ] || exit 0
rm -rf --one-file-system root partial
unshare --mount mmdebstrap --quiet --variant=extract --include=haproxy trixie root
mkdir -m 755 partial
mv root/usr/lib/*-linux-gnu/*.so* partial
mv root/usr/sbin/haproxy partial/program
rm -rf --one-file-system root
mv partial files`;

export const requiresMmdebstrap = skipUnless(existsSync('/usr/bin/mmdebstrap'), 'requires mmdebstrap');

/** HAProxy executes its first argument again for a reload, so that must be this script. */
const LAUNCHER = `#!/bin/sh
exec "\${0%/*}"/ld-linux-* --library-path "\${0%/*}" --argv0 "$0" "\${0%/*}/program" "$@"`;

/** Copies HAProxy 3.0 into a new directory, because its user cannot read the cache. Returns the path of the program. */
export async function installHaproxy3(directory: string): Promise<string> {
  await mkdir(CACHE_DIRECTORY, { recursive: true });
  const install = [CACHE_DIRECTORY, 'sh', '-c', INSTALL_SCRIPT, 'sh', CACHE_DIRECTORY];
  await succeedOnline('flock', install, { timeoutMs: INSTALL_TIMEOUT_MS });
  await succeed('cp', ['-a', join(CACHE_DIRECTORY, 'files'), directory]);
  const program = join(directory, 'haproxy');
  await writeFile(program, LAUNCHER, { mode: 0o755 });
  return program;
}
