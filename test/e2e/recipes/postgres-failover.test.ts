// The tutorial's shop with the PostgreSQL recipe and a floating address. Customers order all the time, and each test prints their longest pause.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import { log } from '../../support/game-day/cluster.ts';
import { injectors } from '../../support/game-day/faults.ts';
import { FloatingCluster } from '../../support/ingress/floating-cluster.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { Customers } from '../../support/recipe/customers.ts';
import { Database, edit, RECOVERY_TIMEOUT_MS } from '../../support/recipe/database.ts';
import { BUILDER, deployShop, prepareShop } from '../../support/recipe/shop.ts';
import { soakOnly } from '../../support/skip.ts';
import { inSoakTier } from '../../support/tier.ts';

const FAULTS = ['power failure', 'partition', ...inSoakTier(['node pause'] as const)] as const;

let directory: string;
let swarm: LabSwarm;
let cluster: FloatingCluster;
let database: Database;
let customers: Customers;
const allCustomers: Customers[] = [];

const ruche = (line: string) => database.on(BUILDER).ruche(line);
const docker = (line: string) => database.on(BUILDER).docker(line);
const deploy = (...options: string[]) => deployShop(database, directory, ...options);
const othersThan = (host: string) => swarm.hosts.filter((other) => other !== host);

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-failover-'));
  swarm = await LabSwarm.up(`failover-${process.pid}`, { managers: 3, workers: 0, heartbeat: 'short' });
  cluster = new FloatingCluster(swarm);
  database = new Database(swarm);
  await prepareShop(cluster, directory);
});
beforeAll(async () => {
  await deploy();
  customers = orderThrough(cluster.address);
});
beforeEach(({ onTestFailed }) => onTestFailed(() => database.printLogs()));
afterAll(async () => {
  for (const group of allCustomers) group.stop();
  await swarm?.down();
  await rm(directory, { recursive: true, force: true });
});

function orderThrough(address: string): Customers {
  const group = new Customers(address);
  allCustomers.push(group);
  return group;
}

/** Returns the acknowledged orders that one of the three copies lacks. */
async function lostOrders(options?: { isSynchronous: boolean }): Promise<string[]> {
  const acknowledged = new Set(allCustomers.flatMap((group) => group.acknowledged));
  const { primary } = await database.waitForCopies(swarm.hosts, options);
  const position = await database.query(primary, 'SELECT pg_current_wal_flush_lsn()');
  for (const standby of othersThan(primary))
    await expect.poll(() => database.query(standby, `SELECT pg_last_wal_replay_lsn() >= '${position}'`)).toBe('t');
  const copies = await Array.fromAsync(swarm.hosts, (host) => database.query(host, 'SELECT item FROM orders'));
  return [...new Set(copies.flatMap((items) => [...acknowledged.difference(new Set(items.split('\n')))]))];
}

async function reportPause(what: string, action: () => Promise<unknown>): Promise<void> {
  await customers.waitForService();
  const startedAt = performance.now();
  await action();
  await customers.waitForService();
  log(`${what}: writes paused for ${(customers.longestPause(startedAt) / 1000).toFixed(1)} s`);
}

/** Keeps a fault up until the other two nodes take orders, and then waits until its node does too. */
async function survive(
  fault: (typeof FAULTS)[number],
  host: string,
  options?: { isSynchronous: boolean },
): Promise<void> {
  const { primary, standbys } = await database.waitForCopies(swarm.hosts, options);
  const role = ['primary', 'synchronous standby', 'other standby'][[primary, ...standbys].indexOf(host)];
  const local = orderThrough(cluster.addressOf(host));
  await local.waitForService();
  await reportPause(`${fault} of ${host} (${role})`, async () => {
    const end = await injectors[fault](swarm, host);
    try {
      await database.waitForCopies(othersThan(host), options);
      await customers.waitForService();
    } finally {
      await end();
    }
    await database.waitForCopies(swarm.hosts, options);
    await local.waitForService();
  });
  local.stop();
}

const victims = ['the primary', ...inSoakTier(['node1', 'node2', 'node3'])];

