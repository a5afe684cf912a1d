// Images of real database servers that behave like the official ones: they declare the same variables, start as root,
// and initialize an empty volume with a temporary server that runs the init scripts.
import { chmod, chown, cp, mkdir, mkdtemp, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, normalize } from 'node:path';
import { succeed } from './command.ts';
import { installFromConda } from './conda.ts';

const AS_USER = 'exec setpriv --reuid=999 --regid=999 --clear-groups "$0" "$@"';

const POSTGRES_ENTRYPOINT = `#!/bin/sh -e
case $1 in -*) set -- postgres "$@" ;; esac
[ "$1" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then mkdir -p "$PGDATA"; chown 999:999 "$PGDATA"; chmod 700 "$PGDATA"; ${AS_USER}; fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  export PGUSER=$(cat "\${POSTGRES_USER_FILE:-/dev/null}")\${POSTGRES_USER:-}
  PGUSER=\${PGUSER:-postgres}
  echo "$(cat "\${POSTGRES_PASSWORD_FILE:-/dev/null}")\${POSTGRES_PASSWORD:-}" > /tmp/password
  initdb --no-locale --encoding=UTF8 --username="$PGUSER" --pwfile=/tmp/password $POSTGRES_INITDB_ARGS
  echo "host all all all \${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}" >> "$PGDATA/pg_hba.conf"
  echo "listen_addresses = '*'" >> "$PGDATA/postgresql.conf"
  pg_ctl -D "$PGDATA" -o "-c listen_addresses='' -p 5432" -w start
  export PGPASSWORD="$(cat /tmp/password)" PGDATABASE=\${POSTGRES_DB:-$PGUSER}
  [ "$PGDATABASE" = postgres ] || psql -d postgres -c "create database $PGDATABASE"
  for script in /docker-entrypoint-initdb.d/*.sql; do [ ! -f "$script" ] || psql -v ON_ERROR_STOP=1 -f "$script"; done
  pg_ctl -m fast -w stop
  unset PGUSER PGDATABASE PGPASSWORD
fi
exec "$@"
`;

const mysqlEntrypoint = (server: string, client: string, initialize: string) => `#!/bin/sh -e
[ "$1" = ${server} ] || exec "$@"
if [ "$(id -u)" = 0 ]; then chown 999:999 /var/lib/mysql; ${AS_USER}; fi
if [ ! -d /var/lib/mysql/mysql ]; then
  ${initialize}
  ${server} --skip-networking --default-time-zone=SYSTEM &
  until ${client} -uroot -e 'do 0' 2>/dev/null; do sleep 0.2; done
  password=$(cat "\${MYSQL_ROOT_PASSWORD_FILE:-/dev/null}")\${MYSQL_ROOT_PASSWORD:-}
  { echo "create database $MYSQL_DATABASE; use $MYSQL_DATABASE;"
    cat /docker-entrypoint-initdb.d/*.sql 2>/dev/null || true
    echo "drop user if exists root@'127.0.0.1', root@'::1'; alter user root@localhost identified by '$password'; shutdown;"; } | ${client} -uroot
  wait
fi
exec "$@"
`;

const MY_CNF = `[client]
socket = /tmp/mysql.sock
[mysqld]
datadir = /var/lib/mysql
socket = /tmp/mysql.sock
pid-file = /tmp/mysql.pid
skip-name-resolve
innodb-use-native-aio = 0
innodb-buffer-pool-size = 16M
performance-schema = off
`;

interface Recipe {
  /** They are copied with their libraries. */
  readonly programs: readonly string[];
  readonly paths: readonly string[];
  readonly entrypoint: string;
  readonly instructions: readonly string[];
  /** It has the programs of Debian, whose /bin/sh is dash. Otherwise it has those of BusyBox, as Alpine does. */
  readonly isDebian: boolean;
}

async function importImage(socket: string, name: string, recipe: Recipe): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-database-'));
  try {
    const [root, archive] = [join(directory, 'root'), join(directory, 'root.tar')];
    await createRootfs(root, recipe);
    await succeed('tar', ['-C', root, '-cf', archive, '.']);
    const changes = ['ENTRYPOINT ["docker-entrypoint.sh"]', ...recipe.instructions].map((line) => `--change=${line}`);
    await succeed('docker', ['-H', `unix://${socket}`, 'import', ...changes, archive, name], { timeoutMs: 240_000 });
  } finally {
    await rm(directory, { recursive: true });
  }
}

