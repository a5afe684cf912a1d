// Runs the tutorial's shop under load while nodes fail at random. See "Run the game day" in docs/testing.md.
import { readFile, writeFile } from 'node:fs/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import type { Autoscaling, BackupStatus, ScheduledJobInfo } from '../../../src/contract/index.ts';
import { SeededRandom } from '../../support/base/seeded-random.ts';
import { log, prepareLab } from '../../support/game-day/cluster.ts';
import { Customers } from '../../support/game-day/customers.ts';
import { injectFaults } from '../../support/game-day/faults.ts';
import { MINUTE_MS, parseSettings, planFaults } from '../../support/game-day/plan.ts';
import { keepReleasing, release } from '../../support/game-day/releases.ts';
import { Shop } from '../../support/game-day/shop.ts';
import { findLeaks, sampleUsage, usageReport } from '../../support/game-day/usage.ts';
import * as verdicts from '../../support/game-day/verdicts.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { Registers } from '../../support/registers.ts';

const { minutes: MINUTES, seed: SEED } = parseSettings(process.env.GAME_DAY_MINUTES, process.env.SEED);

/** The load alternates between a rush and a quiet period of this length. */
const WAVE_MS = 90_000;
const REGISTER_PAUSE_MS = 500;
const RECOVERY = { timeout: 5 * MINUTE_MS, interval: 2_000 };
/** The daemons' logs and the records of the last run stay here. */
const OUTPUT_DIRECTORY = 'dist/game-day/shop';

const options = { ...requiresPostgres, timeout: (MINUTES + 40) * MINUTE_MS };

test('the shop loses no write and recovers without help while nodes fail at random', options, async () => {
  log(`game day: SEED=${SEED} GAME_DAY_MINUTES=${MINUTES}`);
  const shop = await Shop.deploy(await prepareLab(OUTPUT_DIRECTORY));
  const { swarm } = shop;
  log(`${shop.sparedHosts.join(' and ')} are never restarted`);

  const customers = new Customers(swarm.lab, shop.floatingAddress, await shop.rucheOk(['ingress', 'ca']));
  const registers = new Registers(new Map(swarm.managers.map((host) => [host, swarm.socketOf(host)])), SEED);
  const [faultsEnded, loadEnded] = [new AbortController(), new AbortController()];
  onTestFinished(() => {
    faultsEnded.abort();
    loadEnded.abort();
    customers.close();
  });
  const faults: verdicts.InjectedFault[] = [];
  const releases: verdicts.Release[] = [];
  const series = new Map<string, verdicts.Usage>();
  const { acknowledged, failures } = customers;
  const blame = (failure: verdicts.FailedRequest) => verdicts.blame(failure, faults);
  const loadStartedAt = Date.now();
  // A run that ends early gets its report too.
  onTestFinished(async () => {
    const usage = [...series.values()];
    await writeFile(`${OUTPUT_DIRECTORY}/records.json`, JSON.stringify({ faults, failures, releases, usage }));
    const failedPercent = (100 * failures.length) / (failures.length + acknowledged.length);
    const endedAt = Math.max(loadStartedAt, failures.at(-1)?.endedAt ?? 0, acknowledged.at(-1)?.acknowledgedAt ?? 0);
    const outageMs = verdicts.longestOutage(acknowledged, { startedAt: loadStartedAt, endedAt });
    const lines = [
      `SEED=${SEED}: ${faults.length} faults, ${releases.length} releases, ${acknowledged.length} acknowledged orders`,
      `${failedPercent.toFixed(2)}% of the requests failed, and the longest outage took ${(outageMs / 1000).toFixed(1)} s`,
      `Cluster reads and writes: ${registers.summary()}`,
      `${failures.length} failed requests by cause:`,
      ...verdicts.tally(failures.map(({ cause }) => cause)),
      'By fault and cause:',
      ...verdicts.tally(failures.map((failure) => `${blame(failure)}: ${failure.cause}`)),
      ...usageReport(usage, MINUTES),
    ];
    log(lines.join('\n'));
  });

  const load = customers.run(loadEnded.signal);
  const injections = planFaults(SEED, MINUTES * MINUTE_MS).map((sequence) => injectFaults(shop, sequence, faults));
  await Promise.all([
    Promise.all(injections).finally(() => faultsEnded.abort()),
    keepReleasing(shop, new SeededRandom(SEED), releases, faultsEnded.signal),
    sampleUsage(shop, series, faultsEnded.signal),
    alternateLoad(customers, faultsEnded.signal),
    // A client waits for a paused manager, so a second one keeps writing to the others.
    registers.runClient(faultsEnded.signal, REGISTER_PAUSE_MS),
    registers.runClient(faultsEnded.signal, REGISTER_PAUSE_MS),
  ]);

  // These checks are soft, so that one long run shows all of its problems.
  expect.soft(verdicts.releaseViolations(releases)).toEqual([]);
  expect.soft(findLeaks([...series.values()], MINUTES), 'resources that keep growing').toEqual([]);

  const lastFaultAt = Math.max(...faults.map(({ endedAt }) => endedAt));
  await expectRecovery(shop, customers, verdicts.currentVersion(releases));
  await expectSchedulesRun(shop, lastFaultAt);
  await registers.readAll();
  expect.soft(registers.managersWithoutWrites()).toEqual([]);
  expect.soft(registers.history.violations()).toEqual([]);

  log('the recovered cluster must scale up, and deploy without a failed request');
  const recoveredAt = Date.now();
  customers.demand = 'rush';
  const last = await release(shop, 'node1', releases.length + 2);
  expect.soft(last.exitStatus, 'the exit status of the last release').toBe(0);
  await expect.poll(async () => (await autoscaling(shop)).Replicas, RECOVERY).toBeGreaterThan(2);
  expect.soft(await customers.servedVersions((await autoscaling(shop)).Max)).toEqual([String(last.version)]);
  loadEnded.abort();
  await load;
  const isUnexplained = (failure: verdicts.FailedRequest) =>
    failure.startedAt > recoveredAt || blame(failure) === verdicts.NO_FAULT;
  const unexplained = failures.filter(isUnexplained).map(({ startedAt, cause }) => `${minuteOf(startedAt)} ${cause}`);
  expect.soft(verdicts.tally(unexplained), 'requests that failed without a fault').toEqual([]);

  const stored = await customers.readOrders();
  expect.soft(verdicts.lostRows(acknowledged, stored), 'lost orders').toEqual([]);
  expect.soft(verdicts.repeatedItems(stored), 'repeated orders').toEqual([]);
  await expectBackupsRestore(shop, acknowledged);
});

