// @slow

import { expect, test } from 'vitest';
import { TestCluster } from '../../test/support/replication/driver.ts';
import { nodeObject, put } from '../../test/support/store/fixtures.ts';
import { SimulatedDisk } from '../../test/support/wal/simulated/index.ts';
import { DEFAULT_SNAPSHOT_INTERVAL } from '../model/index.ts';
import { encodeEntry } from '../store/index.ts';
import { snapshotLimits } from './snapshotter.ts';

const MIB = 1024 * 1024;
const NODE_BYTES = 10_000;
/** The log of a small state holds four entries. */
const minLogBytes = 4 * NODE_BYTES;

/** Starts or restarts a member with the small limit. */
const start = (cluster: TestCluster, id: string, disk = new SimulatedDisk()) =>
  cluster.start(id, disk, id === 'n1', { minLogBytes });

async function startLeader(): Promise<TestCluster> {
  const cluster = new TestCluster({ interval: DEFAULT_SNAPSHOT_INTERVAL, slowFollowers: 0 });
  const { log } = await start(cluster, 'n1');
  await cluster.waitFor(log.readBarrier());
  return cluster;
}

/** Writes each of the first `count` nodes in its own entry, and returns the total size of the entries. */
async function writeNodes(cluster: TestCluster, count: number): Promise<number> {
  let logBytes = 0;
  for (let number = 1; number <= count; number++) {
    const node = nodeObject({ labels: { text: String(number).padEnd(NODE_BYTES, 'x') } }, number);
    const transactions = [{ preconditions: [], changes: [put('node', node)] }];
    const bytes = encodeEntry({ version: 1, epoch: 1, storeTime: 1, transactions });
    await cluster.waitFor(cluster.get('n1').log.propose(bytes));
    logBytes += bytes.length;
  }
  await cluster.advance(500);
  return logBytes;
}

const snapshotCount = (cluster: TestCluster, id: string) =>
  cluster.get(id).logger.events.filter((event) => event === 'info snapshot written').length;

test.each([8, 40])('snapshots write about one byte for each byte of log, with %i nodes', async (nodes) => {
  const cluster = await startLeader();
  await writeNodes(cluster, nodes);
  await writeNodes(cluster, nodes);
  const before = snapshotCount(cluster, 'n1');
  let logBytes = 0;
  for (let round = 0; round < 4; round++) logBytes += await writeNodes(cluster, nodes);
  const snapshotBytes = (snapshotCount(cluster, 'n1') - before) * nodes * NODE_BYTES;
  expect(snapshotBytes / logBytes).toBeGreaterThan(0.7);
  expect(snapshotBytes / logBytes).toBeLessThan(1.3);
});

/** Writes entries until the leader has just taken a snapshot of 40 nodes. */
async function startWithLargeSnapshot(): Promise<TestCluster> {
  const cluster = await startLeader();
  await writeNodes(cluster, 40);
  const before = snapshotCount(cluster, 'n1');
  for (let write = 0; write < 50 && snapshotCount(cluster, 'n1') === before; write++) await writeNodes(cluster, 1);
  expect(snapshotCount(cluster, 'n1')).toBe(before + 1);
  return cluster;
}

test('a restarted member knows the size of its snapshot, and counts its recovered log once', async () => {
  const cluster = await startWithLargeSnapshot();
  await writeNodes(cluster, 20);
  const { log, disk } = cluster.get('n1');
  await cluster.waitFor(log.close());
  const restarted = await start(cluster, 'n1', disk.afterKill());
  await cluster.waitFor(restarted.log.readBarrier());
  await writeNodes(cluster, 10);
  expect(snapshotCount(cluster, 'n1')).toBe(0);
  await writeNodes(cluster, 15);
  expect(snapshotCount(cluster, 'n1')).toBe(1);
});

test('a new member knows the size of the snapshot that it received', async () => {
  const cluster = await startWithLargeSnapshot();
  const { logger } = await start(cluster, 'n2');
  await cluster.changeMember('n1', 'n2', 'learner');
  await cluster.advance(5_000);
  expect(logger.events).toContain('info snapshot installed');
  await writeNodes(cluster, 30);
  expect(snapshotCount(cluster, 'n2')).toBe(0);
  await writeNodes(cluster, 15);
  expect(snapshotCount(cluster, 'n2')).toBe(1);
});

test.each([
  { stateMib: 0, interval: 10_000, maxEntries: 10_000, maxMib: 64 },
  { stateMib: 64, interval: 10_000, maxEntries: 10_000, maxMib: 64 },
  { stateMib: 320, interval: 10_000, maxEntries: 50_000, maxMib: 320 },
  { stateMib: 320, interval: 500, maxEntries: 500, maxMib: 320 },
  { stateMib: 320, interval: 20_000, maxEntries: 20_000, maxMib: 320 },
])(
  'with $stateMib MiB of state and an interval of $interval, a snapshot is due after $maxEntries entries or $maxMib MiB',
  ({ stateMib, interval, maxEntries, maxMib }) => {
    expect(snapshotLimits(stateMib * MIB, interval)).toEqual({ maxEntries, maxBytes: maxMib * MIB });
  },
);
