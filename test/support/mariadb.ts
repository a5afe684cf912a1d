import { existsSync } from 'node:fs';
import { chmod, chown, cp, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { succeed } from './command.ts';
import { skipUnless } from './skip.ts';

const CLIENTS = ['mariadb', 'mariadb-dump', 'mariadb-admin', 'my_print_defaults', 'sqlite3', 'dash', 'busybox'];
const PROGRAMS = ['/usr/sbin/mariadbd', ...CLIENTS.map((name) => `/usr/bin/${name}`)];

export const requiresMariadb = skipUnless(PROGRAMS.every(existsSync), "requires Debian's MariaDB and SQLite packages");

/** Like the official image, this initializes an empty volume from the environment. */
const ENTRYPOINT = `#!/bin/sh -e
options='--datadir=/data --innodb-log-file-size=4M --innodb-use-native-aio=0 --skip-name-resolve'
[ -d /data/mysql ] || mariadb-install-db $options --auth-root-authentication-method=normal --skip-test-db --force
echo "CREATE DATABASE IF NOT EXISTS $MARIADB_DATABASE;
ALTER USER root@localhost IDENTIFIED BY '$MARIADB_ROOT_PASSWORD';" > /tmp/init.sql
[ -z "$MARIADB_USER" ] || echo "GRANT ALL ON $MARIADB_DATABASE.* TO $MARIADB_USER IDENTIFIED BY '$MARIADB_PASSWORD';" >> /tmp/init.sql
exec mariadbd $options --init-file=/tmp/init.sql
`;

/** Builds an image from the host's MariaDB and SQLite, and imports it at `socket`. Its only shell is dash, and its user owns `/data`. */
export async function importMariadb(socket: string, name: string): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-mariadb-'));
  try {
    const [root, archive] = [join(directory, 'root'), join(directory, 'root.tar')];
    await createRootfs(root);
    await succeed('tar', ['-C', root, '-cf', archive, '.']);
    const changes = ['USER mysql', 'EXPOSE 3306', 'CMD ["/bin/entrypoint"]'].map((change) => `--change=${change}`);
    await succeed('docker', ['-H', `unix://${socket}`, 'import', ...changes, archive, name], { timeoutMs: 120_000 });
  } finally {
    await rm(directory, { recursive: true });
  }
}

async function createRootfs(root: string): Promise<void> {
  const libraries = (await succeed('ldd', PROGRAMS.slice(0, -1))).match(/\/\S+(?= \(0x)/g) ?? [];
  for (const path of new Set([...PROGRAMS, ...libraries, '/usr/bin/mariadb-install-db', '/usr/share/mysql']))
    await cp(path, join(root, path), { recursive: true, dereference: true });
  for (const folder of ['bin', 'etc', 'tmp', 'data', 'run/mysqld'])
    await mkdir(join(root, folder), { recursive: true });
  await chmod(join(root, 'tmp'), 0o1777);
  for (const folder of ['data', 'run/mysqld']) await chown(join(root, folder), 999, 999);
  for (const applet of (await succeed('busybox', ['--list'])).split('\n'))
    await symlink(applet === 'sh' ? '/usr/bin/dash' : '/usr/bin/busybox', join(root, 'bin', applet));
  await writeFile(join(root, 'bin/entrypoint'), ENTRYPOINT, { mode: 0o755 });
  await writeFile(join(root, 'etc/passwd'), 'root:x:0:0::/:/bin/sh\nmysql:x:999:999::/data:/bin/sh\n');
  await writeFile(join(root, 'etc/group'), 'root:x:0:\nmysql:x:999:\n');
}
