// The tutorial's shop with the PostgreSQL recipe and a floating address. Customers order all the time, and each test prints their longest pause.
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import { injectors } from '../../support/game-day/faults.ts';
import { log } from '../../support/game-day/shop.ts';
import { FloatingCluster } from '../../support/ingress/floating-cluster.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { Customers } from '../../support/recipe/customers.ts';
import { Database, edit, RECOVERY_TIMEOUT_MS } from '../../support/recipe/database.ts';
import { importDebian, importShopImages } from '../../support/recipe/images.ts';
import { isSoak } from '../../support/tier.ts';

/** Each node has a web task, so a primary that is cut off still gets orders. */
const COMPOSE_FILE = `
name: shop
include: [postgres/compose.yaml]
services:
  web:
    build: .
    secrets: [db_password]
    depends_on:
      migrate: {condition: service_completed_successfully}
    labels: {ruche.probe.readiness: "http://:3000/"}
    deploy:
      mode: global
      labels: {ruche.http.host: shop.test, ruche.http.port: "3000", ruche.http.tls: "off"}
  migrate:
    build: .
    command: node migrate.js
    secrets: [db_password]
    depends_on:
      db: {condition: service_healthy}
`;
const FAULTS = ['power failure', 'partition', 'node pause'] as const;
/** It has the base images and the build cache. */
const BUILDER = 'node1';

let directory: string;
let swarm: LabSwarm;
let cluster: FloatingCluster;
let database: Database;
let customers: Customers;
const allCustomers: Customers[] = [];

const ruche = (line: string) => database.on(BUILDER).ruche(line);
const docker = (line: string) => database.on(BUILDER).docker(line);
const deploy = (...options: string[]) =>
  ruche([`deploy --yes --builder cluster -f ${directory}/compose.yaml`, ...options].join(' '));
const othersThan = (host: string) => swarm.hosts.filter((other) => other !== host);

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-failover-'));
  await cp('examples/shop', directory, { recursive: true });
  await edit(join(directory, 'server.js'), '{ query_timeout: 5000 }', '{ connectionTimeoutMillis: 0 }');
  await writeFile(join(directory, 'compose.yaml'), COMPOSE_FILE);
  swarm = await LabSwarm.up(`failover-${process.pid}`, { managers: 3, workers: 0, heartbeat: 'short' });
  cluster = new FloatingCluster(swarm);
  database = new Database(swarm);
  await importDebian(swarm.socketOf(BUILDER));
  await importShopImages(swarm.socketOf(BUILDER));
});
beforeAll(async () => {
  await ruche(`ingress enable --floating-address ${cluster.address}`);
  await ruche(`recipe add postgres --directory ${directory}/postgres`);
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

const victims = isSoak ? ['the primary', 'node1', 'node2', 'node3'] : ['the primary'];

test.each(
  victims.flatMap((victim) => FAULTS.map((fault) => [fault, victim] as const)),
)('loses no order in a %s of %s', async (fault, victim) => {
  const { primary } = await database.waitForCopies();
  await survive(fault, victim === 'the primary' ? primary : victim);
  expect(await lostOrders()).toEqual([]);
});

const overlaps = [
  { cause: 'frozen Patroni', isFrozen: true, isAlarmed: false },
  { cause: 'false alarm', isFrozen: false, isAlarmed: true },
  ...(isSoak ? [{ cause: 'false alarm about a frozen Patroni', isFrozen: true, isAlarmed: true }] : []),
];

test.each(overlaps)('loses no order while two primaries run after a $cause', async ({ cause, isFrozen, isAlarmed }) => {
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
    await database.waitForCopies(othersThan(primary)).finally(() => signal('CONT'));
  });
  const acknowledged = (await direct).split('\n').filter(Boolean);
  expect(acknowledged.length).toBeGreaterThan(0);
  expect(await lostOrders()).toEqual([]);
  const stored = await database.query(primary, "SELECT item FROM orders WHERE item LIKE 'direct-%'");
  expect(acknowledged.filter((item) => !stored.includes(item))).toEqual([]);
});

test('applies new settings with one switchover', async () => {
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
    await docker('service update --detach --force shop_db');
    await writeFile(join(directory, 'VERSION'), 'next');
    await deploy();
  });
  expect(await ruche('exec -n shop_web cat VERSION')).toBe('next');
  expect(await updateStatus()).toMatch(/^updating:.*wait/);
  expect(await survivors()).toEqual(containers);

  await reportPause('resumed update', async () => {
    await swarm.start(victim);
    await waitFor('the update ends', async () => (await updateStatus()).startsWith('completed'), RECOVERY_TIMEOUT_MS);
  });
  expect((await database.waitForCopies()).timeline).toBe(before.timeline + 1);
  expect(await lostOrders()).toEqual([]);
});

test('finds lost orders with asynchronous replication', async () => {
  const options = { isSynchronous: false };
  await database.exec(BUILDER, 'patronictl edit-config --force --quiet --set synchronous_mode=false');
  const { primary } = await database.waitForCopies(swarm.hosts, options);
  await survive('partition', primary, options);
  const lost = await lostOrders(options);
  log(`lost ${lost.length} of ${allCustomers.flatMap((group) => group.acknowledged).length} acknowledged orders`);
  expect(lost.length).toBeGreaterThan(0);
});
