// Snapshots of real databases under load. Each one is restored, and the database must recover from it.
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { IS_CONSISTENT, importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { skipUnless } from '../../support/skip.ts';

const SNAPSHOTS = 10;
const LONG = { timeout: 900_000 };
const requiresSqlite = skipUnless(existsSync('/usr/bin/sqlite3'), "requires Debian's sqlite3 package");

const SQLITE_SCHEMA = `pragma journal_mode = wal;
  create table accounts (id integer primary key, balance integer); create table history (delta integer);
  insert into accounts select value, 0 from generate_series(1, 20000);`;
/** Commits are not synced, and checkpoints are frequent, so only the pause keeps the two files consistent. */
const SQLITE_LOAD = `{ echo 'pragma synchronous = normal; pragma wal_autocheckpoint = 50;'; while :; do
  echo "begin; update accounts set balance = balance + 7 where id = $((RANDOM % 20000 + 1));
    insert into history values (7); commit;"; done; } | sqlite3 -cmd '.timeout 60000' /data/app.db`;

describe('snapshots of a busy database', requiresBtrfs, () => {
  let swarm: LabSwarm;
  let root: string;
  const { ruche, docker } = commandsOn(() => swarm.socketOf('node1'));

  /** Deploys a service, and returns a function that finds its container. */
  async function deploy(stack: string, service: object): Promise<() => Promise<string>> {
    const settings = { labels: { 'ruche.volume.snapshots': '1h' }, update_config: { monitor: SHORT_WAITS.monitor } };
    const services = { db: { stop_signal: 'SIGKILL', deploy: settings, ...service } };
    const file = join(root, `${stack}.yaml`);
    writeFileSync(file, JSON.stringify({ name: stack, services, volumes: { data: {}, wal: {} } }));
    await ruche(`deploy --yes --pull never -f ${file}`);
    return () => docker(`ps -q --filter name=${stack}_db`);
  }

  /** Takes the snapshots under load, and then restores each. It must have every transaction that was committed before it. */
  async function checkSnapshots(service: string, count: () => Promise<number>, verify: () => Promise<void>) {
    const taken: Array<{ time: string; committed: number }> = [];
    while (taken.length < SNAPSHOTS) {
      await expect.poll(count).toBeGreaterThan(await count());
      const committed = await count();
      const [snapshot]: BackupSnapshot[] = JSON.parse(await ruche(`volume snapshot create ${service} --json`));
      taken.push({ time: snapshot?.Time ?? '', committed });
    }
    let later = Number.POSITIVE_INFINITY;
    for (const { time, committed } of taken.toReversed()) {
      await ruche(`volume restore ${service} --at ${time} --yes`);
      await verify();
      const restored = await count();
      expect(restored).toBeGreaterThanOrEqual(committed);
      expect(restored).toBeLessThan(later);
      later = committed;
    }
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-databases-'));
    swarm = await LabSwarm.up('busy', { managers: 1, workers: 0, heartbeat: 'long' });
  });
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test('PostgreSQL with a volume for its WAL has consistent balances', { ...requiresPostgres, ...LONG }, async () => {
    await importPostgres(swarm.socketOf('node1'), 'postgres:15');
    const container = await deploy('postgres', {
      image: 'postgres:15',
      environment: { POSTGRES_INITDB_ARGS: '--waldir=/wal/pg' },
      volumes: ['data:/data', 'wal:/wal'],
      healthcheck: { test: ['CMD', 'pg_isready'], interval: '30s', start_interval: '500ms', start_period: '2m' },
    });
    const sql = async (statement: string) => await docker(`exec ${await container()} psql -Atc`, [statement]);
    await docker(`exec ${await container()} pgbench --initialize --quiet`);
    expect(await docker(`exec ${await container()} busybox readlink /data/pg/pg_wal`)).toBe('/wal/pg');
    // Frequent checkpoints move the start of the recovery, so the two volumes must match.
    await sql("alter system set max_wal_size = '32MB'");
    await sql('select pg_reload_conf()');
    await docker(`exec --detach ${await container()} pgbench --client 4 --rate 300 --time 900`);
    await checkSnapshots(
      'postgres_db',
      async () => Number(await sql('select count(*) from pgbench_history')),
      async () => expect(await sql(IS_CONSISTENT)).toBe('t'),
    );
  });

  test('SQLite in WAL mode has consistent balances', { ...requiresSqlite, ...LONG }, async () => {
    mkdirSync(join(root, 'empty'));
    await ruche(`image pack ${root}/empty --tag sqlite:3 --program busybox --program sqlite3`);
    const container = await deploy('sqlite', {
      image: 'sqlite:3',
      command: ['busybox', 'sleep', '9999'],
      volumes: ['data:/data'],
    });
    const sql = async (statement: string) =>
      await docker(`exec ${await container()} sqlite3 -cmd`, ['.timeout 60000', '/data/app.db', statement]);
    expect(await sql(SQLITE_SCHEMA)).toBe('wal');
    await docker(`exec --detach ${await container()} busybox sh -c`, [SQLITE_LOAD]);
    const isBalanced = 'select sum(balance) = (select sum(delta) from history) from accounts';
    await checkSnapshots(
      'sqlite_db',
      async () => Number(await sql('select count(*) from history')),
      async () => expect(await sql(`pragma integrity_check; ${isBalanced}`)).toBe('ok\n1'),
    );
  });
});
