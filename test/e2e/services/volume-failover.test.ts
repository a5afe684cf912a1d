// PostgreSQL, and a service with SQLite and uploads, on three managers with the default settings. Their node fails in one way after
// another, while this process writes to both and records what they acknowledge. The tests build on each other.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { VolumeOperationInfo } from '../../../src/contract/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { injectors } from '../../support/game-day/faults.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const LONG = { timeout: 900_000 };
const WRITE_INTERVAL_MS = 400;
/** The limit of 60 seconds and the lease of 20. */
const WINDOW_MS = 80_000;
const PORTS = { db: 15432, app: 18080 };

/** `?N` stores an upload and then its row. `?list` prints the result of the checks, and the rows whose upload is intact. */
const CGI = `#!/bin/sh
set -e
sql() { sqlite3 -cmd '.timeout 10000' /db/app.db "$1"; }
if [ "$QUERY_STRING" = list ]; then
  printf 'Content-Type: text/plain\\r\\n\\r\\n'
  sql 'pragma integrity_check'
  for n in $(sql 'select n from uploads'); do read -r text < /uploads/$n && [ "$text" = "upload $n" ] && echo $n || echo broken; done
  exit
fi
echo "upload $QUERY_STRING" > /uploads/$QUERY_STRING
sql "insert into uploads values ($QUERY_STRING)"
printf 'Content-Type: text/plain\\r\\n\\r\\nstored'
`;
const SERVE = `sqlite3 /db/app.db 'pragma journal_mode = wal; create table if not exists uploads (n integer primary key)'
exec busybox httpd -f -p 80 -h /www`;
/** Each write changes two tables, so a torn copy has different counts. */
const SCHEMA = 'create table writes (n int primary key); create table total (n int); insert into total values (0)';

interface Write {
  readonly n: number;
  readonly sentAt: number;
  readonly acknowledgedAt: number;
}

interface Client {
  readonly name: string;
  /** The acknowledged writes that no failover has given up so far. */
  writes: Write[];
  write(n: number): Promise<boolean>;
  /** Checks that the data is consistent, and returns its writes. */
  read(): Promise<Set<number>>;
}

