// A real server gets data that was restored while it did not run on that volume.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { importOfficialPostgres } from '../../support/database-images.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { withShortMonitor } from '../../support/short-waits.ts';

describe('a database that does not run', { ...requiresBtrfs, ...requiresPostgres, timeout: 400_000 }, () => {
  let swarm: LabSwarm;
  let root: string;
  const socket = () => swarm.socketOf('node1');
  const { ruche } = commandsOn(socket);

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-copied-'));
    swarm = await LabSwarm.up('dbcopy', { managers: 1, workers: 0, heartbeat: 'long' });
    await importOfficialPostgres(socket(), 15);
  }, 300_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
  });

  async function deploy(POSTGRES_PASSWORD: string, volume = 'data', key = 'db'): Promise<void> {
    const db = withShortMonitor({
      image: 'postgres:15',
      environment: { POSTGRES_PASSWORD, POSTGRES_INITDB_ARGS: '--auth=scram-sha-256' },
      volumes: [`${volume}:/var/lib/postgresql/data`],
      deploy: { labels: { 'ruche.volume.snapshots': '1h' } },
    });
    await writeFile(join(root, 'compose.yaml'), JSON.stringify({ services: { [key]: db }, volumes: { [volume]: {} } }));
    await ruche(`deploy --yes --pull never --name shop -f ${root}/compose.yaml`);
  }
  const query = (password: string, statement = 'select 1') =>
    ruche('exec -n shop_db sh -c', ['PGPASSWORD=$0 psql -h localhost -U postgres -w -c "$1"', password, statement]);

  test('gets the present password in restored data, and no password that its data lacks', async () => {
    await deploy('first');
    const [, snapshot] = /snapshot (\w+)/.exec(await ruche('volume snapshot create shop_db')) ?? [];
    await query('first', "alter user postgres password 'second'");
    await deploy('second');

    await ruche('scale shop_db=0');
    await ruche(`volume restore --yes --snapshot ${snapshot} shop_data`);
    await ruche('scale shop_db=1');
    await query('second');

    await ruche(`volume restore --yes --snapshot ${snapshot} shop_data --as shop_copy`);
    await deploy('second', 'copy');
    await query('second');
    await expect(query('first')).rejects.toThrow('password authentication failed');

    await expect(deploy('third', 'copy', 'renamed')).rejects.toThrow('rejects a login with the new POSTGRES_PASSWORD');
    await ruche('stack rm shop');
    await expect(deploy('third', 'copy')).rejects.toThrow('the new POSTGRES_PASSWORD would have no effect');
    await ruche('stack rm shop --volumes --yes');
    await deploy('third', 'copy');
    await query('third');
  });
});
