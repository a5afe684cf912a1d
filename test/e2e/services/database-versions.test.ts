// The data of one major version of PostgreSQL meets the image of another. The tests build on each other.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { waitFor } from '../../support/command.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { importOfficialPostgres } from '../../support/database-images.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const OLD = { image: 'postgres:15', mount: 'data:/var/lib/postgresql/data' };
const NEW = { image: 'postgres:18', mount: 'data:/var/lib/postgresql' };
const SEED = "create table if not exists notes (body text); insert into notes values ('seeded')";
/** Version 18 needs half a minute to load this table. */
const SLOW_TABLE = `create function is_slow() returns bool language sql as
  $$ select pg_sleep(case when version() like 'PostgreSQL 18%' then 30 else 0 end) is not null $$;
  create table slow (n int check (is_slow())); insert into slow values (1)`;
/** It responds with status 500 once the stack has the service `poison`. */
const WEB_SCRIPT = `mkdir -p /www/cgi-bin; cd /www
printf '%s\\n' '#!/bin/sh' 'nc -w 1 poison 80 -e true 2>/dev/null && echo "Status: 500 Broken"' 'echo' >cgi-bin/index.cgi
chmod +x cgi-bin/index.cgi; exec httpd -f`;
const server = (script: string) => ({ image: 'busybox', command: ['sh', '-c', script], stop_signal: 'SIGKILL' });