describe('an application with a standby', { ...requiresBtrfs, ...requiresPostgres, ...LONG }, () => {
  let swarm: LabSwarm;
  let root: string;
  let primary: string;
  /** The node through which the clients and the commands go. It is never the primary. */
  let gateway = 'node1';
  let writing: Promise<unknown> | undefined;
  const finished = new AbortController();
  const { ruche, tryRuche, docker, runningTask } = commandsOn(() => swarm.socketOf(gateway));

  function onGateway(program: string, ...args: string[]) {
    const [enter = '', ...prefix] = swarm.nsenterPrefix(gateway);
    return run(enter, [...prefix, 'timeout', '20', program, ...args]);
  }
  const psql = (statement: string) =>
    onGateway(
      'psql',
      `host=127.0.0.1 port=${PORTS.db} user=postgres connect_timeout=2 tcp_user_timeout=2000`,
      '-qAtc',
      statement,
    );
  const request = (query: string, seconds: number) =>
    onGateway('curl', '-sf', '--max-time', String(seconds), `http://127.0.0.1:${PORTS.app}/cgi-bin/app?${query}`);
  const numbersOf = (lines: string[]) => new Set(lines.map(Number));

  const clients: Client[] = [
    {
      name: 'PostgreSQL',
      writes: [],
      write: async (n) =>
        (await psql(`insert into writes values (${n}); update total set n = n + 1 returning 'stored'`)).stdout.includes(
          'stored',
        ),
      async read() {
        const { stdout } = await psql(
          'select (select n from total) = (select count(*) from writes); select n from writes',
        );
        const [isConsistent, ...rows] = stdout.trim().split('\n');
        expect(isConsistent).toBe('t');
        return numbersOf(rows);
      },
    },
    {
      name: 'SQLite',
      writes: [],
      write: async (n) => (await request(String(n), 2)).stdout === 'stored',
      async read() {
        const [integrity, ...rows] = (await request('list', 20)).stdout.trim().split('\n');
        expect(integrity).toBe('ok');
        expect(rows).not.toContain('broken');
        return numbersOf(rows);
      },
    },
  ];

  async function keepWriting(client: Client): Promise<void> {
    for (let n = 1; !finished.signal.aborted; n++) {
      const sentAt = Date.now();
      if (await client.write(n)) client.writes.push({ n, sentAt, acknowledgedAt: Date.now() });
      await delay(WRITE_INTERVAL_MS);
    }
  }

  const writeAfter = (client: Client, time: number) =>
    waitFor(
      `${client.name} accepts a write`,
      async () => client.writes.find(({ sentAt }) => sentAt > time),
      OPERATION_TIMEOUT_MS,
    );
  const history = async (): Promise<VolumeOperationInfo[]> => JSON.parse(await ruche('volume history --json'));
  const status = async () => (await tryRuche('status')).stdout;

  async function volumesOn(host: string): Promise<string[]> {
    const names = (await commandsOn(() => swarm.socketOf(host)).docker('volume ls -q')).split('\n');
    return names.filter((name) => name.startsWith('shop_')).sort();
  }

  /** Returns the acknowledged writes that a client's service lacks, and stops expecting them. */
  async function takeLost(client: Client): Promise<Write[]> {
    const expected = [...client.writes];
    const present = await client.read();
    const lost = expected.filter(({ n }) => !present.has(n));
    client.writes = client.writes.filter((write) => !lost.includes(write));
    return lost;
  }

  /** Waits until the whole stack runs on one node, and another has a copy from after that. Returns that standby. */
  async function waitUntilProtected(): Promise<string> {
    await expect
      .poll(async () => (await history()).every(({ Phase }) => Phase === 'complete'), { timeout: OPERATION_TIMEOUT_MS })
      .toBe(true);
    primary = (await runningTask('shop_db')).node;
    expect((await runningTask('shop_app')).node).toBe(primary);
    // A failover stops only the writers. If the old node is still up, its reader follows them a few seconds later.
    await expect
      .poll(async () => (await runningTask('shop_reader')).node, { timeout: OPERATION_TIMEOUT_MS })
      .toBe(primary);
    const since = Date.now();
    const hasNewCopy = async (host: string) => {
      const file = join(hostPaths(swarm.lab, { name: host }).state, 'standby.json');
      return (await run('find', [file, '-newermt', `@${since / 1000 + 5}`])).stdout !== '';
    };
    const others = swarm.hosts.filter((host) => host !== primary);
    const findStandby = async () => {
      for (const host of others) if (await hasNewCopy(host)) return host;
      return undefined;
    };
    const standby = await waitFor('a standby has a new copy', findStandby, OPERATION_TIMEOUT_MS);
    gateway = others.find((host) => host !== standby) ?? '';
    return standby;
  }

  /** Makes a sync slow, and resolves when the standby has received a part of it. */
  async function waitUntilInPass(standby: string): Promise<void> {
    const local = commandsOn(() => swarm.socketOf(primary));
    await swarm.limitBandwidth(40);
    const container = await local.docker('ps -q --filter name=shop_app');
    await local.docker(`exec ${container} busybox sh -c`, ['busybox head -c 20000000 /dev/urandom > /uploads/bulk']);
    const incoming = join(hostPaths(swarm.lab, { name: standby }).state, 'pool/ruche/incoming');
    const isArriving = async () => (await run('find', [incoming, '-name', 'bulk', '-size', '+1M'])).stdout !== '';
    await waitFor('the stream has begun', isArriving, OPERATION_TIMEOUT_MS);
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-failover-'));
    swarm = await LabSwarm.up('failover', { managers: 3, workers: 0 });
    mkdirSync(join(root, 'www/cgi-bin'), { recursive: true });
    mkdirSync(join(root, 'app'));
    writeFileSync(join(root, 'www/cgi-bin/app'), CGI.replace('/bin/sh', '/bin/busybox sh'), { mode: 0o755 });
    await ruche(`image pack ${root}/app --tag uploads:1 --program busybox --program sqlite3`);
    await importPostgres(swarm.socketOf(gateway), 'postgres:15');
    const deploy = (labels: object) => ({ labels, update_config: { monitor: SHORT_WAITS.monitor } });
    const listen =
      "echo 'host all all all trust' > /tmp/hba; exec postgres -c unix_socket_directories=/tmp -c jit=off -c listen_addresses=* -c hba_file=/tmp/hba";
    const services = {
      db: {
        image: 'postgres:15',
        command: [
          'sh',
          '-c',
          `[ -s /data/pg/PG_VERSION ] || initdb --no-sync --no-locale --auth=trust; set -f; ${listen}`,
        ],
        stop_signal: 'SIGINT',
        volumes: ['data:/data'],
        ports: [`0.0.0.0:${PORTS.db}:5432`],
        deploy: deploy({ 'ruche.placement.with': 'app' }),
      },
      app: {
        image: 'uploads:1',
        command: ['busybox', 'sh', '-c', SERVE],
        stop_signal: 'SIGKILL',
        // No sync copies a read-only directory of the project, so the standby has to fetch it.
        volumes: ['sqlite:/db', 'uploads:/uploads', 'fonts:/fonts:ro', './www:/www:ro'],
        ports: [`${PORTS.app}:80`],
        deploy: deploy({ 'ruche.volume.standby': '10s' }),
      },
      reader: {
        image: 'uploads:1',
        command: ['busybox', 'sleep', '9999'],
        stop_signal: 'SIGKILL',
        volumes: ['uploads:/uploads:ro'],
        deploy: deploy({}),
      },
    };
    const file = join(root, 'compose.yaml');
    writeFileSync(
      file,
      JSON.stringify({ name: 'shop', services, volumes: { data: {}, fonts: {}, sqlite: {}, uploads: {} } }),
    );
    console.log(await ruche(`deploy --yes --pull never -f ${file}`));
    await succeed('tar', ['-cf', join(root, 'fonts.tar'), '-C', root, 'compose.yaml']);
    await ruche(`volume import shop_fonts ${root}/fonts.tar --yes`);
    await waitFor(
      'PostgreSQL has its tables',
      async () => (await psql(`${SCHEMA}; select 'created'`)).stdout.includes('created'),
      OPERATION_TIMEOUT_MS,
    );
    writing = Promise.all(clients.map(keepWriting));
  }, LONG.timeout);
  afterAll(async () => {
    finished.abort();
    await writing;
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  }, LONG.timeout);

  test.each([
    { fault: 'power failure', isDuringSync: false },
    { fault: 'partition', isDuringSync: false },
    { fault: 'node pause', isDuringSync: true },
  ] as const)('continues on its standby after a $fault, in a sync: $isDuringSync', async ({ fault, isDuringSync }) => {
    const standby = await waitUntilProtected();
    const failed = primary;
    if (isDuringSync) await waitUntilInPass(standby);
    // The worst time for a failure is just before the next sync.
    else await delay(7_000);
    const failedAt = Date.now();
    const repair = await injectors[fault](swarm, failed);
    try {
      const injectedAt = Date.now();
      const resumed = await Promise.all(clients.map((client) => writeAfter(client, injectedAt)));
      const { Kind, Source, Target, WritesMissingSince = '' } = (await history()).at(-1) ?? {};
      expect({ Kind, Source, Target }).toEqual({ Kind: 'standby', Source: failed, Target: standby });
      for (const [at, client] of clients.entries()) {
        const lost = await takeLost(client);
        const firstLostAt = Math.min(failedAt, ...lost.map(({ acknowledgedAt }) => acknowledgedAt));
        expect(failedAt - firstLostAt).toBeLessThan(WINDOW_MS);
        expect(firstLostAt).toBeGreaterThanOrEqual(Date.parse(WritesMissingSince));
        const outageMs = (resumed[at]?.acknowledgedAt ?? 0) - failedAt;
        console.log(
          `${fault}: ${client.name} resumed after ${outageMs} ms, and lost ${lost.length} writes of the last ${failedAt - firstLostAt} ms`,
        );
      }
      expect(await status()).toContain(`has failed over from ${failed} to ${standby}`);
    } finally {
      await repair();
    }

    await swarm.waitUntilRejoined(failed);
    expect(await waitUntilProtected()).toBe(failed);
    expect(primary).toBe(standby);
    expect(await commandsOn(() => swarm.socketOf(failed)).docker('ps -q')).toBe('');
    for (const client of clients) expect(await takeLost(client)).toEqual([]);
  });

  test('the former primary keeps the upload that no sync has completed, in its trash for seven days', async () => {
    const archive = join(root, 'uploads.tar');
    const { Source = '' } = (await history()).at(-1) ?? {};
    await expect.poll(() => volumesOn(Source), { timeout: OPERATION_TIMEOUT_MS }).toEqual([]);
    const snapshots: BackupSnapshot[] = JSON.parse(await ruche('volume snapshot ls shop_uploads --json'));
    const { ID, Hostname, Local } = snapshots.findLast((each) => each.Local?.Reason === 'superseded') ?? {};
    expect(Hostname).toBe(Source);
    expect(Date.parse(Local?.ExpiresAt ?? '') - Date.parse(Local?.TrashedAt ?? '')).toBe(7 * 24 * 3_600_000);
    await ruche(`volume export shop_uploads ${archive} --snapshot ${ID}`);
    expect(await succeed('tar', ['-tf', archive])).toContain('bulk');
  });

  test('a drain moves it to its standby, and loses no write', async () => {
    const standby = await waitUntilProtected();
    const drained = primary;
    await docker(`node update --availability drain ${drained}`);
    await expect
      .poll(async () => (await history()).at(-1), { timeout: OPERATION_TIMEOUT_MS })
      .toMatchObject({ Kind: 'node', Target: standby, Phase: 'complete' });
    const movedAt = Date.now();
    for (const client of clients) {
      await writeAfter(client, movedAt);
      expect(await takeLost(client)).toEqual([]);
    }
    await docker(`node update --availability active ${drained}`);
  });

  test('a move to its standby loses no write', async () => {
    console.log(await ruche(`volume move shop_app ${await waitUntilProtected()} --yes`));
    const movedAt = Date.now();
    for (const client of clients) {
      await writeAfter(client, movedAt);
      expect(await takeLost(client)).toEqual([]);
    }
  });

  test('the volume that it only reads has come along, and is still read-only', async () => {
    const { node } = await runningTask('shop_app');
    const local = commandsOn(() => swarm.socketOf(node));
    const container = await local.docker('ps -q --filter name=shop_app');
    const script = 'busybox touch /fonts/new 2> /dev/null; busybox ls /fonts';
    expect(await local.docker(`exec ${container} busybox sh -c`, [script])).toBe('compose.yaml');
  });

  test('no old volumes have piled up', async () => {
    const listAll = async () => (await Promise.all(swarm.hosts.map(volumesOn))).flat();
    await expect
      .poll(listAll, { timeout: OPERATION_TIMEOUT_MS })
      .toEqual(['shop_data', 'shop_fonts', 'shop_sqlite', 'shop_uploads']);
  });

  test('only a user promotes the copy while the host of a dead daemon is alive', async () => {
    const standby = await waitUntilProtected();
    const failed = primary;
    await swarm.kill(failed);
    const command = new RegExp(
      `did not fail over from ${failed}: only its daemon.* run: ruche (volume move \\S+ ${standby} --accept-data-loss)`,
    );
    const [, remedy = ''] = await waitFor(
      'the status has the refusal',
      async () => command.exec(await status()) ?? undefined,
      OPERATION_TIMEOUT_MS,
    );
    console.log(await status());
    expect(await ruche(`${remedy} --yes --detach`)).toContain(`tasks may still run on ${failed}`);
    await expect
      .poll(status, { timeout: OPERATION_TIMEOUT_MS })
      .toContain(`has failed over from ${failed} to ${standby}`);
    await swarm.start(failed);
    await waitUntilProtected();
    expect(primary).toBe(standby);
    for (const client of clients) {
      await writeAfter(client, Date.now());
      await client.read();
    }
  });

  test('what is in the way on the standby is named beforehand, and only delays the failover of a failed disk', async () => {
    const standby = await waitUntilProtected();
    const failed = primary;
    const onStandby = commandsOn(() => swarm.socketOf(standby));
    const mount = 'type=volume,source=shop_uploads,target=/uploads,volume-label=com.docker.stack.namespace=shop';
    await expect.poll(() => volumesOn(standby), { timeout: OPERATION_TIMEOUT_MS }).toEqual([]);
    await onStandby.docker('volume create --opt type=tmpfs --opt device=tmpfs shop_uploads');
    await expect
      .poll(status, { timeout: OPERATION_TIMEOUT_MS })
      .toMatch(/would not fail over.*volume shop_uploads has a driver/);
    await onStandby.docker('volume rm shop_uploads');
    await onStandby.docker(`run -d --name visitor --mount ${mount} uploads:1 busybox sleep 9999`);
    const obstacle = `on the standby ${standby}, container \\w+ uses volume shop_uploads`;
    await expect
      .poll(status, { timeout: OPERATION_TIMEOUT_MS })
      .toMatch(new RegExp(`would not fail over.*${obstacle}`));

    // The loop device reports an I/O error for each write to an immutable file.
    const poolFile = join(hostPaths(swarm.lab, { name: failed }).state, 'pool.img');
    await succeed('chattr', ['+i', poolFile]);
    try {
      await expect.poll(status, { timeout: OPERATION_TIMEOUT_MS }).toMatch(new RegExp(`is waiting: ${obstacle}`));
      await onStandby.docker('rm -f visitor');
      const removedAt = Date.now();
      for (const client of clients) {
        await writeAfter(client, removedAt);
        await client.read();
      }
      expect(await status()).toContain(`has failed over from ${failed} to ${standby}`);
    } finally {
      await succeed('chattr', ['-i', poolFile]);
    }
  });

  test('continues on its standby after a disk failure', async () => {
    const standby = await waitUntilProtected();
    const failed = primary;
    await expect.poll(status, { timeout: OPERATION_TIMEOUT_MS }).not.toMatch(/would not fail over|no working standby/);
    const poolFile = join(hostPaths(swarm.lab, { name: failed }).state, 'pool.img');
    await succeed('chattr', ['+i', poolFile]);
    const failedAt = Date.now();
    try {
      await expect
        .poll(async () => (await history()).at(-1), { timeout: OPERATION_TIMEOUT_MS })
        .toMatchObject({ Kind: 'standby', Source: failed, Target: standby });
      // Until its pool turns read-only, the failed node can still acknowledge writes to its page cache.
      const decidedAt = Date.now();
      for (const client of clients) {
        const { acknowledgedAt } = await writeAfter(client, decidedAt);
        console.log(`disk failure: ${client.name} resumed after ${acknowledgedAt - failedAt} ms`);
        await client.read();
      }
    } finally {
      await succeed('chattr', ['-i', poolFile]);
    }
  });
});
