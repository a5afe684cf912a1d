// PostgreSQL runs on a guest, whose state directory is on a disk that starts to return I/O errors. The managers and the
// standby are the hosts of a lab, because only the failing server needs a kernel and a disk of its own.

import { mkdtemp, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { version } from '../../src/cli/shared/version.ts';
import type { ClusterVolumes, VolumeOperationInfo } from '../../src/contract/index.ts';
import { labHostAddress } from '../../src/lab/plan/names.ts';
import { commandsOn } from '../support/backups.ts';
import { run, succeed } from '../support/command.ts';
import { LabSwarm } from '../support/lab-swarm.ts';
import { importPostgres } from '../support/postgres.ts';
import {
  address,
  breakDataDisk,
  buildImage,
  createGuest,
  on,
  powerOff,
  prepareHost,
  writePackageDisk,
} from './guests.ts';

const GUEST = 1;
const STANDBY = 'node2';
const PORT = 15432;
/** An emulated guest can need many minutes to fetch the image and to initialize the database. */
const SLOW = { timeout: 30 * 60_000 };
const SERVE = `[ -s /data/pg/PG_VERSION ] || initdb --no-sync --no-locale --auth=trust --data-checksums
echo 'host all all all trust' > /tmp/hba
exec postgres -c unix_socket_directories=/tmp -c jit=off -c 'listen_addresses=*' -c hba_file=/tmp/hba`;
/** Each write changes two tables, so a torn copy has different counts. */
const SCHEMA = 'create table writes (n int primary key); create table total (n int); insert into total values (0)';

const directory = await mkdtemp(join(tmpdir(), 'vm-'));
process.env.PATH = `${directory}:${process.env.PATH}`;
let swarm: LabSwarm;
let lastNumber = 0;
/** The times at which the database has acknowledged the writes, by their numbers. */
const acknowledged = new Map<number, number>();

const { ruche, tryRuche, docker } = commandsOn(() => swarm.socketOf('node1'));
const status = async () => (await tryRuche('status')).stdout;
const addressOf = (name: string) => labHostAddress(swarm.lab, { name });

async function query(host: string, statement: string): Promise<string> {
  const connection = `host=${host} port=${PORT} user=postgres connect_timeout=30`;
  return (await run('timeout', ['45', 'psql', connection, '-qAtc', statement])).stdout.trim();
}

/** Makes one write, and reports whether the database has acknowledged it. */
async function write(host: string): Promise<boolean> {
  const n = ++lastNumber;
  const result = await query(host, `insert into writes values (${n}); update total set n = n + 1 returning 'stored'`);
  if (result === 'stored') acknowledged.set(n, Date.now());
  return result === 'stored';
}

/** Returns the time before which the standby has every write, or 0 unless it would take over by itself. */
async function protectedUntil(): Promise<number> {
  const { Volumes }: ClusterVolumes = JSON.parse(await ruche('volume ls --json --no-size'));
  const { State, FailoverObstacle, CopiedAt = '' } = Volumes.find(({ Standby }) => Standby)?.Standby ?? {};
  return State === 'current' && FailoverObstacle === undefined ? Date.parse(CopiedAt) : 0;
}

beforeAll(async () => {
  const image = await buildImage(process.env.DEBIAN_SUITE ?? 'bookworm');
  await prepareHost(directory);
  const startManagers = async () => {
    swarm = await LabSwarm.up('vm', { managers: 3, workers: 0, heartbeat: 'long' });
    await importPostgres(swarm.socketOf('node1'), 'postgres:15');
  };
  await Promise.all([
    createGuest(directory, image, GUEST, { hasDataDisk: true }),
    writePackageDisk(directory, [version]),
    startManagers(),
  ]);
  // The guest and the lab are in different subnets.
  await writeFile('/proc/sys/net/ipv4/ip_forward', '1');
});

afterAll(async () => {
  powerOff();
  await swarm?.down();
});

afterEach(async ({ task }) => {
  if (task.result?.state === 'fail')
    process.stderr.write(`${await status()}\n${await on(GUEST, 'journalctl -n 100')}\n`);
});

test('a worker joins with its state on a separate disk', async () => {
  await on(GUEST, 'mkdir -m 700 /var/lib/ruche; mount /dev/vdc /var/lib/ruche; mount -r /dev/vdb /mnt');
  await on(GUEST, `dpkg -i /mnt/${version}.deb; systemctl is-active ruche`);
  const socket = join(directory, 'guest.sock');
  await succeed('ssh', ['-L', `${socket}:/var/run/docker.sock`, address(GUEST), 'true']);
  const token = await docker('swarm join-token -q worker');
  const guest = commandsOn(() => socket);
  await expect
    .poll(() => guest.docker(`swarm join --token ${token} ${addressOf('node1')}`).catch(String))
    .toMatch(/joined a swarm|already part of/);
  await expect.poll(() => docker('node ls --format {{.Hostname}}={{.Status}}')).toContain('vm1=Ready');
});

test('PostgreSQL runs on the worker, with a standby', async () => {
  await docker('node update --label-add database=yes vm1');
  await docker(
    'service create -d --no-resolve-image --name db --label ruche.volume.standby=10s --mount src=orders,dst=/data',
    `--constraint node.labels.database==yes --publish mode=host,published=${PORT},target=5432 postgres:15 sh -c`,
    [SERVE],
  );
  await expect.poll(() => query(address(GUEST), 'select 1'), SLOW).toBe('1');
  await query(address(GUEST), SCHEMA);
  await expect.poll(() => write(address(GUEST))).toBe(true);

  const writtenAt = Date.now();
  await docker(`node update --label-add database=yes ${STANDBY}`);
  await expect.poll(protectedUntil, SLOW).toBeGreaterThan(writtenAt);
});

test('PostgreSQL continues on its standby after its disk starts to return I/O errors', async () => {
  await expect.poll(() => write(address(GUEST))).toBe(true);
  const failedAt = Date.now();
  await breakDataDisk(directory, GUEST);
  expect(await write(address(GUEST))).toBe(false);
  expect(await on(GUEST, 'dmesg')).toContain('I/O error, dev vdc');

  await expect.poll(() => write(addressOf(STANDBY)), { interval: 500 }).toBe(true);
  process.stdout.write(`Writes resumed ${Date.now() - failedAt} ms after the disk had failed.\n`);
  const history: VolumeOperationInfo[] = JSON.parse(await ruche('volume history --json'));
  const { Kind, Source, Target, WritesMissingSince = '' } = history.at(-1) ?? {};
  expect({ Kind, Source, Target }).toEqual({ Kind: 'standby', Source: 'vm1', Target: STANDBY });
  expect(await status()).toContain(`has failed over from vm1 to ${STANDBY}`);

  // The copy is consistent, and it lacks only writes that the failover has reported as missing.
  const rows = (await query(addressOf(STANDBY), 'select n from writes')).split('\n').map(Number);
  expect(await query(addressOf(STANDBY), 'select n from total')).toBe(String(rows.length));
  const promised = [...acknowledged].filter(([, at]) => at < Date.parse(WritesMissingSince)).map(([n]) => n);
  expect(promised).not.toEqual([]);
  expect(rows).toEqual(expect.arrayContaining(promised));
  expect(await query(address(GUEST), 'select 1')).toBe('');
});
