import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run, succeed, waitFor } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { healthcheckInstruction } from '../../support/short-waits.ts';
import { soakOnly } from '../../support/skip.ts';

const ROWS_PER_BATCH = 1_000;
const PARTITION_MS = 20_000;
const START_TIMEOUT_MS = 120_000;

describe('PostgreSQL with a local volume', requiresPostgres, () => {
  let swarm: LabSwarm;
  /** The node that has the data. */
  let home: string;
  let rows = 0;
  const startedAt = String(Math.floor(Date.now() / 1000) - 1);

  const on = (host: string, ...args: string[]) => succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...args]);
  const docker = (...args: string[]) => on('node1', ...args);
  const words = (text: string) => text.split(' ');
  const tasks = (format: string) =>
    docker(...words('service ps db --no-trunc --filter desired-state=running --format'), format);
  const events = () =>
    docker('events', '--since', startedAt, '--until', String(Date.now() / 1000), '--filter', 'service=db');
  const explain = () =>
    succeed(process.execPath, ['dist/ruche.mjs', 'explain', 'db', '--socket', swarm.socketOf('node1')]);

  /** Waits until a task other than `previous` is running and healthy. */
  const runningTask = (previous?: string) =>
    waitFor(
      'the database is running',
      async () => {
        const [id = '', node = '', state] = words(await tasks('{{.ID}} {{.Node}} {{.CurrentState}}'));
        return state === 'Running' && id !== previous ? { id, node } : undefined;
      },
      START_TIMEOUT_MS,
    );

  async function exec(...command: string[]): Promise<string> {
    const { id, node } = await runningTask();
    return on(node, 'exec', `db.1.${id}`, ...command);
  }

  const sql = (statement: string) => exec('psql', '-Atc', statement);

  /** Commits more rows, runs a disruption that replaces the task, and checks that every committed row is still there. */
  async function expectRowsSurvive(disrupt: () => Promise<unknown>): Promise<void> {
    await sql(`insert into orders select generate_series(${rows + 1}, ${rows + ROWS_PER_BATCH})`);
    rows += ROWS_PER_BATCH;
    const before = await runningTask();
    await disrupt();
    expect((await runningTask(before.id)).node).toBe(home);
    expect(await sql('select count(*), sum(id) from orders')).toBe(`${rows}|${(rows * (rows + 1)) / 2}`);
  }

  const waitUntilWaiting = () =>
    waitFor('the replacement waits for the node', async () =>
      (await tasks('{{.Error}}')).includes(`waiting for ${home}`),
    );

  beforeAll(async () => {
    swarm = await LabSwarm.up('postgres', { managers: 1, workers: 2, heartbeat: 'short' });
    await importPostgres(swarm.socketOf('node1'), 'postgres:15', healthcheckInstruction('pg_isready'));
    await docker(
      ...words('service create --detach --no-resolve-image --name db --stop-signal INT --constraint node.role==worker'),
      ...words('--mount type=volume,source=pgdata,target=/data --label ruche.volume.affinity=prefer'),
      ...words('--restart-delay 1s postgres:15'),
    );
    home = (await runningTask()).node;
    await sql('create table orders (id integer primary key)');
    // The scheduler would otherwise prefer the idle worker for every replacement.
    await docker(
      ...words(`service create --detach --no-resolve-image --name load --constraint node.hostname==${home}`),
      ...words('--replicas 2 --stop-grace-period 0s busybox sleep 86400'),
    );
  });
  afterAll(() => swarm?.down());

  test('keeps all rows through an update', async () => {
    await expectRowsSurvive(() => docker(...words('service update --detach --env-add TZ=UTC0 db')));
    expect(await explain()).toContain('slot 1: last ran here with volume pgdata');
  });

  test('keeps all rows through a 20 s partition, and reports what it waits for', async () => {
    await expectRowsSurvive(async () => {
      await swarm.isolate(home);
      await Promise.all([sleep(PARTITION_MS), waitUntilWaiting()]);
      expect(await explain()).toContain(`is pending: waiting for ${home}, which has the data in volume pgdata`);
      await swarm.heal();
    });
    expect(await events()).toMatch(new RegExp(`volume.node=${home}, volume.state=waiting`));
  });

  test('keeps all rows through a reboot of its node', soakOnly, async () => {
    await expectRowsSurvive(async () => {
      await labOk(['kill', '--lab', swarm.lab.name, home]);
      await waitUntilWaiting();
      await swarm.start(home);
    });
  });

  test('warns about start-first updates', async () => {
    const update = words('service update --detach --update-order start-first db');
    const { stderr } = await run('docker', ['-H', `unix://${swarm.socketOf('node1')}`, ...update]);
    expect(stderr).toContain('the old and the new task write to volume pgdata at the same time');
    await docker(...words('service update --detach --update-order stop-first db'));
  });

  test('reports where the data is after a drain has moved the task', async () => {
    const before = await runningTask();
    await docker('node', 'update', '--availability', 'drain', home);
    expect((await runningTask(before.id)).node).not.toBe(home);
    const notice = `data left on ${home}: the task moved to another node without the data in volume pgdata`;
    expect(await tasks('{{.Error}}')).toContain(notice);
    expect(await events()).toContain(notice);
    expect(await explain()).toContain(notice);
    expect(await readFile(swarm.logOf('node1'), 'utf8')).toContain(notice);
  });
});