async function alternateLoad(customers: Customers, signal: AbortSignal): Promise<void> {
  const startedAt = Date.now();
  while (!signal.aborted) {
    const wave = Math.floor((Date.now() - startedAt) / WAVE_MS);
    customers.demand = wave % 2 === 0 ? 'rush' : 'quiet';
    await delay(1_000);
  }
  customers.demand = 'quiet';
}

const minuteOf = (time: number) => new Date(time).toISOString().slice(11, 16);
const autoscaling = (shop: Shop) => shop.get<Autoscaling>('/ruche/v1/services/shop_web/autoscale');

/** Waits until every manager reports a healthy cluster, and the nodes run exactly the tasks that a quiet shop needs. */
async function expectRecovery(shop: Shop, customers: Customers, version: number): Promise<void> {
  for (const manager of shop.swarm.managers) await expect.poll(() => shop.problems(manager), RECOVERY).toBe('');
  log('the cluster is healthy');

  await expect
    .poll(() => shop.runningServices(), RECOVERY)
    .toEqual(['shop_db', 'shop_db', 'shop_db', 'shop_web', 'shop_web']);
  const { Max, Decisions } = await autoscaling(shop);
  log(`autoscaling: ${Decisions.map(({ From, To }) => `${From} -> ${To}`).join(', ')}`);
  expect.soft(await customers.servedVersions(Max)).toEqual([String(version)]);
}

/** Waits for a scheduled job run and a scheduled backup that start after `since` and succeed. */
async function expectSchedulesRun(shop: Shop, since: number): Promise<void> {
  const readLastRun = async () => {
    const { Runs } = await shop.get<ScheduledJobInfo>('/ruche/v1/services/shop_report/runs');
    return Date.parse(Runs.findLast(({ State }) => State === 'succeeded')?.StartedAt ?? '');
  };
  const readLastBackup = async () => {
    const backups = await shop.get<BackupStatus[]>('/ruche/v1/backups');
    return Date.parse(backups.find(({ Name }) => Name === 'shop_db')?.SucceededAt ?? '');
  };
  await expect.poll(readLastRun, RECOVERY).toBeGreaterThan(since);
  await expect.poll(readLastBackup, RECOVERY).toBeGreaterThan(since);
}

/** Checks that each snapshot has the orders from before its start, and restores the last one. */
async function expectBackupsRestore(shop: Shop, acknowledged: readonly verdicts.AcknowledgedRow[]): Promise<void> {
  const listing = await shop.rucheOk(['volume', 'snapshot', 'ls', 'shop_db', '--json']);
  const snapshots = JSON.parse(listing) as Array<{ ID: string; Time: string }>;
  let last = { ID: '', orderCount: 0 };
  for (const { ID, Time } of snapshots.toSorted((a, b) => Date.parse(a.Time) - Date.parse(b.Time))) {
    await shop.rucheOk(['volume', 'restore', 'shop_db', '--snapshot', ID, '--output', shop.path(ID)]);
    const dump = await readFile(shop.path(ID), 'utf8');
    const orders = verdicts.ordersInDump(dump);
    const earlier = acknowledged.filter(({ acknowledgedAt }) => acknowledgedAt < Date.parse(Time));
    expect.soft(orders && verdicts.lostRows(earlier, orders), `orders missing from snapshot ${ID}`).toEqual([]);
    last = { ID, orderCount: orders?.length ?? 0 };
  }
  await shop.rucheOk(['volume', 'restore', 'shop_db', '--snapshot', last.ID, '--yes']);
  const countOrders = () =>
    shop.rucheOk(['exec', '-n', 'shop_db', 'psql', '-Atc', 'SELECT count(*) FROM orders']).then(Number);
  expect(last.orderCount).toBeGreaterThan(0);
  await expect.poll(countOrders, RECOVERY).toBe(last.orderCount);
  log(`${snapshots.length} snapshots are checked, and the last one restores ${last.orderCount} orders`);
}
