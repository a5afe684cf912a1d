// An application stores an upload and then its row, several times a second. Its only server is destroyed.
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { commandsOn, hasRestic, requiresBtrfs, S3, serveS3 } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { hasMicromamba } from '../../support/conda.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { skipUnless } from '../../support/skip.ts';

const LAB = 'continuous-fire';
const INTERVAL_MS = 10_000;
const UPLOAD_MS = 15_000;
const POLL = { timeout: 180_000, interval: 1_000 };

// The services share the database's socket, so the test needs no password. Compose turns `$$` into `$`.
const APP = `until psql -c 'create table if not exists uploads (name text, at timestamptz default now())'; do busybox sleep 1; done
while busybox sleep 0.2; do
  name=$$(cat /proc/sys/kernel/random/uuid)
  echo "content of $$name" > /wal/$$name && psql -qc "insert into uploads (name) values ('$$name')"
done`;
const PROJECT = {
  name: 'shop',
  'x-ruche': { backup: `${INTERVAL_MS / 1_000}s` },
  services: {
    db: {
      image: 'postgres:15',
      stop_signal: 'SIGINT',
      healthcheck: { test: 'pg_isready', interval: '10s', start_interval: '1s', start_period: '2m' },
      volumes: ['rows:/data', 'socket:/tmp'],
    },
    app: {
      image: 'postgres:15',
      command: ['sh', '-c', APP],
      stop_signal: 'SIGKILL',
      depends_on: { db: { condition: 'service_healthy' } },
      volumes: ['uploads:/wal', 'socket:/tmp'],
    },
  },
  volumes: { rows: {}, uploads: {}, socket: {} },
};

const requirements = {
  ...requiresPostgres,
  ...requiresBtrfs,
  ...skipUnless(hasRestic && hasMicromamba, 'requires restic and micromamba'),
};

test('one server and a bucket lose at most an interval and its upload', {
  ...requirements,
  timeout: 900_000,
}, async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-fire-'));
  await mkdir(join(directory, 's3'));
  await writeFile(join(directory, 'password'), 'correct horse battery');
  await writeFile(join(directory, 'secret'), S3.secretKey);
  await writeFile(join(directory, 'compose.yaml'), JSON.stringify(PROJECT));
  let swarm = await LabSwarm.up(LAB, { managers: 1, workers: 0, heartbeat: 'long' });
  let stopS3 = await serveS3(swarm, 'node1', join(directory, 's3'));
  onTestFinished(async () => {
    await stopS3();
    await swarm.down();
    await rm(directory, { recursive: true, force: true });
  });
  const { ruche } = commandsOn(() => swarm.socketOf('node1'));
  const sql = (statement: string) => ruche('exec -n shop_db psql -Atc', [statement]);
  const repository = `s3:${S3.endpoint}/backups --password-file ${directory}/password --access-key-id ${S3.accessKey} --secret-key-file ${directory}/secret`;

  await importPostgres(swarm.socketOf('node1'), 'postgres:15');
  await ruche(`backup repository set ${repository}`);
  await ruche(`deploy --yes --pull never -f ${directory}/compose.yaml`);
  const deployedAt = Date.now();
  const oldestSaved = async () => {
    const statuses: Array<{ SavedUntil?: string }> = JSON.parse(await ruche('backup ls --json'));
    return Math.min(...statuses.map(({ SavedUntil = '' }) => Date.parse(SavedUntil)));
  };
  // The cluster state and the image need their first backup too, which can have started just before the command's end.
  await expect.poll(oldestSaved, POLL).toBeGreaterThan(deployedAt - 5_000);
  await sleep(3.5 * INTERVAL_MS);

  const fireAt = Date.now();
  await stopS3();
  await swarm.down();
  await labOk(['up', '--lab', LAB, '--no-swarm', '--managers', '1', '--workers', '0']);
  swarm = await LabSwarm.attach(LAB);
  stopS3 = await serveS3(swarm, 'node1', join(directory, 's3'));
  await importBusybox({ socket: swarm.socketOf('node1') });
  const restoredAt = Date.now();
  const plan = await ruche(`cluster restore ${repository} --lab ${LAB} --yes`);

  const fromBefore = `from uploads where at < to_timestamp(${restoredAt / 1_000})`;
  const newestMs = Number(await sql(`select extract(epoch from max(at)) * 1000 ${fromBefore}`));
  expect(fireAt - newestMs, `the fire was at ${new Date(fireAt).toISOString()}\n${plan}`).toBeLessThanOrEqual(
    INTERVAL_MS + UPLOAD_MS,
  );
  const names = (await sql(`select name ${fromBefore}`)).split('\n');
  const contents = (await ruche('exec -n shop_app sh -c', ['cat /wal/*'])).split('\n');
  expect(names.length).toBeGreaterThan(20);
  expect(names.filter((name) => !contents.includes(`content of ${name}`))).toEqual([]);
});
