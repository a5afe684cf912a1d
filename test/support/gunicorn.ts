// An image with Debian 13's Gunicorn and PostgreSQL client library for Python.
import { mkdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { succeed, succeedOnline } from './command.ts';

const INSTALL_TIMEOUT_MS = 600_000;
const CACHE_DIRECTORY = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'ruche', 'gunicorn-trixie');

/** The packages are only unpacked, so the script adds what their installation would. */
const INSTALL_SCRIPT = `set -e
cd "$1"
[ ! -e root.tar ] || exit 0
rm -rf --one-file-system root
unshare --mount mmdebstrap --quiet --variant=extract --include=base-files,busybox,gunicorn,python3-psycopg2 trixie root
rm -rf root/usr/share/doc root/usr/share/locale root/usr/share/man root/var/cache
chroot root /usr/bin/busybox --install -s /usr/bin
chroot root /usr/bin/python3 -m compileall -q /usr/lib > /dev/null
echo root:x:0:0::/:/bin/sh > root/etc/passwd
tar -C root -cf partial.tar .
rm -rf --one-file-system root
mv partial.tar root.tar`;

/** Imports the image `gunicorn:1`. This needs `mmdebstrap` once. */
export async function importGunicorn(socket: string): Promise<void> {
  await mkdir(CACHE_DIRECTORY, { recursive: true });
  const options = { timeoutMs: INSTALL_TIMEOUT_MS };
  await succeedOnline('flock', [CACHE_DIRECTORY, 'sh', '-c', INSTALL_SCRIPT, 'sh', CACHE_DIRECTORY], options);
  const archive = join(CACHE_DIRECTORY, 'root.tar');
  await succeed(
    'docker',
    ['-H', `unix://${socket}`, 'import', '-c', 'ENV PATH=/usr/bin', archive, 'gunicorn:1'],
    options,
  );
}
