// A release gives a working server a health check that can never pass.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { importOfficialMariadb } from '../../support/database-images.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresMariadb } from '../../support/mariadb.ts';
import { withShortMonitor } from '../../support/short-waits.ts';

describe('a wrong health check', { ...requiresMariadb, timeout: 200_000 }, () => {
  let swarm: LabSwarm;
  let directory: string;
  const { ruche } = commandsOn(() => swarm.socketOf('node1'));

  async function deploy(test?: string | string[]): Promise<string> {
    const db = {
      image: 'mariadb:10',
      environment: { MYSQL_ROOT_PASSWORD: 'secret' },
      volumes: ['data:/var/lib/mysql'],
      ...(test && { healthcheck: { test, interval: '2s', retries: 2 } }),
    };
    const file = { services: { db: withShortMonitor(db) }, volumes: { data: {} } };
    await writeFile(join(directory, 'compose.yaml'), JSON.stringify(file));
    return await ruche(`deploy --yes --pull never --name shop -f ${directory}/compose.yaml`);
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-overdue-'));
    swarm = await LabSwarm.up('overdue', { managers: 1, workers: 0, heartbeat: 'long' });
    await importOfficialMariadb(swarm.socketOf('node1'));
    await deploy();
  }, 300_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  test.each([
    [['CMD', 'missing-admin', 'ping'], 'because the container cannot run its command'],
    ['missing-admin ping || exit 1', 'because the container cannot run its command'],
    ['test -f /ready', 'although MariaDB is ready'],
  ])('%j is rolled back long before the timeout', async (check, cause) => {
    const output = await deploy(check).catch(String);
    expect(output).toContain(`the health check failed ${cause}`);
    expect(output).toContain('The stack is back at revision 1.');
  });
});
