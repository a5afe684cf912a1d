// Who can log in after a built-in dump of a real server has been loaded, and with which settings.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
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
import { appliesIf } from '../../support/skip.ts';

const requirements = { ...requiresRestic, ...requiresPostgres, ...requiresMariadb, ...requiresMicromamba };

describe('the restore of a dump', { ...requirements, timeout: 400_000 }, () => {
  let swarm: LabSwarm;
  let directory: string;
  const socket = () => swarm.socketOf('node1');
  const { ruche, rucheWithInput, docker, snapshots } = commandsOn(socket);

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-dump-access-'));
    await writeFile(join(directory, 'password'), 'of the repository');
    swarm = await LabSwarm.up('dumpaccess', { managers: 1, workers: 0, heartbeat: 'long' });
    await createFastRepository(join(directory, 'repository'), join(directory, 'password'));
    await ruche(`backup repository set ${directory}/repository --password-file ${directory}/password`);
  }, 400_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  async function deploy(stack: string, db: object, ...flags: string[]): Promise<string> {
    const file = { services: { db: withShortMonitor({ ...db }) }, volumes: { data: {}, second: {} } };
    await writeFile(join(directory, 'compose.yaml'), JSON.stringify(file));
    return await ruche(`deploy --yes --pull never --name ${stack} -f ${directory}/compose.yaml`, ...flags);
  }

  async function dump(stack: string): Promise<string> {
    await ruche(`backup now ${stack}_db --dump`);
    return (await snapshots(`${stack}_db`)).findLast(({ Kind }) => Kind === 'dump')?.ID ?? '';
  }

  describe('of PostgreSQL with settings', () => {
    const environment = { POSTGRES_PASSWORD: 'secret' };
    const db = { image: 'postgres:15', environment, volumes: ['data:/var/lib/postgresql/data'] };
    const shell = (script: string) => ruche('exec -n tuned_db sh -c', [script]);
    const sql = (...statements: string[]) =>
      ruche(
        'exec -n tuned_db psql -U postgres -qAt',
        statements.flatMap((statement) => ['-c', statement]),
      );
    const logIn = (user: string) => shell(`PGPASSWORD=secret psql -h db -U ${user} postgres -qAtc 'select 1'`);
    let saved: string;

    async function expectNarrowedAccess(): Promise<void> {
      expect(await sql('show work_mem', 'show max_connections', 'select note from notes')).toBe('17MB\n33\nkept');
      expect(await logIn('app')).toBe('1');
      await expect(logIn('postgres')).rejects.toThrow('no pg_hba.conf entry');
    }

    test('keeps ALTER SYSTEM, pg_hba.conf and the files that it names', async () => {
      await importOfficialPostgres(socket(), 15);
      await deploy('tuned', db);
      await sql(
        "create role app login password 'secret'; create table notes as select 'kept' note",
        "alter system set work_mem = '17MB'",
        'alter system set max_connections = 33',
        // Version 16 has removed this setting.
        'alter system set vacuum_defer_cleanup_age = 5',
      );
      await shell(`cd $PGDATA; echo app > users; head -c 2000000 /dev/urandom > large
        printf '%s\\n' 'local all all trust' 'host all @users all scram-sha-256' > pg_hba.conf`);
      saved = await dump('tuned');
      await ruche(`volume restore tuned_db --snapshot ${saved} --yes`);
      await expectNarrowedAccess();
      expect(await sql('show vacuum_defer_cleanup_age')).toBe('5');
    });

    test('gives a clone those settings', async () => {
      const query = ['show work_mem; select note from notes'];
      expect(await ruche(`exec --snapshot ${saved} -n tuned_db psql -U postgres -qAtc`, query)).toBe('17MB\nkept');
    });

    test('starts a later version without the setting that it does not know', async () => {
      await importOfficialPostgres(socket(), 18);
      await deploy(
        'tuned',
        { ...db, image: 'postgres:18', volumes: ['second:/var/lib/postgresql'] },
        '--allow-empty-volumes',
      );
      await ruche(`volume restore tuned_db --snapshot ${saved} --volume tuned_second --yes --accept-data-loss`);
      await expectNarrowedAccess();
      expect(await shell('grep vacuum_defer $PGDATA/postgresql.auto.conf')).toMatch(/^# rejected by this version: /);
    });

    test('works with plain psql', async () => {
      const file = join(directory, 'dump.sql');
      await ruche(`volume restore tuned_db --snapshot ${saved} --output ${file}`);
      const text = await readFile(file, 'utf8');
      expect(text.length).toBeLessThan(100_000);
      await sql('drop table notes');
      await rucheWithInput(text, 'exec tuned_db psql -U postgres -q template1');
      expect(await sql('select note from notes')).toBe('kept');
    });

    test('loads an earlier dump, which has no settings', async () => {
      await docker('service update tuned_db --label-add', [
        'ruche.backup.command=pg_dumpall -U postgres -c --if-exists',
      ]);
      const plain = await dump('tuned');
      await docker('service update tuned_db --label-rm ruche.backup.command');
      await ruche(`volume restore tuned_db --snapshot ${plain} --yes`);
      expect(await sql('show work_mem', 'select note from notes')).toBe('4MB\nkept');
    });

    afterAll(() => docker('service rm tuned_db'));
  });

  const mysqlWith = (client: string) => ({
    volume: 'data:/var/lib/mysql',
    variables: (password: string, database: string) => ({ MYSQL_ROOT_PASSWORD: password, MYSQL_DATABASE: database }),
    initScript: (password: string) => `create user app identified by '${password}'; grant all on shop.* to app;`,
    extra: "create user reader identified by 'reads'; grant select on shop.* to reader",
    admin: 'root',
    client: (user: string) => `MYSQL_PWD=$0 ${client} ${user === 'root' ? '' : '-h db'} -u${user} -N shop -e "$1"`,
  });

  describe.each([
    {
      stack: 'postgres',
      image: 'postgres:15',
      importImage: (path: string) => importOfficialPostgres(path, 15),
      volume: 'data:/var/lib/postgresql/data',
      variables: (password: string, database: string) => ({
        POSTGRES_PASSWORD: password,
        POSTGRES_DB: database,
        POSTGRES_INITDB_ARGS: '--auth=scram-sha-256',
      }),
      initScript: (password: string) => `create role app login superuser password '${password}';`,
      extra: "create role reader login password 'reads'; grant select on notes to reader",
      admin: 'postgres',
      client: (user: string) => `PGPASSWORD=$0 psql -h db -U ${user} shop -qAtc "$1"`,
    },
    { stack: 'mariadb', image: 'mariadb:10', importImage: importOfficialMariadb, ...mysqlWith('mariadb') },
    { stack: 'mysql', image: 'mysql:9', importImage: importOfficialMysql, ...mysqlWith('mysql') },
  ])('of $image in another stack', ({ stack, image, ...server }) => {
    const sql = (target: string, user: string, password: string, statement = 'select note from notes') =>
      ruche(`exec -n ${target}_db sh -c`, [server.client(user), password, statement]);
    let saved: string;

    async function deployWith(target: string, password: string, database = 'shop', ...flags: string[]) {
      await writeFile(join(directory, 'init.sql'), server.initScript(`app-${password}`));
      const volumes = [server.volume, './init.sql:/docker-entrypoint-initdb.d/init.sql:ro'];
      await deploy(target, { image, environment: server.variables(password, database), volumes }, ...flags);
    }

    async function expectOwnPasswords(target: string, password: string): Promise<void> {
      expect(await sql(target, server.admin, password)).toBe('copied');
      expect(await sql(target, 'app', `app-${password}`)).toBe('copied');
      expect(await sql(target, 'reader', 'reads')).toBe('copied');
      await expect(sql(target, server.admin, 'live')).rejects.toThrow(/authentication failed|Access denied/);
      await expect(sql(target, 'app', 'app-live')).rejects.toThrow(/authentication failed|Access denied/);
    }

    test('keeps the passwords that the variables and the init scripts of that stack define', async () => {
      await server.importImage(socket());
      await deployWith(stack, 'live');
      const statements = `create table notes (note text); insert into notes values ('copied'); ${server.extra}`;
      await sql(stack, server.admin, 'live', statements);
      saved = await dump(stack);
      await deployWith(`${stack}-staging`, 'staged');
      await ruche(`volume restore ${stack}_db --snapshot ${saved} --to-stack ${stack}-staging --yes`);
      await expectOwnPasswords(`${stack}-staging`, 'staged');
    });

    const mariadbOnly = appliesIf(stack === 'mariadb', 'runs only with MariaDB');

    test('is chosen instead of the files, which are refused', mariadbOnly, async () => {
      const restore = (id = '') =>
        ruche(`volume restore ${stack}_db --snapshot ${id} --to-stack ${stack}-staging --yes`);
      const files = (await snapshots(`${stack}_db`)).findLast(({ Kind }) => Kind === 'files');
      await expect(restore(files?.ID)).rejects.toThrow(`ruche backup now ${stack}_db --dump`);
      await sql(`${stack}-staging`, server.admin, 'staged', 'delete from notes');
      await restore('latest');
      await expectOwnPasswords(`${stack}-staging`, 'staged');

      await ruche(`scale --yes ${stack}-staging_db=0`);
      await deployWith(`${stack}-staging`, 'live');
      await restore(files?.ID);
      expect(await sql(`${stack}-staging`, server.admin, 'live')).toBe('copied');
    });

    test('is needed if the first deployment has other passwords', mariadbOnly, async () => {
      const target = `${stack}-later`;
      const files = (await snapshots(`${stack}_db`)).findLast(({ Kind }) => Kind === 'files');
      await ruche(`volume restore ${stack}_db --snapshot ${files?.ID} --to-stack ${target} --yes`);
      await expect(deployWith(target, 'staged')).rejects.toThrow(`ruche volume rm ${target}_data`);
      await ruche(`volume rm ${target}_data --yes`);
      await deployWith(target, 'staged');
      await ruche(`volume restore ${stack}_db --snapshot ${saved} --to-stack ${target} --yes`);
      await expectOwnPasswords(target, 'staged');
      await ruche(`stack rm ${target} --yes`);
    });

    const exceptMysql = appliesIf(stack !== 'mysql', 'does not run with MySQL');

    test('fails if the database of that stack is missing from the dump', exceptMysql, async () => {
      await deployWith(`${stack}-staging`, stack === 'mariadb' ? 'live' : 'staged', 'other');
      const restoring = ruche(`volume restore ${stack}_db --snapshot ${saved} --to-stack ${stack}-staging --yes`);
      await expect(restoring).rejects.toThrow(/other, which this stack uses.*as they were before/s);
    });

    test('keeps the passwords of a preview', exceptMysql, async () => {
      // These files are newer than the dump.
      await ruche(`backup now ${stack}_db --files`);
      await ruche(`stack previews enable ${stack} --yes`);
      await deployWith(stack, 'previewed', 'shop', '--preview pr-1 --with-data');
      await expectOwnPasswords(`${stack}--preview-pr-1`, 'previewed');
    });

    afterAll(() => docker(`service rm ${stack}_db ${stack}-staging_db`));
  });
});
