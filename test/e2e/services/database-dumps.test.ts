// Real servers in images like the official ones, from Compose files without any health check or dump command.
import { appendFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hostPaths } from '../../../src/lab/index.ts';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { waitFor } from '../../support/command.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { importOfficialMariadb, importOfficialMysql, importOfficialPostgres } from '../../support/database-images.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresMariadb } from '../../support/mariadb.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { appliesIf } from '../../support/skip.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const PASSWORD = 'a "b$ c';
const TABLE = 'create table orders (id int primary key, note text);';

const postgres = {
  image: 'postgres:15',
  directory: '/var/lib/postgresql/data',
  importImage: (socket: string) => importOfficialPostgres(socket, 15),
  environment: {
    POSTGRES_USER: 'app',
    POSTGRES_DB: 'shop',
    POSTGRES_PASSWORD_FILE: '/run/secrets/password',
    POSTGRES_INITDB_ARGS: '--auth=scram-sha-256',
  },
  pause: 'select pg_sleep(3);',
  admin: 'PGPASSWORD=$(cat /run/secrets/password) psql -v ON_ERROR_STOP=1 -h db -U app shop -qAt',
  reader: 'PGPASSWORD=reads psql -h db -U reader other -qAt',
  extras: `create role reader login password 'reads'; create database other;
\\connect other
create table notes (note text); insert into notes values ('né 🐝'); grant select on notes to reader;`,
};
const mysqlWith = (client: string) => ({
  directory: '/var/lib/mysql',
  environment: { MYSQL_DATABASE: 'shop', MYSQL_ROOT_PASSWORD_FILE: '/run/secrets/password' },
  pause: 'do sleep(3);',
  admin: `MYSQL_PWD=$(cat /run/secrets/password) ${client} --default-character-set=utf8mb4 -uroot -N shop`,
  reader: `MYSQL_PWD=reads ${client} --default-character-set=utf8mb4 -h db -ureader -N other`,
  extras: `create user reader identified by 'reads'; create database other character set utf8mb4; use other;
create table notes (note text); insert into notes values ('né 🐝'); grant select on notes to reader;`,
});

