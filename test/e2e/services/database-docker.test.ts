// A Docker Engine runs the stand-ins of an upgrade and of a dump. The tests build on each other.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { importOfficialPostgres } from '../../support/database-images.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';

describe('PostgreSQL on a Docker Engine', {
  ...requiresRestic,
  ...requiresDockerd,
  ...requiresPostgres,
  ...requiresMicromamba,
  timeout: 400_000,
}, () => {
  let swarm: LabSwarm;
  let directory: string;
  const { ruche } = commandsOn(() => swarm.socketOf('node1'));
  const sql = (statement: string) => ruche('exec -n shop_db psql -U postgres -qAtc', [statement]);
  const describeData = () => sql("select current_setting('server_version_num')::int / 10000, sum(n) from orders");

  async function deploy(major: 15 | 18, volume: string, ...flags: string[]): Promise<void> {
    const db = withShortMonitor({
      image: `postgres:${major}`,
      environment: { POSTGRES_PASSWORD_FILE: '/run/secrets/password' },
      secrets: ['password'],
      volumes: [`${volume}:/var/lib/postgresql${major < 18 ? '/data' : ''}`],
      deploy: { placement: { constraints: ['node.hostname == node2'] } },
    });
    const file = { services: { db }, volumes: { [volume]: {} }, secrets: { password: { file: './password' } } };
    await writeFile(join(directory, 'compose.yaml'), JSON.stringify(file));
    await ruche(`deploy --yes --pull never --name shop -f ${directory}/compose.yaml`, flags);
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-database-docker-'));
    await writeFile(join(directory, 'password'), 'password');
    swarm = await LabSwarm.up('dbdocker', { managers: 1, workers: 1, heartbeat: 'long' });
    await swarm.switchToDockerEngine('node2');
    for (const major of [15, 18] as const) await importOfficialPostgres(swarm.socketOf('node1'), major);
    await createFastRepository(join(directory, 'repository'), join(directory, 'password'));
    await ruche(`backup repository set ${directory}/repository --password-file ${directory}/password`);
  }, 600_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  test('is upgraded on a worker, which gets the new image from the manager', async () => {
    await deploy(15, 'data');
    await sql('create table orders as select generate_series(1, 1000) n');
    await deploy(18, 'data', '--upgrade-data', 'db');
    expect(await describeData()).toBe('18|500500');
  });

  test('moves to a new volume through a dump of the stopped service', async () => {
    await sql('insert into orders values (1)');
    await ruche('scale shop_db=0');
    await ruche('backup now shop_db --dump');
    await deploy(18, 'other', '--allow-empty-volumes');
    await ruche('volume restore shop_db --snapshot latest --volume shop_other --yes');
    expect(await describeData()).toBe('18|500501');
  });
});
