import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { succeed } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { importPostgres } from '../../test/support/postgres.ts';
import { OPERATION_TIMEOUT_MS } from '../../test/support/timing.ts';
import type { Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const SAMPLES = 5;
const POLL_INTERVAL_MS = 500;
/** A table of 250 MB. Each is synced, because a new pool cannot grow as fast as the page cache takes data. */
const fillOf = (index: number) =>
  `create table t${index} as select repeat('x', 1000) from generate_series(1, 215000); checkpoint`;
/** PostgreSQL starts its WAL writer when it has recovered. */
const RECOVERY_MS = `select 1000 * extract(epoch from backend_start - pg_postmaster_start_time())
  from pg_stat_activity where backend_type = 'walwriter'`;

const PROJECT = {
  name: 'shop',
  'x-ruche': { snapshots: '24h' },
  services: {
    db: { image: 'postgres:15', volumes: ['data:/data'], healthcheck: { test: ['CMD', 'pg_isready'] } },
  },
  volumes: { data: {} },
};

export const bench: Bench = {
  name: 'clone',
  description:
    'time until a query responds in a clone of PostgreSQL, beside the recovery of the database in that clone',
  async *run({ quick, progress, signal }) {
    const swarm = await LabSwarm.up(`clone-${process.pid}`, { managers: 1, workers: 0, heartbeat: 'long' });
    const directory = await mkdtemp(join(tmpdir(), 'ruche-clone-'));
    const env = { DOCKER_HOST: `unix://${swarm.socketOf('node1')}` };
    const argsOf = (words: string, rest: readonly string[]) => ['dist/ruche.mjs', ...words.split(' '), ...rest];
    const ruche = (words: string, ...rest: string[]) =>
      succeed(process.execPath, argsOf(words, rest), { env, timeoutMs: OPERATION_TIMEOUT_MS });

    async function query(): Promise<{ totalMs: number; recoveryMs: number }> {
      const startedAt = performance.now();
      const args = argsOf('exec -n --at 0s shop_db psql -Atc', [RECOVERY_MS]);
      const client = spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'ignore'] });
      const exit = once(client, 'close');
      const [output] = await Promise.race([once(client.stdout, 'data'), exit]);
      const totalMs = performance.now() - startedAt;
      const [status] = await exit;
      if (status !== 0) throw new Error(`the query in the clone has ended with status ${status}`);
      while ((await ruche('stack ls -q')).includes('--clone-')) await delay(POLL_INTERVAL_MS);
      return { totalMs, recoveryMs: Number(output) };
    }

    try {
      progress('deploying');
      await importPostgres(swarm.socketOf('node1'), 'postgres:15');
      await writeFile(join(directory, 'compose.yaml'), JSON.stringify(PROJECT));
      await ruche('deploy --yes --pull never --file', join(directory, 'compose.yaml'));
      let tables = 0;
      for (const size of quick ? [1] : [1, 20]) {
        const name = `${size * 250} MB`;
        progress(name);
        while (tables < size && !signal.aborted) await ruche('exec -n shop_db psql -c', fillOf(tables++));
        await ruche('volume snapshot create shop_db');
        const totals: number[] = [];
        const recoveries: number[] = [];
        while (totals.length < SAMPLES) {
          if (signal.aborted) return;
          const { totalMs, recoveryMs } = await query();
          totals.push(totalMs);
          recoveries.push(recoveryMs);
        }
        yield summarize(
          { bench: 'clone', case: `${name}: exec --at, until the result`, unit: 'ms' },
          totals,
          recoveries,
        );
      }
    } finally {
      await swarm.down();
      await rm(directory, { recursive: true });
    }
  },
};
