import { existsSync } from 'node:fs';
import { chmod, cp, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { succeed } from './command.ts';
import { skipUnless } from './skip.ts';

const BIN = '/usr/lib/postgresql/15/bin';
const LIB = '/usr/lib/postgresql/15/lib';
const SHARE = '/usr/share/postgresql/15';

export const requiresPostgres = skipUnless(existsSync(`${BIN}/postgres`), "requires Debian's postgresql-15 package");

/** Each transaction of pgbench adds the same amount to four tables, so a torn copy has different sums. */
export const IS_CONSISTENT = `select count(distinct total) = 1 from (
  select sum(abalance) total from pgbench_accounts union all select sum(tbalance) from pgbench_tellers union all
  select sum(bbalance) from pgbench_branches union all select sum(delta) from pgbench_history) sums`;

/** Like the official image, this initializes an empty volume, so a task on the wrong node starts without its data. */
const ENTRYPOINT = `#!/bin/sh
set -e
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  initdb --no-sync --no-locale --auth=trust --username="\${POSTGRES_USER:-postgres}" $POSTGRES_INITDB_ARGS
  [ "\${POSTGRES_DB:-postgres}" = postgres ] || echo "create database $POSTGRES_DB" | postgres --single postgres
fi
exec postgres -c unix_socket_directories=/tmp -c shared_buffers=16MB -c jit=off
`;

/** Builds an image from the host's PostgreSQL 15 and imports it at `socket`. Its user owns `/data` and `/wal`. */
export async function importPostgres(socket: string, name: string, ...instructions: string[]): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-postgres-'));
  try {
    const root = join(directory, 'root');
    await createRootfs(root);
    await succeed('tar', ['-C', root, '-cf', join(directory, 'root.tar'), '.']);
    const changes = [
      `ENV PATH=/bin:${BIN} PGDATA=/data/pg PGHOST=/tmp`,
      'USER postgres',
      ...instructions,
      'CMD ["/bin/entrypoint"]',
    ].flatMap((change) => ['--change', change]);
    await succeed('docker', ['-H', `unix://${socket}`, 'import', ...changes, join(directory, 'root.tar'), name], {
      timeoutMs: 120_000,
    });
  } finally {
    await rm(directory, { recursive: true });
  }
}

async function createRootfs(root: string): Promise<void> {
  const programs = ['postgres', 'initdb', 'psql', 'pg_dump', 'pg_dumpall', 'pg_isready', 'pgbench'].map((program) =>
    join(BIN, program),
  );
  const modules = ['plpgsql.so', 'dict_snowball.so'].map((module) => join(LIB, module));
  const libraries = (await succeed('ldd', programs)).match(/\/\S+(?= \(0x)/g) ?? [];
  for (const path of new Set([...programs, ...modules, ...libraries, SHARE, '/bin/busybox'])) {
    await mkdir(dirname(join(root, path)), { recursive: true });
    await cp(path, join(root, path), { recursive: true, dereference: true });
  }
  for (const folder of ['etc', 'tmp', 'data', 'wal', 'usr/share/zoneinfo'])
    await mkdir(join(root, folder), { recursive: true });
  await chmod(join(root, 'tmp'), 0o1777);
  await succeed('chown', ['999:999', join(root, 'data'), join(root, 'wal')]);
  for (const applet of ['sh', 'cat', 'sed']) await symlink('busybox', join(root, 'bin', applet));
  await writeFile(join(root, 'bin/entrypoint'), ENTRYPOINT, { mode: 0o755 });
  await writeFile(join(root, 'etc/passwd'), 'root:x:0:0::/:/bin/sh\npostgres:x:999:999::/data:/bin/sh\n');
  await writeFile(join(root, 'etc/group'), 'root:x:0:\npostgres:x:999:\n');
}
