// Real servers get data from before a change of their password.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { importOfficialMariadb, importOfficialMysql, importOfficialPostgres } from '../../support/database-images.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresMariadb } from '../../support/mariadb.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';

const HOSTILE = `it's "a" \\ $(pass) :word;`;

const labels = { 'ruche.volume.snapshots': '1h' };

const postgres = {
  stack: 'postgres',
  image: 'postgres:15',
  importImage: (path: string) => importOfficialPostgres(path, 15),
  volume: 'data:/var/lib/postgresql/data',
  variable: 'POSTGRES_PASSWORD',
  // Not even the socket is trusted.
  environment: { POSTGRES_INITDB_ARGS: '--auth=scram-sha-256' },
  client: 'PGPASSWORD=$0 psql -h localhost -U postgres -w -c "$1"',
  alter: (password: string) => `alter user postgres password '${password.replaceAll("'", "''")}'`,
};
const mariadb = {
  stack: 'mariadb',
  image: 'mariadb:10',
  importImage: importOfficialMariadb,
  volume: 'data:/var/lib/mysql',
  variable: 'MYSQL_ROOT_PASSWORD',
  environment: { MYSQL_DATABASE: 'shop' },
  client: 'MYSQL_PWD=$0 $(command -v mariadb || command -v mysql) -uroot -e "$1"',
  alter: (password: string) => `alter user root@localhost identified by '${password.replaceAll(/['\\]/g, '\\$&')}'`,
};
const mysql = { ...mariadb, stack: 'mysql', image: 'mysql:9', importImage: importOfficialMysql };

const requirements = {
  ...requiresBtrfs,
  ...requiresRestic,
  ...requiresPostgres,
  ...requiresMariadb,
  ...requiresMicromamba,
};

describe('restored data', { ...requirements, timeout: 400_000 }, () => {
  let swarm: LabSwarm;
  let root: string;
  const socket = () => swarm.socketOf('node1');
  const { ruche } = commandsOn(socket);

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-passwords-'));
    await writeFile(join(root, 'key'), 'of the repository');
    swarm = await LabSwarm.up('dbpass', { managers: 1, workers: 0, heartbeat: 'long' });
    await createFastRepository(join(root, 'repository'), join(root, 'key'));
    await ruche(`backup repository set ${root}/repository --password-file ${root}/key`);
  }, 300_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
  });

  test.concurrent.each([postgres, mariadb, mysql])('gets the password of the variables in $image', async (server) => {
    const { stack, image, volume, variable, client, alter } = server;
    const service = `${stack}_db`;
    const directory = await mkdtemp(join(root, stack));
    async function deploy(password: string, name = stack): Promise<void> {
      const environment = { ...server.environment, [`${variable}_FILE`]: '/run/secrets/pw' };
      const db = withShortMonitor({ image, environment, volumes: [volume], secrets: ['pw'], deploy: { labels } });
      const file = { services: { db }, volumes: { data: {} }, secrets: { pw: { file: './pw' } } };
      await writeFile(join(directory, 'pw'), password);
      await writeFile(join(directory, 'compose.yaml'), JSON.stringify(file));
      await ruche(`deploy --yes --pull never --name ${name} -f ${directory}/compose.yaml`);
    }
    const query = (password: string, statement = 'select 1', options = '') =>
      ruche(`exec -n ${options}${service} sh -c`, [client, password, statement]);
    async function expectOnly(password: string, retired: string): Promise<void> {
      await query(password);
      await expect(query(retired)).rejects.toThrow(/password authentication failed|Access denied/);
    }
    const restore = () => ruche(`volume restore --yes --snapshot latest ${service}`);

    await server.importImage(socket());
    await deploy('first');

    // The variable has never changed, so the data keeps a password that differs from it.
    await query('first', alter('own'));
    await ruche(`backup now ${service}`);
    await restore();
    await expectOnly('own', 'first');

    // The snapshot before this release already has the new password, and its rollback keeps that.
    await query('own', alter('second'));
    await deploy('second');
    expect(await ruche(`rollback --data --yes ${stack}`)).not.toContain('only when it creates the data');
    await expectOnly('second', 'first');

    await query('second', alter(HOSTILE));
    await writeFile(join(directory, 'pw'), HOSTILE);
    await ruche(`secret rotate ${stack}_pw ${directory}/pw`);
    await query(HOSTILE, 'select 1', '--snapshot latest ');
    await restore();
    await expectOnly(HOSTILE, 'own');
    if (server !== postgres) return;

    const rules = 'cat $PGDATA/pg_hba.conf*';
    expect(await ruche(`exec -n ${service} sh -c`, [rules])).not.toMatch(/^local.*trust/m);
    await ruche(`backup now ${service} --dump`);
    await ruche(`volume export --yes ${stack}_data ${directory}/data.tar`);
    await query(HOSTILE, alter('third'));
    await deploy('third');
    await ruche(`volume restore --yes --snapshot latest ${service}`);
    await expectOnly('third', HOSTILE);
    await ruche(`volume import --yes ${stack}_data ${directory}/data.tar`);
    await expectOnly('third', HOSTILE);

    // The documented rename keeps a rotated secret, although the project's file has its earlier content.
    await query('third', alter('fourth'));
    await writeFile(join(directory, 'pw'), 'fourth');
    await ruche(`secret rotate ${stack}_pw ${directory}/pw`);
    await ruche(`env copy ${stack} --stack renamed --rotated-secrets`);
    await ruche(`stack rm ${stack}`);
    await ruche(`volume export ${stack}_data ${directory}/renamed.tar`);
    await ruche(`volume import renamed_data ${directory}/renamed.tar --stack renamed --node node1`);
    await deploy('third', 'renamed');
    await ruche('exec -n renamed_db sh -c', ['PGPASSWORD=$(cat /run/secrets/pw) psql -U postgres -w -c "select 1"']);
  });
});
