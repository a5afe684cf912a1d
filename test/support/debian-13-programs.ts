// The programs of Debian 13 that the daemon runs, for `npm run test:full -- --debian-13` on a machine with Debian 12.
import { hash } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { succeed, succeedOnline } from './command.ts';

const INSTALL_TIMEOUT_MS = 900_000;

const PACKAGES = 'btrfs-progs,conmon,conntrack,crun,haproxy,iproute2,keepalived,nftables,restic,rsync';
const PROGRAMS = 'bridge btrfs conmon conntrack crun haproxy ip keepalived mkfs.btrfs nft restic rsync ss';

/** The programs need newer libraries than Debian 12 has, so they are linked to copies that are kept next to them. */
const INSTALL_SCRIPT = `set -e
cd "$1"
[ ! -e files ] || exit 0
rm -rf --one-file-system root partial
unshare --mount mmdebstrap --quiet --variant=extract --include=${PACKAGES} trixie root
mkdir -m 755 partial partial/lib
mv root/usr/lib/*-linux-gnu/*.so* partial/lib
loader=$(basename partial/lib/ld-linux-*)
for name in ${PROGRAMS}; do
  cp "$(find root/usr/bin root/usr/sbin -type f -name "$name")" partial
  if patchelf --print-interpreter "partial/$name" 2>/dev/null; then
    patchelf --set-interpreter "/usr/local/sbin/lib/$loader" --force-rpath --set-rpath /usr/local/sbin/lib "partial/$name"
  fi
done
# keepalived does not start without this file. The two directories have names of the same length.
cp root/etc/keepalived/keepalived.config-opts partial
sed -i 's|/etc/keepalived/keepalived.config-opts|/usr/local/sbin/keepalived.config-opts|' partial/keepalived
rm -rf --one-file-system root
mv partial files`;

const CACHE_DIRECTORY = join(
  process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'),
  'ruche',
  `programs-trixie-${hash('sha256', INSTALL_SCRIPT).slice(0, 8)}`,
);

/**
 * Copies the programs to `directory`. They work once that directory is mounted at /usr/local/sbin.
 *
 * @param names The programs to copy. The default is all of them.
 */
export async function installDebian13Programs(directory: string, names?: readonly string[]): Promise<void> {
  await mkdir(CACHE_DIRECTORY, { recursive: true });
  const install = [CACHE_DIRECTORY, 'sh', '-c', INSTALL_SCRIPT, 'sh', CACHE_DIRECTORY];
  await succeedOnline('flock', install, { timeoutMs: INSTALL_TIMEOUT_MS });
  await mkdir(directory, { recursive: true });
  const sources = (names === undefined ? ['.'] : [...names, 'lib']).map((name) => `${CACHE_DIRECTORY}/files/${name}`);
  await succeed('cp', ['-a', ...sources, directory]);
}
