// PostgreSQL goes from 15 to 18 on three managers, while this process writes to it. The tests build on each other.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { VolumeOperationInfo } from '../../../src/contract/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { importOfficialPostgres } from '../../support/database-images.ts';
import { injectors } from '../../support/game-day/faults.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const PORT = 15432;
const OLD = { image: 'postgres:15', path: '/var/lib/postgresql/data' };
const NEW = { image: 'postgres:18', path: '/var/lib/postgresql' };
const INIT = `set password_encryption = md5;
create role app login password 'secret';
create extension citext;
create table writes (n int primary key, note citext);
insert into writes values (0, 'from the init script');
grant all on writes to app;`;
/** Version 18 needs this long to load the table. */
const slowTable = (seconds: number) => `create function is_slow() returns bool language sql as
  $$ select pg_sleep(case when version() like 'PostgreSQL 18%' then ${seconds} else 0 end) is not null $$;
  create table slow (n int check (is_slow())); insert into slow values (1)`;

describe('the upgrade of PostgreSQL', {
  ...requiresBtrfs,
  ...requiresPostgres,
  ...requiresMicromamba,
  timeout: 600_000,
}, () => {
  let swarm: LabSwarm;
  let directory: string;
  /** The node through which the client and the commands go. It is never that of the database. */
  let gateway = 'node1';
  let primary = '';
  let acknowledged: number[] = [];
  let writing: Promise<void> | undefined;
  const finished = new AbortController();
  const { ruche, runningTask } = commandsOn(() => swarm.socketOf(gateway));
  const admin = (statement: string, stack = 'shop') =>
    ruche(`exec -n ${stack}_db psql -U postgres shop -qAtc`, [statement]);
  const major = (stack = 'shop') => admin("select current_setting('server_version_num')::int / 10000", stack);
  const operations = async (): Promise<VolumeOperationInfo[]> => JSON.parse(await ruche('volume history --json'));
  const eventually = (what: string, check: () => Promise<boolean>) => waitFor(what, check, OPERATION_TIMEOUT_MS);
  const awaitCopy = () =>
    eventually('the data is being copied', async () => (await operations()).some(({ Phase }) => Phase === 'upgrading'));

  async function deploy({ image, path }: typeof OLD, flags: string[] = [], stack = 'shop'): Promise<string> {
    const isShop = stack === 'shop';
    const db = {
      image,
      environment: { POSTGRES_DB: 'shop', POSTGRES_PASSWORD: 'admin', POSTGRES_HOST_AUTH_METHOD: 'md5' },
      volumes: [`data:${path}`, './init.sql:/docker-entrypoint-initdb.d/init.sql:ro'],
      ports: isShop ? [`0.0.0.0:${PORT}:5432`] : [],
      deploy: { labels: isShop ? { 'ruche.volume.standby': '5s' } : { 'ruche.volume.nodes': 'node1' } },
    };
    const web = { image: 'busybox', command: 'sleep 1d', stop_signal: 'SIGKILL', depends_on: ['db'] };
    const file = { services: { db: withShortMonitor(db), web: withShortMonitor(web) }, volumes: { data: {} } };
    await writeFile(join(directory, 'compose.yaml'), JSON.stringify(file));
    return await ruche(`deploy --yes --pull never --name ${stack} -f ${directory}/compose.yaml`, flags);
  }
  const upgrade = (stack = 'shop', ...flags: string[]) => deploy(NEW, ['--upgrade-data', 'db', ...flags], stack);

  async function keepWriting(): Promise<void> {
    const connection = `host=127.0.0.1 port=${PORT} dbname=shop user=app password=secret connect_timeout=2 tcp_user_timeout=2000`;
    for (let n = 1; !finished.signal.aborted; n++) {
      const [enter = '', ...prefix] = swarm.nsenterPrefix(gateway);
      const { status } = await run(enter, [
        ...prefix,
        'timeout',
        '20',
        'psql',
        connection,
        '-c',
        `insert into writes values (${n})`,
      ]);
      if (status === 0) acknowledged.push(n);
      await delay(300);
    }
  }

  async function awaitWrite(): Promise<void> {
    const count = acknowledged.length;
    await eventually('a write is acknowledged', async () => acknowledged.length > count + 1);
  }

  async function findLost(): Promise<number[]> {
    const expected = new Set(acknowledged);
    const rows = (await admin('select n from writes')).split('\n').map(Number);
    return [...expected.difference(new Set(rows))];
  }

  async function expectAllWritesIn(version: string): Promise<void> {
    await awaitWrite();
    await runningTask('shop_web');
    expect([await major(), await findLost()]).toEqual([version, []]);
  }

  /** Returns the node of the database, once its standby has everything that was written before this call. */
  async function awaitStandby(): Promise<string> {
    const since = Date.now() / 1_000 + 6;
    const { node } = await runningTask('shop_db');
    const others = swarm.hosts.filter((host) => host !== node);
    const files = others.map((name) => join(hostPaths(swarm.lab, { name }).state, 'standby.json'));
    await eventually(
      'the standby is current',
      async () => (await run('find', [...files, '-newermt', `@${since}`])).stdout !== '',
    );
    [gateway = ''] = others;
    return node;
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-upgrade-'));
    await writeFile(join(directory, 'init.sql'), INIT);
    swarm = await LabSwarm.up('pgupgrade', { managers: 3, workers: 0 });
    for (const version of [15, 18] as const) await importOfficialPostgres(swarm.socketOf(gateway), version);
  }, 600_000);
  afterAll(async () => {
    finished.abort();
    await writing;
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  test('fails for a full disk, both before it stops anything and in the middle', async () => {
    const volumes = join(hostPaths(swarm.lab, { name: 'node1' }).state, 'engine/volumes');
    await succeed('mount', ['-t', 'tmpfs', '-o', 'size=400m', 'tmpfs', volumes]);
    await using cleanup = new AsyncDisposableStack();
    cleanup.defer(async () => void (await run('umount', ['--lazy', volumes])));
    await deploy(OLD, [], 'small');
    const task = await runningTask('small_db');
    await succeed('fallocate', ['-l', '320m', join(volumes, 'filler')]);
    await expect(upgrade('small')).rejects.toThrow(/the upgrade to PostgreSQL 18 failed.*(space|free)/s);
    expect(await runningTask('small_db')).toEqual(task);

    await rm(join(volumes, 'filler'));
    const grows = "repeat('x', case when version() like 'PostgreSQL 18%' then 1000000 else 1 end)";
    await admin(
      `create function pad() returns text immutable language sql as $$ select ${grows} $$;
      create table wide (n int, padding text generated always as (public.pad()) stored);
      alter table wide alter padding set storage external; insert into wide select generate_series(1, 1000)`,
      'small',
    );
    await expect(upgrade('small')).rejects.toThrow(/the upgrade to PostgreSQL 18 failed.*space/s);
    await runningTask('small_db');
    expect([await major('small'), await admin('select count(*) from wide', 'small')]).toEqual(['15', '1000']);
    await ruche('stack rm --volumes --yes small');
  });

  test('is required for the new image, which the plan refuses before anything stops', async () => {
    await deploy(OLD);
    writing = keepWriting();
    primary = await awaitStandby();
    const task = await runningTask('shop_db');
    await expect(deploy({ ...NEW, path: OLD.path })).rejects.toThrow(
      'mount volume shop_data at /var/lib/postgresql instead',
    );
    await expect(deploy(NEW)).rejects.toThrow(/cannot open the data of PostgreSQL 15.*ruche deploy --upgrade-data db/s);
    expect(await runningTask('shop_db')).toEqual(task);
  });

  test('fails for a missing extension, while the old version keeps running', async () => {
    await admin('create extension adminpack');
    const task = await runningTask('shop_db');
    await expect(upgrade()).rejects.toThrow('adminpack');
    expect(await runningTask('shop_db')).toEqual(task);
    await admin('drop extension adminpack');
  });

  test('fails for a power failure in the middle, and the old version returns', async () => {
    await admin(slowTable(600));
    const synced = new Set(acknowledged);
    await awaitStandby();
    const upgrading = Promise.allSettled([upgrade()]);
    await awaitCopy();
    const powerOn = await injectors['power failure'](swarm, primary);
    expect(await upgrading).toMatchObject([
      { reason: { message: expect.stringContaining('the upgrade to PostgreSQL 18 failed') } },
    ]);
    await powerOn();
    await awaitWrite();
    // The standby may have taken over, without the writes since its last sync.
    const hasFailedOver = (await runningTask('shop_db')).node !== primary;
    const lost = await findLost();
    acknowledged = acknowledged.filter((n) => !hasFailedOver || synced.has(n) || !lost.includes(n));
    await expectAllWritesIn('15');
    await admin('drop table slow; drop function is_slow');
    primary = await awaitStandby();
  });

  test('keeps every write, also without its client and after the leader is killed', async () => {
    await admin(slowTable(5));
    await upgrade('shop', '--detach');
    await awaitCopy();
    const leader = await swarm.leader();
    await swarm.kill(leader);
    await swarm.start(leader);
    await swarm.waitUntilRejoined(leader);
    await eventually('the upgrade is complete', async () =>
      (await operations()).every(({ Phase }) => ['complete', 'failed'].includes(Phase)),
    );
    await expectAllWritesIn('18');
    expect(await admin("select note from writes where note = 'FROM THE INIT SCRIPT'")).toBe('from the init script');
    await expect(ruche('rollback shop --yes')).rejects.toThrow(/cannot open the data of PostgreSQL 18.*--data/s);
  });

  test('leaves a standby that can take over', async () => {
    const beforeFailure = [...acknowledged];
    primary = await awaitStandby();
    const powerOn = await injectors['power failure'](swarm, primary);
    await awaitWrite();
    expect(await major()).toBe('18');
    expect(new Set(await findLost()).intersection(new Set(beforeFailure))).toEqual(new Set());
    await powerOn();
    await swarm.waitUntilRejoined(primary);
    await awaitStandby();
  });

  test('is undone by a rollback with the data', async () => {
    await ruche('rollback shop --data --yes');
    const lost = new Set(await findLost());
    expect([await major(), lost.has(acknowledged[0] ?? 0), lost.size > 0]).toEqual(['15', false, true]);
    acknowledged = acknowledged.filter((n) => !lost.has(n));
    await awaitWrite();
  });
});
