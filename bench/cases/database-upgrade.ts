import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { commandsOn } from '../../test/support/backups.ts';
import { run } from '../../test/support/command.ts';
import { importOfficialPostgres } from '../../test/support/database-images.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { withShortMonitor } from '../../test/support/short-waits.ts';
import type { Bench } from '../runner/bench.ts';
import { summarize } from '../runner/statistics.ts';

const PORT = 15432;
/** The scale of pgbench. Each unit is about 15 MB. */
const SCALES = [1, 20];

// The monitor period starts after the pause.
const server = (major: number, volume: string) =>
  withShortMonitor({
    image: `postgres:${major}`,
    environment: { POSTGRES_HOST_AUTH_METHOD: 'trust', POSTGRES_PASSWORD: 'unused' },
    volumes: [`${volume}:/var/lib/postgresql${major < 18 ? '/data' : ''}`],
  });

/** Writes through the published port while `work` runs, and returns the longest time without an acknowledgment. */
async function longestPauseMs(swarm: LabSwarm, work: Promise<unknown>): Promise<number> {
  const [enter = '', ...prefix] = swarm.nsenterPrefix('node1');
  const connection = `host=127.0.0.1 port=${PORT} user=postgres connect_timeout=2`;
  const ended = work.then(() => true);
  let [last, longest] = [performance.now(), 0];
  while (!(await Promise.race([ended, delay(100, false)]))) {
    const { status } = await run(enter, [
      ...prefix,
      'psql',
      connection,
      '-c',
      'update pgbench_branches set bbalance = 1',
    ]);
    longest = Math.max(longest, performance.now() - last);
    if (status === 0) last = performance.now();
  }
  return longest;
}

export const bench: Bench = {
  name: 'database-upgrade',
  description: 'How long an upgrade of PostgreSQL 15 to 18 pauses writes, beside pg_dumpall piped into psql',
  async *run({ quick, progress }) {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'ruche-bench-'));
    const swarm = await LabSwarm.up('bench-upgrade', { managers: 1, workers: 0, heartbeat: 'long' });
    try {
      const { ruche } = commandsOn(() => swarm.socketOf('node1'));
      for (const major of [15, 18] as const) await importOfficialPostgres(swarm.socketOf('node1'), major);
      const deploy = async (major: number, ...flags: string[]) => {
        const db = { ...server(major, 'data'), ports: [`0.0.0.0:${PORT}:5432`] };
        const file = { services: { db, plain: server(18, 'plain') }, volumes: { data: {}, plain: {} } };
        await writeFile(join(directory.path, 'compose.yaml'), JSON.stringify(file));
        await ruche(`deploy --yes --pull never --name shop -f ${directory.path}/compose.yaml`, flags);
      };
      for (const scale of SCALES) {
        const [samples, baseline]: [number[], number[]] = [[], []];
        for (let round = 0; round < (quick ? 1 : 3); round++) {
          progress(`scale ${scale}, round ${round + 1}`);
          await deploy(15);
          await ruche(`exec -n shop_db pgbench -U postgres --initialize --scale ${scale} postgres`);
          await ruche('exec -n shop_db psql -U postgres -c checkpoint');
          const startedAt = performance.now();
          await ruche('exec -n shop_plain sh -c', ['pg_dumpall -h db -U postgres | psql -q -U postgres']);
          baseline.push(performance.now() - startedAt);
          await ruche('exec -n shop_plain psql -U postgres -c checkpoint');
          samples.push(await longestPauseMs(swarm, deploy(18, '--upgrade-data', 'db')));
          await ruche('stack rm --volumes --yes shop');
        }
        yield summarize(
          { bench: 'database-upgrade', case: `pause with ${scale * 15} MB`, unit: 'ms' },
          samples,
          baseline,
        );
      }
    } finally {
      await swarm.down();
    }
  },
};