describe('the version of the data', {
  ...requiresBtrfs,
  ...requiresPostgres,
  ...requiresRestic,
  ...requiresMicromamba,
  timeout: 600_000,
}, () => {
  let swarm: LabSwarm;
  let directory: string;
  let oldSnapshot = '';
  let beforeUpgrade = '';
  const { ruche, tryRuche, runningTask, snapshots } = commandsOn(() => swarm.socketOf('node1'));
  const query = (statement: string) => ruche('exec -n shop_db psql -U postgres -qAtc', [statement]);
  const state = () =>
    query("select current_setting('server_version_num')::int / 10000, string_agg(body, ',') from notes");

  async function deploy(
    { image, mount }: typeof OLD,
    flags: string[] = [],
    { key = 'db', seed = SEED, retention = '24h', others = {} } = {},
  ) {
    const db = { image, environment: { POSTGRES_PASSWORD: 'admin' }, volumes: [mount] };
    const job = {
      image: 'postgres:15',
      command: ['psql', '-h', key, '-U', 'postgres', '-c', seed],
      environment: { PGPASSWORD: 'admin' },
      depends_on: [key],
      deploy: { mode: 'replicated-job', restart_policy: { condition: 'none' } },
    };
    const services = { [key]: withShortMonitor(db), seed: job, ...others };
    const file = { 'x-ruche': { snapshots: retention }, services, volumes: { data: {}, other: {} } };
    await writeFile(join(directory, 'compose.yaml'), JSON.stringify(file));
    return await ruche(`deploy --yes --pull never --name shop -f ${directory}/compose.yaml`, flags);
  }
  const upgrade = ['--upgrade-data', 'db'];

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-versions-'));
    swarm = await LabSwarm.up('pgversions', { managers: 1, workers: 0 });
    for (const version of [15, 18] as const) await importOfficialPostgres(swarm.socketOf('node1'), version);
    await writeFile(join(directory, 'password'), 'the password');
    await createFastRepository(join(directory, 'repository'), join(directory, 'password'));
    await ruche(`backup repository set ${directory}/repository --password-file ${directory}/password`);
    await deploy(OLD, [], { retention: 'off' });
    await deploy(OLD);
  }, 600_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  test('is compared with a renamed service, a moved mount and another volume', async () => {
    await expect(deploy(NEW, [], { key: 'pg' })).rejects.toThrow('cannot open the data of PostgreSQL 15');
    await expect(deploy(NEW, ['--upgrade-data', 'pg'], { key: 'pg' })).rejects.toThrow('needs the old version running');
    await expect(deploy({ ...OLD, mount: NEW.mount })).rejects.toThrow('mount that at /var/lib/postgresql/data');
    const other = { ...NEW, mount: 'other:/var/lib/postgresql' };
    await expect(deploy(other)).rejects.toThrow('--allow-empty-volumes');
    await expect(deploy(other, [...upgrade, '--allow-empty-volumes'])).rejects.toThrow(
      'mount volume shop_data at /var/lib/postgresql instead',
    );
    expect(await state()).toBe('15|seeded');
  });

  test('cannot be opened for a time before the first snapshot, or in the future', async () => {
    await ruche('volume snapshot create shop_db');
    await expect(ruche('exec -n --at 30m shop_db true')).rejects.toThrow(/no snapshot.*the oldest is from/);
    await expect(ruche('exec -n --at 2999-01-01 shop_db true')).rejects.toThrow('is in the future');
  });

  test('stays after a canceled upgrade, and the command returns once the old server accepts connections', async () => {
    await query(SLOW_TABLE);
    const snapshot = (await ruche('volume snapshot ls shop_db')).match(/^s[0-9a-f]{7}/gm)?.at(-1);
    await deploy(NEW, [...upgrade, '--detach']);
    const isCopying = async () => (await ruche('volume history --json')).includes('"upgrading"');
    await waitFor('the data is being copied', isCopying, OPERATION_TIMEOUT_MS);
    for (const command of ['scale --yes shop_db=0', `volume restore --yes --snapshot ${snapshot}`])
      await expect(ruche(command)).rejects.toThrow(/upgrade.*wait for .*ruche stack cancel shop/s);
    await ruche('stack cancel shop');
    expect(await state()).toBe('15|seeded');
    await query('drop table slow');
  });

  test('changes in an upgrade, which undoes no job', async () => {
    await ruche('backup now shop_db --dump');
    await ruche('volume snapshot create shop_db');
    oldSnapshot = (await ruche('volume snapshot ls shop_db')).match(/^s[0-9a-f]{7}/gm)?.at(-1) ?? '';
    beforeUpgrade = new Date().toISOString();
    await deploy(NEW, upgrade);
    expect(await state()).toBe('18|seeded');
    expect(await ruche('status')).toContain('Cluster: healthy');
  });

  test('is read from a snapshot or an archive before anything stops for it', async () => {
    const task = await runningTask('shop_db');
    const earlier = /cannot open these files from before its upgrade.*ruche scale shop_db=0/s;
    for (const flag of ['--dry-run', '--yes']) {
      await expect(ruche(`restore shop ${flag} --at ${beforeUpgrade}`)).rejects.toThrow(earlier);
      await expect(ruche(`volume restore ${flag} --snapshot ${oldSnapshot}`)).rejects.toThrow(earlier);
    }
    const reason = /cannot open these files of PostgreSQL 15.*ruche scale shop_db=0/s;
    await ruche(`volume export shop_data ${directory}/old.tar --snapshot ${oldSnapshot}`);
    await expect(ruche(`volume import --yes shop_data ${directory}/old.tar`)).rejects.toThrow(reason);
    expect([await runningTask('shop_db'), await state()]).toEqual([task, '18|seeded']);
  });

  test('does not matter to a drill of a dump from before the upgrade', async () => {
    expect(await ruche('backup drill shop')).toMatch(/dump.*passed/s);
    expect(await ruche('status')).toContain('Cluster: healthy');
  });

  test('lets a stopped service get the earlier data, and then the earlier image', async () => {
    await query("insert into notes values ('later')");
    await ruche('backup now shop_db --dump');
    await ruche('scale --yes shop_db=0');
    await ruche(`volume restore --yes --snapshot ${oldSnapshot}`);
    await deploy(OLD);
    expect(await state()).toBe('15|seeded');
  });

  test('is read from a dump before anything stops for it', async () => {
    const task = await runningTask('shop_db');
    const dump = (await snapshots('shop_db')).findLast(({ Kind }) => Kind === 'dump');
    await expect(ruche(`volume restore --yes shop_db --snapshot ${dump?.ID}`)).rejects.toThrow(
      'runs PostgreSQL 15, which cannot load this dump of PostgreSQL 18',
    );
    expect(await runningTask('shop_db')).toEqual(task);
  });

  test('returns after a rollback with the commands that it prints', async () => {
    await deploy(NEW, upgrade);
    await query("insert into notes values ('upgraded')");
    const [advice = ''] = /To restore it.*/.exec(await ruche('rollback shop --data --yes')) ?? [];
    for (const [, command] of advice.matchAll(/"ruche ([^"]+)"/g)) await ruche(`${command} --yes`);
    await deploy(NEW);
    expect(await state()).toBe('18|seeded,upgraded');

    await ruche('scale --yes shop_db=0');
    await ruche(`volume restore --yes --snapshot ${oldSnapshot}`);
    await deploy(OLD);
  });

  test('rules out a plain rollback after the switch, so a failed job does not advise one', async () => {
    const failure = await deploy(NEW, upgrade, { seed: 'select missing' }).catch((error: Error) => error.message);
    expect(failure).toContain('the older image of shop_db cannot open the upgraded data');
    expect(failure.match(/ruche rollback [^"]*/g)).toEqual([expect.stringContaining('--data')]);
    await ruche('rollback shop --data --yes');
    expect(await state()).toBe('15|seeded');
  });

  test('rules it out after a failed release check too, also in the status', async () => {
    const web = withShortMonitor({ ...server(WEB_SCRIPT), ports: ['8080:80'] });
    await deploy(OLD, [], { others: { web } });
    const others = { web, poison: withShortMonitor(server('exec httpd -f')) };
    const failure = await deploy(NEW, upgrade, { others }).catch((error: Error) => error.message);
    expect(failure).toMatch(/shop_web.*500.*the older image of shop_db cannot open the upgraded data/s);
    expect(failure.match(/ruche rollback [^"\n]*/g)?.filter((command) => !command.includes('--data'))).toEqual([]);
    const { stdout } = await tryRuche('status');
    expect(stdout).toContain('was not rolled back');
    expect(stdout).not.toContain('ruche rollback');
    await ruche('rollback shop --data --yes');
    expect(await state()).toBe('15|seeded');
  });

  test('is read from the volumes that a removed stack has left', async () => {
    await ruche('stack rm --yes shop');
    await expect(deploy(NEW)).rejects.toThrow('cannot open the data of PostgreSQL 15');
    await expect(deploy({ ...OLD, mount: NEW.mount })).rejects.toThrow('mount that at /var/lib/postgresql/data');
  });
});