describe('a recognized database', {
  ...requiresRestic,
  ...requiresPostgres,
  ...requiresMariadb,
  ...requiresMicromamba,
}, () => {
  let swarm: LabSwarm;
  let directory: string;
  const { ruche, docker, snapshots } = commandsOn(() => swarm.socketOf('node1'));

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-databases-'));
    await writeFile(join(directory, 'password'), PASSWORD);
    swarm = await LabSwarm.up('dbdumps', { managers: 1, workers: 0, heartbeat: 'long' });
    await createFastRepository(join(directory, 'repository'), join(directory, 'password'));
    await ruche(`backup repository set ${directory}/repository --password-file ${directory}/password`);
  }, 400_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  describe.each([
    { stack: 'postgres', ...postgres },
    { stack: 'mariadb', image: 'mariadb:10', importImage: importOfficialMariadb, ...mysqlWith('mariadb') },
    { stack: 'mysql', image: 'mysql:9', importImage: importOfficialMysql, ...mysqlWith('mysql') },
  ])('in $image', { timeout: 400_000 }, ({ stack, image, environment, ...server }) => {
    const db = `${stack}_db`;
    const sql = (statements: string, client = server.admin) =>
      ruche(`exec -n ${db} sh -c`, [`printf '%s\\n' "$0" | { ${client}; }`, statements]);
    async function restore(volume: string, ...flags: string[]): Promise<void> {
      const dump = (await snapshots(db)).findLast(({ Kind }) => Kind === 'dump');
      await ruche(`volume restore ${db} --snapshot ${dump?.ID} --volume ${stack}_${volume} --yes`, ...flags);
    }

    async function deploy(volume: string, { clients = 1 } = {}): Promise<string> {
      const volumes = [`${volume}:${server.directory}`, './init.sql:/docker-entrypoint-initdb.d/init.sql:ro'];
      const web = { image: 'busybox', command: 'sleep 1d', stop_signal: 'SIGKILL', depends_on: ['db'] };
      const services = {
        db: withShortMonitor({ image, environment, volumes, secrets: ['password'] }),
        web: withShortMonitor({ ...web, deploy: { replicas: clients } }),
      };
      const file = { services, volumes: { [volume]: {} }, secrets: { password: { file: './password' } } };
      await writeFile(join(directory, 'compose.yaml'), JSON.stringify(file));
      return await ruche(
        `deploy --yes --allow-empty-volumes --pull never --name ${stack} -f ${directory}/compose.yaml`,
      );
    }

    test('is not ready before its init script has finished', async () => {
      await server.importImage(swarm.socketOf('node1'));
      await writeFile(
        join(directory, 'init.sql'),
        `${server.pause}\n${TABLE}\ninsert into orders values (0, 'seed');\n`,
      );
      await deploy('first');
      expect(await sql('select note from orders')).toBe('seed');
      expect(await docker(`ps --filter name=${db} --format {{.Status}}`)).toContain('(healthy)');
    });

    test('has a dump that is refused for a new volume if it is missing writes from an exec, while all clients are stopped', async () => {
      await writeFile(join(directory, 'init.sql'), `${TABLE}\ninsert into orders values (0, 'seed');\n`);
      await sql(`insert into orders values (1, 'before');\n${server.extras}`);
      await ruche(`scale ${stack}_web=0`);
      await ruche(`backup now ${db} --dump`);
      await sql("insert into orders values (2, 'after')");
      await deploy('second', { clients: 0 });
      await expect(restore('second')).rejects.toThrow(/may have writes from after this dump.*--accept-data-loss/s);

      await restore('second', '--accept-data-loss');
      expect(await sql('select note from orders order by id')).toBe('seed\nbefore');
      expect(await sql('select note from notes', server.reader)).toBe('né 🐝');
    });

    test('moves to a new volume through a dump of the stopped service', async () => {
      await sql("insert into orders values (3, 'last')");
      await ruche(`scale ${db}=0`);
      await ruche(`backup now ${db} --dump`);
      await deploy('third', { clients: 0 });
      await restore('third');
      expect(await sql('select note from orders order by id')).toBe('seed\nbefore\nlast');
    });

    const postgresOnly = appliesIf(stack === 'postgres', 'runs only with PostgreSQL');

    test('has no dump without one of its databases', postgresOnly, async () => {
      await sql('alter database other allow_connections false');
      await expect(ruche(`backup now ${db} --dump`)).rejects.toThrow('the database other allows no connections');

      await sql('ALTER DATABASE other ALLOW_CONNECTIONS true CONNECTION LIMIT 0');
      await ruche(`backup now ${db} --dump`);
      await restore('third');
      expect(await sql('\\connect other\nselect note from notes')).toBe('né 🐝');
    });

    const mariadbOnly = appliesIf(stack === 'mariadb', 'runs only with MariaDB');

    test('keeps the history of a system-versioned table', mariadbOnly, async () => {
      await sql('create table prices (cents int) with system versioning; insert into prices values (1)');
      await sql('update prices set cents = 2');
      await ruche(`backup now ${db} --dump`);
      await restore('third');
      expect(await sql('select cents from prices for system_time all order by cents')).toBe('1\n2');
    });

    test('has no dump without its accounts', mariadbOnly, async () => {
      await docker(`service update --env-add MARIADB_RANDOM_ROOT_PASSWORD=yes ${db}`);
      await expect(ruche(`backup now ${db} --dump`)).rejects.toThrow('the password of root is random');
    });

    afterAll(() => docker(`service rm ${db} ${stack}_web`));
  });

  describe('or any other server', { timeout: 200_000 }, () => {
    /** The server writes a file when it starts and when it stops. Its dump fails until it has started. */
    async function deploy(source: string, command = 'cat /tmp/ready /data/rows'): Promise<void> {
      const db = withShortMonitor({
        image: 'busybox',
        command: ['sh', '-c', 'trap "date > /data/stopped; exit" TERM; sleep 1; touch /tmp/ready; sleep 1d & wait'],
        volumes: [`${source}:/data`],
        deploy: { labels: { 'ruche.backup.command': command, 'ruche.backup.restore-command': 'cat > /data/rows' } },
      });
      const volumes = source.startsWith('/') ? {} : { [source]: {} };
      await writeFile(join(directory, 'compose.yaml'), JSON.stringify({ services: { db }, volumes }));
      await ruche(`deploy --yes --allow-empty-volumes --pull never --name plain -f ${directory}/compose.yaml`);
    }
    const append = (row: string) => ruche('exec -n plain_db sh -c', [`echo ${row} >> /data/rows`]);
    async function restore(volume: string): Promise<void> {
      const dump = (await snapshots('plain_db')).findLast(({ Kind }) => Kind === 'dump');
      await ruche(`volume restore plain_db --snapshot ${dump?.ID} --volume plain_${volume} --yes`);
    }

    test('has a dump that is refused if a host path was written after it, and the advice works', async () => {
      const path = join(hostPaths(swarm.lab, { name: 'node1' }).srv, 'plain');
      await mkdir(path);
      await deploy('/srv/plain');
      await append('first');
      await ruche('scale plain_db=0');
      await expect(ruche('backup now plain_db')).rejects.toThrow('ruche backup now plain_db --dump');
      await ruche('backup now plain_db --dump');
      await appendFile(join(path, 'rows'), 'second\n');
      await deploy('first');
      await expect(restore('first')).rejects.toThrow('"ruche scale plain_db=0" and "ruche backup now plain_db --dump"');

      await deploy('/srv/plain');
      await ruche('scale plain_db=0');
      await ruche('backup now plain_db --dump');
      await deploy('second');
      await restore('second');
      expect(await ruche('exec -n plain_db cat /data/rows')).toBe('first\nsecond');
    });

    test('loses its stand-in before it is scaled up again', async () => {
      const standIns = () => docker('ps --all --quiet --filter label=ruche.stand-in');
      await deploy('second', 'echo start; sleep 1d');
      await ruche('scale plain_db=0');
      const dumping = Promise.allSettled([ruche('backup now plain_db --dump')]);
      await waitFor('the stand-in runs', async () => (await standIns()) !== '', OPERATION_TIMEOUT_MS);
      await ruche('scale plain_db=1');
      expect(await standIns()).toBe('');
      expect(await dumping).toMatchObject([{ reason: { message: expect.stringContaining('a task has started') } }]);
    });
  });
});
