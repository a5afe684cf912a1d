// The password of a real server changes in its variables, although the server already has data.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { importOfficialMariadb, importOfficialPostgres } from '../../support/database-images.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresMariadb } from '../../support/mariadb.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';

describe('a changed password', { ...requiresRestic, ...requiresPostgres, ...requiresMariadb, timeout: 300_000 }, () => {
  let swarm: LabSwarm;
  let directory: string;
  const socket = () => swarm.socketOf('node1');
  const { docker, ruche, runningTask, tryRuche } = commandsOn(socket);

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-logins-'));
    await writeFile(join(directory, 'key'), 'of the repository');
    swarm = await LabSwarm.up('dblogins', { managers: 1, workers: 0, heartbeat: 'long' });
    await createFastRepository(join(directory, 'repository'), join(directory, 'key'));
    await ruche(`backup repository set ${directory}/repository --password-file ${directory}/key`);
  }, 300_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  const servers = [
    {
      stack: 'postgres',
      image: 'postgres:15',
      importImage: (path: string) => importOfficialPostgres(path, 15),
      volume: 'data:/var/lib/postgresql/data',
      variable: 'POSTGRES_PASSWORD',
      alter: `psql -U postgres -c "alter user postgres password '$1'"`,
      login: 'PGPASSWORD=$0 psql -h $(hostname -i | cut -d" " -f1) -U postgres -w -c "select 1"',
    },
    {
      stack: 'mariadb',
      image: 'mariadb:10',
      importImage: importOfficialMariadb,
      volume: 'data:/var/lib/mysql',
      variable: 'MYSQL_ROOT_PASSWORD',
      alter: `MYSQL_PWD=$0 mariadb -uroot -e "alter user root@localhost identified by '$1'"`,
      login: 'MYSQL_PWD=$0 mariadb -uroot -e "select 1"',
    },
  ];

  test.each(servers)(
    'is refused until $image has it',
    async ({ stack, image, importImage, volume, variable, alter }) => {
      const service = `${stack}_db`;
      async function deploy(environment: object): Promise<string> {
        const db = {
          image,
          environment: { MYSQL_DATABASE: 'shop', ...environment },
          volumes: [volume],
          secrets: ['pw'],
        };
        const file = {
          services: { db: withShortMonitor(db) },
          volumes: { data: {} },
          secrets: { pw: { file: './pw' } },
        };
        await writeFile(join(directory, 'compose.yaml'), JSON.stringify(file));
        return await ruche(`deploy --yes --pull never --name ${stack} -f ${directory}/compose.yaml`);
      }
      const fromFile = { [`${variable}_FILE`]: '/run/secrets/pw' };
      const rotate = () => ruche(`secret rotate ${stack}_pw ${directory}/pw`);
      const refusal = `rejects a login with the new ${variable}`;

      await importImage(socket());
      await writeFile(join(directory, 'pw'), 'second $one\n');
      await deploy({ [variable]: 'first' });
      const task = await runningTask(service);
      await expect(deploy({ [variable]: 'other' })).rejects.toThrow(refusal);
      await expect(deploy(fromFile)).rejects.toThrow(refusal);
      if (stack === 'postgres')
        await expect(deploy({ [variable]: 'first', POSTGRES_USER: 'app' })).rejects.toThrow('new POSTGRES_USER');
      expect(await runningTask(service)).toEqual(task);

      await ruche(`exec -n ${service} sh -c`, [alter, 'first', 'second $one']);
      expect(await deploy(fromFile)).not.toContain('only when it creates the data');

      await writeFile(join(directory, 'pw'), 'third\n');
      await expect(rotate()).rejects.toThrow(refusal);
      await ruche(`exec -n ${service} sh -c`, [alter, 'second $one', 'third']);
      if (stack === 'mariadb') {
        const remote = `MYSQL_PWD=third mariadb -uroot -e "create or replace user root@'%' identified by '$0'"`;
        await ruche(`exec -n ${service} sh -c`, [remote, 'second $one']);
        await expect(rotate()).rejects.toThrow(refusal);
        await ruche(`exec -n ${service} sh -c`, [remote, 'third']);
      }
      await rotate();
      await ruche(`backup now ${service} --dump`);

      await ruche(`scale --yes ${service}=0`);
      await expect(deploy({ [variable]: 'unchecked' })).resolves.toContain('only when it creates the data');
    },
  );

  test.each(servers)('of $image survives rollbacks and "docker stack rm"', async (server) => {
    const { image, volume, variable, alter, login } = server;
    const stack = `kept${server.stack}`;
    const project = await mkdtemp(join(directory, stack));
    /** The client exits if its release is `broken`, or its secret is. */
    async function deploy(password: string, release: string) {
      const db = {
        image,
        environment: { MYSQL_DATABASE: 'shop', [`${variable}_FILE`]: '/run/secrets/pw' },
        volumes: [volume],
        secrets: ['pw'],
      };
      const script = 'echo $$RELEASE $$(cat /run/secrets/pw) | grep -q broken && exit 1; exec sleep 1000';
      const environment = { RELEASE: release, URL: `db://app:\${PASSWORD}@db` };
      const client = { image: 'busybox', init: true, command: ['sh', '-c', script], environment, secrets: ['pw'] };
      const services = { db: withShortMonitor(db), web: { ...client, restart: 'always' } };
      const file = { services, volumes: { data: {} }, secrets: { pw: { environment: 'PASSWORD' } } };
      await writeFile(join(project, 'compose.yaml'), JSON.stringify(file));
      await writeFile(join(project, '.env'), `PASSWORD=${password}\n`);
      return await tryRuche(`deploy --yes --pull never --name ${stack} -f ${project}/compose.yaml`);
    }
    const inDatabase = (...args: string[]) => ruche(`exec -n ${stack}_db sh -c`, args);
    const inClient = (script: string) => ruche(`exec -n ${stack}_web sh -c`, [script]);
    async function expectPassword(password: string): Promise<void> {
      expect(await inDatabase('cat /run/secrets/pw')).toBe(password);
      await inDatabase(login, password);
    }

    await server.importImage(socket());
    expect(await deploy('first', 'good')).toMatchObject({ status: 0 });
    await inDatabase(alter, 'first', 'second');
    const failed = await deploy('second', 'broken');
    expect(failed).toMatchObject({ status: 1, stdout: expect.stringContaining('a rollback of this release keeps it') });
    expect(failed.stdout + failed.stderr).not.toContain('--data');
    expect(await inClient('echo $RELEASE $URL $(cat /run/secrets/pw)')).toBe('good db://app:second@db second');
    await expectPassword('second');
    expect(await deploy('second', 'fixed')).toMatchObject({ status: 0 });

    await inDatabase(alter, 'second', 'broken');
    await writeFile(join(project, 'pw'), 'broken');
    await expect(ruche(`secret rotate ${stack}_pw ${project}/pw`)).rejects.toThrow('was not rolled back');
    await expectPassword('broken');
    await inDatabase(alter, 'broken', 'third');
    await writeFile(join(project, 'pw'), 'third');
    await ruche(`secret rotate ${stack}_pw ${project}/pw`);

    await docker(`stack rm ${stack}`);
    expect(await docker('secret ls')).not.toContain(stack);
    expect(await deploy('second', 'fixed')).toMatchObject({ status: 0 });
    await expectPassword('third');
  });
});