async function createRootfs(root: string, { programs, paths, entrypoint, isDebian }: Recipe): Promise<void> {
  const tools = ['setpriv', ...(isDebian ? ['dash', 'bash', 'tar', 'grep', 'cat'] : [])].map(
    (name) => `/usr/bin/${name}`,
  );
  const libraries = (await succeed('ldd', [...programs, ...tools])).match(/\/\S+(?= \(0x)/g) ?? [];
  for (const path of new Set([...programs, ...tools, ...libraries.map(normalize), ...paths, '/usr/bin/busybox']))
    await cp(path, join(root, path), { recursive: true, dereference: true });
  const shared = ['tmp', 'var/run/postgresql', 'var/lib/postgresql'];
  for (const folder of ['bin', 'etc', 'usr/share/zoneinfo', 'docker-entrypoint-initdb.d', 'var/lib/mysql', ...shared])
    await mkdir(join(root, folder), { recursive: true });
  for (const folder of shared) await chmod(join(root, folder), 0o1777);
  await chown(join(root, 'var/lib/mysql'), 999, 999);
  for (const applet of (await succeed('busybox', ['--list'])).split('\n')) {
    if (applet === 'setpriv') continue;
    await symlink(applet === 'sh' && isDebian ? '/usr/bin/dash' : '/usr/bin/busybox', join(root, 'bin', applet));
  }
  const absolute = entrypoint.replace('exec setpriv', 'exec /usr/bin/setpriv');
  await writeFile(join(root, 'usr/bin/docker-entrypoint.sh'), absolute, { mode: 0o755 });
  await writeFile(join(root, 'etc/my.cnf'), MY_CNF);
  await writeFile(join(root, 'etc/passwd'), 'root:x:0:0::/:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\n');
  await writeFile(join(root, 'etc/group'), 'root:x:0:\npostgres:x:999:\n');
}

const POSTGRES_PROGRAMS = ['postgres', 'initdb', 'pg_ctl', 'psql', 'pg_dump', 'pg_dumpall', 'pg_isready', 'pgbench'];

/** Imports `postgres:15` from Debian's package, or `postgres:18` from conda-forge. Only the former has the extension adminpack. */
export async function importOfficialPostgres(socket: string, major: 15 | 18): Promise<void> {
  const prefix = major === 15 ? '/usr/lib/postgresql/15' : await installFromConda('postgresql=18');
  const modules = ['plpgsql', 'dict_snowball', 'citext', ...(major === 15 ? ['adminpack'] : [])];
  const isOwnShare = (name: string) => !['doc', 'man', 'locale', 'terminfo', 'icu', 'gtk-doc', 'info'].includes(name);
  const share = major === 15 ? '/usr/share/postgresql/15' : join(prefix, 'share');
  const [volume, data] = major === 15 ? ['/data', '/data'] : ['', '/18/docker'];
  await importImage(socket, `postgres:${major}`, {
    programs: POSTGRES_PROGRAMS.map((program) => join(prefix, 'bin', program)),
    paths: [
      ...modules.map((module) => join(prefix, 'lib', `${module}.so`)),
      ...(await readdir(share)).filter(isOwnShare).map((name) => join(share, name)),
    ],
    entrypoint: POSTGRES_ENTRYPOINT,
    instructions: [
      `ENV PATH=${prefix}/bin:/usr/bin:/bin PG_MAJOR=${major} PGDATA=/var/lib/postgresql${data}`,
      `VOLUME /var/lib/postgresql${volume}`,
      'EXPOSE 5432',
      'STOPSIGNAL SIGINT',
      'CMD ["postgres"]',
    ],
    isDebian: major === 18,
  });
}

/** Imports `mariadb:10` from Debian's package. */
export async function importOfficialMariadb(socket: string): Promise<void> {
  const clients = ['mariadb', 'mariadb-dump', 'mariadb-admin', 'my_print_defaults'].map((name) => `/usr/bin/${name}`);
  const initialize = 'mariadb-install-db --auth-root-authentication-method=normal --skip-test-db --force';
  await importImage(socket, 'mariadb:10', {
    programs: ['/usr/sbin/mariadbd', ...clients],
    paths: ['/usr/bin/mariadb-install-db', '/usr/share/mysql'],
    entrypoint: mysqlEntrypoint('mariadbd', 'mariadb', initialize),
    instructions: [
      'ENV PATH=/usr/sbin:/usr/bin:/bin MARIADB_VERSION=1:10.11.0+maria~ubu2204',
      'VOLUME /var/lib/mysql',
      'EXPOSE 3306',
      'CMD ["mariadbd"]',
    ],
    isDebian: true,
  });
}

/** Imports `mysql:9` from conda-forge. */
export async function importOfficialMysql(socket: string): Promise<void> {
  const prefix = await installFromConda('mysql=9');
  const [version] =
    /\d+\.\d+\.\d+/.exec(
      await succeed(join(prefix, 'bin/mysqld'), ['--version']).then((text) => text.split('Ver')[1] ?? ''),
    ) ?? [];
  await importImage(socket, 'mysql:9', {
    programs: ['mysqld', 'mysql', 'mysqldump', 'mysqladmin'].map((program) => join(prefix, 'bin', program)),
    paths: [join(prefix, 'share/mysql'), join(prefix, 'lib/plugin/component_reference_cache.so')],
    entrypoint: mysqlEntrypoint('mysqld', 'mysql', 'mysqld --initialize-insecure'),
    instructions: [
      `ENV PATH=${prefix}/bin:/usr/bin:/bin MYSQL_MAJOR=innovation MYSQL_VERSION=${version}-1.el9`,
      'VOLUME /var/lib/mysql',
      'EXPOSE 3306',
      'CMD ["mysqld"]',
    ],
    isDebian: true,
  });
}
