// Real servers in images like the official ones, from Compose files without any health check or dump command.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { importOfficialMariadb, importOfficialMysql, importOfficialPostgres } from '../../support/database-images.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresMariadb } from '../../support/mariadb.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';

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

    async function deploy(volume: string, { clients = 1, labels = {} } = {}): Promise<string> {
      const volumes = [`${volume}:${server.directory}`, './init.sql:/docker-entrypoint-initdb.d/init.sql:ro'];
      const web = { image: 'busybox', command: 'sleep 1d', stop_signal: 'SIGKILL', depends_on: ['db'] };
      const services = {
        db: withShortMonitor({ image, environment, volumes, secrets: ['password'], deploy: { labels } }),
        web: withShortMonitor({ ...web, deploy: { replicas: clients } }),
      };
      const file = { services, volumes: { [volume]: {} }, secrets: { password: { file: './password' } } };
      await writeFile(join(directory, 'compose.yaml'), JSON.stringify(file));
      return await ruche(`deploy --yes --pull never --name ${stack} -f ${directory}/compose.yaml`);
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

    test('has a dump that is refused for a new volume while it lacks writes', async () => {
      await writeFile(join(directory, 'init.sql'), `${TABLE}\ninsert into orders values (0, 'seed');\n`);
      await sql(`insert into orders values (1, 'before');\n${server.extras}`);
      await ruche(`backup now ${db} --dump`);
      await sql("insert into orders values (2, 'after')");
      await deploy('second');
      await expect(restore('second')).rejects.toThrow(/may have writes from after this dump.*--accept-data-loss/s);

      await restore('second', '--accept-data-loss');
      expect(await sql('select note from orders order by id')).toBe('seed\nbefore');
      expect(await sql('select note from notes', server.reader)).toBe('né 🐝');
    });

    test('moves to a new volume through a dump if its clients were stopped first', {
      skip: stack !== 'postgres',
    }, async () => {
      const labels = { 'ruche.backup.dump': 'true', 'ruche.backup.dump-only': 'true' };
      await sql("insert into orders values (3, 'last')");
      await deploy('second', { clients: 0, labels });
      await ruche(`backup now ${db}`);
      await deploy('third', { clients: 0, labels });
      await restore('third');
      expect(await sql('select note from orders order by id')).toBe('seed\nbefore\nlast');
    });

    afterAll(() => docker(`service rm ${db} ${stack}_web`));
  });
});