test.each(victims.flatMap((victim) => FAULTS.map((fault) => [fault, victim] as const)))(
  'loses no order in a %s of %s',
  async (fault, victim) => {
    const { primary } = await database.waitForCopies();
    await survive(fault, victim === 'the primary' ? primary : victim);
    expect(await lostOrders()).toEqual([]);
  },
);

const overlaps = [
  // It continues with an outdated view of the lock, while the standby is being promoted.
  { cause: 'takeover from a Patroni that resumes immediately', isFrozen: true, isAlarmed: true, thaws: true },
  ...inSoakTier([
    { cause: 'frozen Patroni', isFrozen: true, isAlarmed: false, thaws: false },
    { cause: 'false alarm', isFrozen: false, isAlarmed: true, thaws: false },
    { cause: 'false alarm about a frozen Patroni', isFrozen: true, isAlarmed: true, thaws: false },
  ]),
];

test.each(overlaps)(
  'loses no order while two primaries run after a $cause',
  async ({ cause, isFrozen, isAlarmed, thaws }) => {
    const { primary, standbys } = await database.waitForCopies();
    const signal = (name: string) =>
      database.exec(primary, `kill -${name} $(grep -lx patroni /proc/[0-9]*/comm | cut -d / -f 3)`);
    // Ruche stops sending orders there, so this writer is inside the container.
    const insert = "INSERT INTO orders (item) VALUES ('direct-' || gen_random_uuid()) RETURNING item";
    const direct = database.exec(primary, `printf '%s\\n' "${insert} \\watch 0.05" | psql -qAt || true`);
    const alarm = `cd /opt/member; python3 -c "import failover; failover.take_lock('${await database.exec(primary, 'hostname')}')" 2>&1`;
    const [synchronous = '', other = ''] = standbys;
    await reportPause(cause, async () => {
      expect(await database.exec(other, alarm)).toBe('');
      if (isFrozen) await signal('STOP');
      if (isAlarmed) expect(await database.exec(synchronous, alarm)).toContain('taking over');
      if (thaws) await signal('CONT');
      await database.waitForCopies(othersThan(primary)).finally(() => signal('CONT'));
    });
    const acknowledged = (await direct).split('\n').filter(Boolean);
    expect(acknowledged.length).toBeGreaterThan(0);
    expect(await lostOrders()).toEqual([]);
    const stored = await database.query(primary, "SELECT item FROM orders WHERE item LIKE 'direct-%'");
    expect(acknowledged.filter((item) => !stored.includes(item))).toEqual([]);
  },
);

test("etcd's peer port responds only to a member's certificate", async () => {
  const request = (setUp: string) =>
    database.exec(
      BUILDER,
      `cd /opt/member; python3 -c "
import ssl, urllib.request, certificates, store
context = ssl._create_unverified_context()
${setUp}
print(urllib.request.urlopen(store.peer_url('db-2') + '/members', context=context).read())"`,
    );
  expect(await request('context.load_cert_chain(certificates.CERTIFICATE, certificates.KEY)')).toContain('peerURLs');
  await expect(request('')).rejects.toThrow(/CERTIFICATE_REQUIRED|EOF occurred|reset by peer|Broken pipe/);
});

test('copies the database again after a power failure during pg_rewind', async () => {
  const { primary, standbys } = await database.waitForCopies();
  const [, victim = ''] = standbys;
  await database.query(primary, 'CREATE TABLE rewound AS SELECT 1 AS id; CHECKPOINT');
  await expect.poll(() => database.query(victim, 'SELECT id FROM rewound')).toBe('1');
  await database.query(victim, 'CHECKPOINT');
  const table = await database.query(victim, "SELECT pg_relation_filepath('rewound')");
  // The new control file has reached the disk, and a table has not.
  await database.exec(victim, `cd $PGDATA; echo earlier > /data/rewinding; touch backup_label; : > ${table}`);
  const powerOn = await injectors['power failure'](swarm, victim);
  await powerOn();
  expect(await lostOrders()).toEqual([]);
  expect(await database.query(victim, 'SELECT id FROM rewound')).toBe('1');
});

