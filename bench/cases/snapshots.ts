import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { labHostAddress } from '../../src/lab/plan/names.ts';
import type { BackupSnapshot } from '../../src/model/index.ts';
import { commandsOn } from '../../test/support/backups.ts';
import { succeed } from '../../test/support/command.ts';
import { LabSwarm } from '../../test/support/lab-swarm.ts';
import { importPostgres } from '../../test/support/postgres.ts';
import { createFastRepository } from '../../test/support/restic-repository.ts';
import { alternate, type Bench, type BenchOptions, timed } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const SLOW_COMMAND_MS = 30 * 60_000;
const ROUNDS = 3;
const REQUEST_INTERVAL_MS = 10;
const FILE_MIB = 16;
const PORTS = { pooled: 8081, plain: 8082, small: 8083 };
const SNAPSHOTS = '--label ruche.volume.snapshots=1h';
/** The task appends to a log once a second, so that no backup can skip its volume. */
const SITE = 'echo ok > /data/index.html; httpd -p 80 -h /data; while :; do date >> /data/log; sleep 1; done';
/**
 * The files are equal, which spares the disk of the repository. A backup must still read all of them. Each is synced,
 * because a new pool cannot grow as fast as the page cache takes data.
 */
const FILL = `cd /data; head -c ${FILE_MIB * 1024 ** 2} /dev/urandom > file1; for n in $(seq 2 "$1"); do dd if=file1 of=file$n bs=1M conv=fsync status=none; done`;

const named = (name: string, unit: Result['unit']) => ({ bench: 'snapshots', case: name, unit });

export const bench: Bench = {
  name: 'snapshots',
  description: 'Backups, restores and PostgreSQL with ruche.volume.snapshots, beside a plain or a small volume',
  async *run(options) {
    const swarm = await LabSwarm.up('bench-snapshots', { managers: 1, workers: 0, heartbeat: 'long' });
    const directory = await mkdtemp(join(tmpdir(), 'ruche-bench-snapshots-'));
    try {
      const isSelected = (name: string) => name.includes(options.only ?? '') && !options.signal.aborted;
      if (isSelected('backup and restore')) yield* measureLargeVolume(swarm, directory, options);
      if (isSelected('pgbench')) yield* measurePostgres(swarm, options);
    } finally {
      await swarm.down();
      await rm(directory, { recursive: true });
    }
  },
};

function commandsOf(swarm: LabSwarm) {
  const socket = swarm.socketOf('node1');
  const { docker } = commandsOn(() => socket);
  const slow = { env: { DOCKER_HOST: `unix://${socket}` }, timeoutMs: SLOW_COMMAND_MS };
  const ruche = (words: string, ...rest: string[]) =>
    succeed(process.execPath, ['dist/ruche.mjs', ...words.split(' '), ...rest], slow);
  const createService = (name: string, options: string, ...command: string[]) =>
    docker(
      `service create --no-resolve-image --stop-signal SIGKILL --name ${name} --mount src=${name},dst=/data ${options}`,
      command,
    );
  return { ruche, docker, createService };
}

async function* measureLargeVolume(swarm: LabSwarm, directory: string, { quick, progress, signal }: BenchOptions) {
  const { ruche, docker, createService } = commandsOf(swarm);
  const sizeMiB = quick ? 256 : 2_048;
  progress('filling the volumes');
  await Promise.all(
    Object.entries(PORTS).map(([name, port]) =>
      createService(name, `${name === 'plain' ? '' : `${SNAPSHOTS} `}--publish ${port}:80 busybox sh -c`, SITE),
    ),
  );
  for (const name of ['pooled', 'plain']) await ruche(`exec -n ${name} sh -ec`, FILL, 'sh', String(sizeMiB / FILE_MIB));
  const [repository, password] = [join(directory, 'repository'), join(directory, 'password')];
  await writeFile(password, 'correct horse battery');
  await createFastRepository(repository, password);
  await ruche(`backup repository set ${repository} --password-file ${password}`);

  progress('backing up');
  const address = labHostAddress(swarm.lab, { name: 'node1' });
  const backUp = (name: keyof typeof PORTS) => () =>
    longestRequest(`http://${address}:${PORTS[name]}/`, ruche(`backup now ${name}`));
  const waits = await alternate(ROUNDS, { measure: backUp('pooled'), baseline: backUp('plain') }, signal);
  yield summarize(named(`${sizeMiB} MiB: longest request in a backup`, 'ms'), waits.samples, waits.baseline);

  progress('restoring');
  const restore = (name: keyof typeof PORTS) => async () => {
    const [snapshot]: BackupSnapshot[] = JSON.parse(await ruche(`volume snapshot create ${name} --json`));
    const startedAt = Date.now();
    await ruche(`volume restore ${name} --snapshot ${snapshot?.ID} --yes`);
    // The command also watches the new task for the monitor period, during which it already serves.
    const container = await docker(`ps -q --filter name=${name}`);
    return Date.parse(await docker(`container inspect -f {{.State.StartedAt}} ${container}`)) - startedAt;
  };
  const restores = await alternate(ROUNDS, { measure: restore('pooled'), baseline: restore('small') }, signal);
  yield summarize(named(`${sizeMiB} MiB: restore, until the task runs`, 'ms'), restores.samples, restores.baseline);
  await docker('service rm', Object.keys(PORTS));
}

/** Sends one request after another until `work` ends, and returns the longest response time in milliseconds. */
async function longestRequest(url: string, work: Promise<unknown>): Promise<number> {
  let hasEnded = false;
  const sendRequests = async () => {
    let longestMs = 0;
    while (!hasEnded) {
      longestMs = Math.max(longestMs, await timed(async () => await (await fetch(url)).text()));
      await delay(REQUEST_INTERVAL_MS);
    }
    return longestMs;
  };
  const [longestMs] = await Promise.all([sendRequests(), work.finally(() => (hasEnded = true))]);
  return longestMs;
}

async function* measurePostgres(swarm: LabSwarm, { quick, progress, signal }: BenchOptions) {
  const { ruche, createService } = commandsOf(swarm);
  progress('starting PostgreSQL');
  await importPostgres(swarm.socketOf('node1'), 'postgres:15');
  const image = '--health-cmd pg_isready --health-interval 5s --health-start-period 2m postgres:15';
  await Promise.all([createService('db-pooled', `${SNAPSHOTS} ${image}`), createService('db-plain', image)]);
  for (const name of ['db-pooled', 'db-plain'])
    await ruche(`exec -n ${name} pgbench --initialize --quiet --scale ${quick ? 1 : 10}`);

  for (const clients of [1, 8]) {
    progress(`pgbench with ${clients} clients`);
    const rateOf = async (name: string) => {
      const output = await ruche(`exec -n ${name} pgbench --client ${clients} --time ${quick ? 2 : 8}`);
      return Number(/^tps = ([\d.]+)/m.exec(output)?.[1]);
    };
    // After a snapshot, the first write to each block copies it. That is the slowest time for the pool.
    const measure = () => ruche('volume snapshot create db-pooled').then(() => rateOf('db-pooled'));
    const rates = await alternate(ROUNDS, { measure, baseline: () => rateOf('db-plain') }, signal);
    yield summarize(
      named(`pgbench, ${clients} ${clients === 1 ? 'client' : 'clients'}`, '1/s'),
      rates.samples,
      rates.baseline,
    );
  }
}
