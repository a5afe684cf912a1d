import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { lab, labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { buildPreviousRelease, nodeOf, withRelease } from '../../support/previous-release.ts';

const LAB = 'postgres-lifecycle';
const WAIT_MS = 240_000;
const WORKERS = ['node2', 'node3'];
/** One database has a named volume. The other has only the `VOLUME` of its image. */
const DATABASES = { named: ['data:/data'], implicit: [] };

function composeFile(suffix: string): string {
  const services = Object.entries(DATABASES).map(([name, volumes]) => [
    name + suffix,
    {
      image: `${name}:15`,
      volumes,
      stop_signal: 'SIGINT',
      healthcheck: { test: 'pg_isready', interval: '10s', start_interval: '1s', timeout: '1m', start_period: '3m' },
      deploy: { placement: { constraints: ['node.role==worker'] } },
    },
  ]);
  return JSON.stringify({ services: Object.fromEntries(services), volumes: { data: {} } });
}

/** Inserts rows into a database, wherever it runs and whatever its service is called, until the test ends. */
function startWriter(swarm: LabSwarm, database: string) {
  const sql = async (statement: string) => {
    for (const node of WORKERS) {
      const { docker } = commandsOn(() => swarm.socketOf(node));
      const container = await docker(`ps -q --filter name=shop_${database}`);
      if (container !== '') return await docker(`exec ${container} psql -Atc`, [statement]);
    }
    throw new Error(`${database} does not run`);
  };
  const committed: number[] = [];
  const stopping = new AbortController();
  const writing = (async () => {
    for (let row = 1; !stopping.signal.aborted; row++) {
      const [outcome] = await Promise.allSettled([
        sql(`create table if not exists journal (id int); insert into journal values (${row})`),
      ]);
      if (outcome.status === 'fulfilled' && outcome.value.endsWith('INSERT 0 1')) committed.push(row);
      await sleep(500);
    }
  })();
  onTestFinished(() => {
    stopping.abort();
    return writing;
  }, WAIT_MS);
  return async function expectAllRows(step: string) {
    const before = committed.length;
    await waitFor(`${database} commits a row after ${step}`, async () => committed.length > before, WAIT_MS);
    const expected = [...committed];
    const rows = new Set((await sql('select id from journal')).split('\n').map(Number));
    expect(
      expected.filter((row) => !rows.has(row)),
      `${database} after ${step}`,
    ).toEqual([]);
  };
}

describe('PostgreSQL under writes', withRelease('0.7.0'), () => {
  test('keeps every committed row through an upgrade, a rename, a removal, a drain and a move', {
    ...requiresPostgres,
    timeout: 1_200_000,
  }, async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-postgres-'));
    onTestFinished(async () => {
      await lab(['down', '--lab', LAB]);
      await rm(directory, { recursive: true });
    }, WAIT_MS);
    const up = ['lab', 'up', '--lab', LAB, '--managers', '1', '--workers', '2'];
    const oldRelease = await buildPreviousRelease('0.7.0');
    await succeed(nodeOf(oldRelease), [oldRelease, ...up], { timeoutMs: WAIT_MS });
    const swarm = await LabSwarm.attach(LAB);
    const { ruche, docker, runningTask } = commandsOn(() => swarm.socketOf('node1'));
    const deploy = async (suffix: string) => {
      await writeFile(join(directory, 'compose.json'), composeFile(suffix));
      return await ruche(`deploy --name shop -f ${directory}/compose.json --pull never --yes`);
    };
    await setHeartbeat(swarm.socketOf('node1'), 'long');
    await importPostgres(swarm.socketOf('node1'), 'named:15', 'VOLUME /data');
    await docker('tag named:15 implicit:15');
    await deploy('');
    const writers = Object.keys(DATABASES).map((database) => startWriter(swarm, database));
    const expectAllRows = (step: string) => Promise.all(writers.map((check) => check(step)));
    await expectAllRows('the first deployment');

    const first = await runningTask('shop_named');
    await labOk(['restart', '--lab', LAB], { timeoutMs: WAIT_MS });
    await deploy('');
    expect(await runningTask('shop_named')).toEqual(first);
    await expectAllRows('the upgrade');
    expect(await deploy('')).toContain('is unchanged');

    await deploy('2');
    await expectAllRows('a rename');

    await ruche('stack rm shop');
    await deploy('2');
    await expectAllRows('a removal');

    for (const availability of ['drain', 'active'])
      for (const node of WORKERS) await docker(`node update --availability ${availability} ${node}`);
    for (const database of Object.keys(DATABASES)) await runningTask(`shop_${database}2`);
    await expectAllRows('a drain');

    for (const database of Object.keys(DATABASES)) {
      const { node } = await runningTask(`shop_${database}2`);
      await ruche(`volume move shop_${database}2 ${WORKERS.find((other) => other !== node)} --yes`);
    }
    await expectAllRows('a move');
  });
});