test('frees connections for the standbys when waiting commits have taken all, and acknowledges none of those', async () => {
  const { primary, standbys } = await database.waitForCopies();
  const receivers = await Array.fromAsync(standbys, (host) =>
    database.query(host, 'SELECT pid FROM pg_stat_wal_receiver'),
  );
  const signalReceivers = (name: string) =>
    Promise.all(standbys.map((host, index) => database.exec(host, `kill -${name} ${receivers[index]}`)));
  const insert = `PGPASSWORD=$(cat /run/secrets/db_password) psql -h 127.0.0.1 -c "INSERT INTO orders (item) VALUES ('blocked-$i')"`;
  const output = () => database.exec(primary, 'cat /tmp/blocked');
  await signalReceivers('STOP');
  try {
    await database.exec(primary, `for i in $(seq 110); do ${insert} >>/tmp/blocked 2>&1 & done`);
    await expect.poll(output).toContain('too many clients');
    await expect.poll(output).toContain('terminating connection');
    await expect.poll(() => database.query(primary, 'SELECT 1')).toBe('1');
    expect(await output()).not.toContain('INSERT 0 1');
  } finally {
    await signalReceivers('CONT');
  }
  await customers.waitForService();
  expect(await lostOrders()).toEqual([]);
});

test('applies new settings with one switchover', soakOnly, async () => {
  const before = await database.waitForCopies();
  await edit(join(directory, 'postgres/settings.yaml'), 'max_connections: 100', 'max_connections: 120');
  await reportPause('update', deploy);
  expect((await database.waitForCopies()).timeline).toBe(before.timeline + 1);
  for (const host of swarm.hosts) expect(await database.query(host, 'SHOW max_connections')).toBe('120');
  expect(await lostOrders()).toEqual([]);
});

test('makes an update wait while a member is down, and releases web meanwhile', async () => {
  const before = await database.waitForCopies();
  const victim = before.standbys.find((host) => host !== BUILDER) ?? expect.unreachable();
  const survivors = () => Array.fromAsync(othersThan(victim), (host) => database.container(host));
  const updateStatus = () =>
    docker('service inspect shop_db --format {{.UpdateStatus.State}}:{{.UpdateStatus.Message}}');
  const containers = await survivors();
  await reportPause('power failure of a standby', () => injectors['power failure'](swarm, victim));
  await expect.poll(() => docker(`node inspect ${victim} --format {{.Status.State}}`)).toBe('down');

  await reportPause('blocked update and release', async () => {
    await edit(join(directory, 'postgres/settings.yaml'), 'shared_buffers: 128MB', 'shared_buffers: 96MB');
    await deploy('--detach', 'db');
    await expect.poll(updateStatus).toMatch(/^updating:.*wait/);
    await writeFile(join(directory, 'VERSION'), 'next');
    expect(await deploy()).toContain('still runs an earlier version');
  });
  expect(await ruche('exec -n shop_web cat VERSION')).toBe('next');
  expect(await updateStatus()).toMatch(/^updating:.*wait/);
  expect(await survivors()).toEqual(containers);

  await reportPause('resumed update', async () => {
    await swarm.start(victim);
    await waitFor('the update ends', async () => (await updateStatus()).startsWith('completed'), RECOVERY_TIMEOUT_MS);
  });
  for (const host of swarm.hosts) expect(await database.query(host, 'SHOW shared_buffers')).toBe('96MB');
  expect((await database.waitForCopies()).timeline).toBe(before.timeline + 1);
  expect(await lostOrders()).toEqual([]);
});

test('finds lost orders with asynchronous replication', soakOnly, async () => {
  const options = { isSynchronous: false };
  await database.exec(BUILDER, 'patronictl edit-config --force --quiet --set synchronous_mode=false');
  const { primary } = await database.waitForCopies(swarm.hosts, options);
  await survive('partition', primary, options);
  const lost = await lostOrders(options);
  log(`lost ${lost.length} of ${allCustomers.flatMap((group) => group.acknowledged).length} acknowledged orders`);
  expect(lost.length).toBeGreaterThan(0);
});
