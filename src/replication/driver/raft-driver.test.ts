// @slow

import { expect, test } from 'vitest';
import { TestCluster } from '../../../test/support/replication/driver.ts';
import { settle } from '../../../test/support/replication/fixtures.ts';
import { gateOnly } from '../../../test/support/skip.ts';
import { nodeObject, put } from '../../../test/support/store/fixtures.ts';
import { SimulatedDisk } from '../../../test/support/wal/simulated/index.ts';
import { type Entry, encodeEntry } from '../../store/index.ts';
import { encodeMessage } from './message-codec.ts';
import { CHUNK_TIMEOUT_MS } from './snapshot-receiver.ts';

const entry = (number: number, text = ''): Uint8Array => {
  const decoded: Entry = {
    version: 1,
    epoch: 1,
    storeTime: number,
    transactions: [{ preconditions: [], changes: [put('node', nodeObject({ labels: { text } }, number))] }],
  };
  return encodeEntry(decoded);
};

/** Starts a cluster that `n1` bootstraps and the other members join. */
async function startCluster(ids: readonly string[], limits?: { interval: number; slowFollowers: number }) {
  const cluster = new TestCluster(limits);
  const { log } = await cluster.start('n1');
  await cluster.waitFor(log.readBarrier());
  for (const id of ids.slice(1)) {
    await cluster.start(id);
    await cluster.changeMember('n1', id, 'learner');
    await cluster.changeMember('n1', id, 'voter');
  }
  return cluster;
}

const storeSummaries = (cluster: TestCluster) =>
  [...cluster.members].map(([id, { store }]) => `${id} ${store.count('node')} at ${store.storeTime}`);

test('a bootstrapped member leads immediately, and its commits survive a restart', async () => {
  const cluster = await startCluster(['n1']);
  const { log, disk } = cluster.get('n1');
  await cluster.waitFor(log.propose(entry(1)));
  const { term } = log.leadership();
  await cluster.waitFor(log.close());
  const restarted = await cluster.start('n1', disk.afterKill());
  await cluster.waitFor(restarted.log.readBarrier());
  expect(restarted.store.count('node')).toBe(1);
  expect(restarted.log.leadership()).toEqual({ role: 'leader', term: term + 1, leader: 'n1' });
});

test('a member that restarts with a partial log continues to join', async () => {
  const cluster = await startCluster(['n1']);
  const { log } = cluster.get('n1');
  for (let number = 1; number <= 5; number++) await cluster.waitFor(log.propose(entry(number, 'x'.repeat(100_000))));
  const { lastIndex: leaderLastIndex } = log.status();
  const joining = await cluster.start('n2');
  cluster.network.shouldDeliver = (_from, to, _lane, message) => {
    if (to === 'n2' && message.length > 100_000) cluster.network.partitioned.add('n2');
    return true;
  };
  log.changeMembers([{ member: 'n2', membership: 'learner' }]);
  await cluster.advance(1_000);
  const { lastIndex } = joining.log.status();
  expect(lastIndex).toBeGreaterThan(0);
  expect(lastIndex).toBeLessThan(leaderLastIndex);
  await cluster.waitFor(joining.log.close());
  await cluster.start('n2', joining.disk.afterKill());
  await cluster.advance(3_000);
  expect(cluster.get('n2').log.leadership().role).toBe('follower');
  cluster.network.shouldDeliver = () => true;
  cluster.network.partitioned.clear();
  await cluster.advance(3_000);
  expect(storeSummaries(cluster)).toEqual(['n1 5 at 5', 'n2 5 at 5']);
});

test('a proposal from the leader or a follower is applied locally when it resolves, and soon on all members', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  for (const [at, id] of ['n1', 'n2', 'n3'].entries()) {
    const { log, store, machine } = cluster.get(id);
    const { index } = await cluster.waitFor(log.propose(entry(at + 1)));
    expect(machine.takeOutcomes(index)).toEqual([{ applied: true, index }]);
    expect(store.count('node')).toBe(at + 1);
  }
  await cluster.advance(200);
  expect(storeSummaries(cluster)).toEqual(['n1 3 at 3', 'n2 3 at 3', 'n3 3 at 3']);
});

test('a follower learns of a commit after a short delay, or immediately if it proposed the entry', async () => {
  const cluster = await startCluster(['n1', 'n2']);
  await cluster.advance(200);
  const [leader, follower] = [cluster.get('n1'), cluster.get('n2')];
  const leaderProposal = leader.log.propose(entry(1));
  await settle(30);
  await leaderProposal;
  expect(follower.store.count('node')).toBe(0);
  cluster.clock.advance(5);
  await settle(30);
  expect(follower.store.count('node')).toBe(1);
  const followerProposal = follower.log.propose(entry(2));
  await settle(30);
  await followerProposal;
  expect(follower.store.count('node')).toBe(2);
});

test('under load, appends carry the commit index and no separate notices are sent', async () => {
  const cluster = await startCluster(['n1', 'n2']);
  await cluster.advance(200);
  const { log } = cluster.get('n1');
  const sent = cluster.network.sent.control;
  for (let number = 1; number <= 10; number++) {
    const leaderProposal = log.propose(entry(number));
    await settle(30);
    await leaderProposal;
  }
  expect(cluster.get('n2').store.count('node')).toBe(9);
  expect(cluster.network.sent.control - sent).toBe(20);
});

test('a follower does not forward a leader-only proposal', async () => {
  const cluster = await startCluster(['n1', 'n2']);
  await expect(cluster.get('n2').log.propose(entry(1), true)).rejects.toMatchObject({ code: 'not-leader' });
  await cluster.waitFor(cluster.get('n1').log.propose(entry(1), true));
  expect(cluster.get('n1').store.count('node')).toBe(1);
});

test('a read on a follower sees all earlier commits', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const follower = cluster.get('n3');
  await cluster.waitFor(cluster.get('n1').log.propose(entry(1)));
  await cluster.waitFor(follower.log.readBarrier());
  expect(follower.store.count('node')).toBe(1);
});

test('a partitioned leader reports outcome-unknown, and its entry is overwritten when it rejoins', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const old = cluster.get('n1');
  cluster.network.partitioned.add('n1');
  const lost = old.log.propose(entry(1));
  await expect(cluster.waitFor(lost)).rejects.toMatchObject({ code: 'outcome-unknown' });
  expect(old.log.leadership().role).not.toBe('leader');
  await expect(old.log.propose(entry(2))).rejects.toMatchObject({ code: 'no-leader' });
  await expect(cluster.waitFor(old.log.readBarrier())).rejects.toMatchObject({ code: 'no-leader' });
  const next = cluster.leader() ?? '';
  await cluster.waitFor(cluster.get(next).log.propose(entry(3)));
  cluster.network.partitioned.clear();
  await cluster.advance(3_000);
  expect(storeSummaries(cluster)).toEqual(['n1 1 at 3', 'n2 1 at 3', 'n3 1 at 3']);
});

test('a fail-fast read waits through an election but fails as soon as quorum is lost', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n3');
  cluster.network.partitioned.add('n1');
  await cluster.waitFor(log.readBarrier(true));
  const leader = cluster.leader() ?? '';
  cluster.network.partitioned.add(leader === 'n2' ? 'n2' : 'n3');
  const startedAt = cluster.clock.now();
  await expect(cluster.waitFor(log.readBarrier(true))).rejects.toMatchObject({ code: 'no-leader' });
  expect(cluster.clock.now() - startedAt).toBeLessThan(5_000);
  const waitingRead = log.readBarrier();
  await expect(log.readBarrier(true)).rejects.toMatchObject({ code: 'no-leader' });
  cluster.network.partitioned.clear();
  await cluster.waitFor(waitingRead);
  await cluster.waitFor(log.readBarrier(true));
});

test('a duplicated forwarded proposal is appended once', async () => {
  const cluster = await startCluster(['n1', 'n2']);
  const { network } = cluster;
  const before = cluster.get('n1').log.status().lastIndex;
  const duplicator = network.transport('n2');
  network.shouldDeliver = (from, _to, _lane, message) => {
    if (from !== 'n2') return true;
    network.shouldDeliver = () => true;
    duplicator.send('n1', 'control', message);
    return true;
  };
  await cluster.waitFor(cluster.get('n2').log.propose(entry(1)));
  await cluster.advance(300);
  expect(cluster.get('n1').log.status().lastIndex).toBe(before + 1);
});

test('the leader does not append a forwarded proposal that it cannot apply', async () => {
  const cluster = await startCluster(['n1', 'n2']);
  const { lastIndex } = cluster.get('n1').log.status();
  const command = new TextEncoder().encode('from a later version');
  const proposal = encodeMessage({ kind: 'propose', incarnation: 1, requestId: 1, command });
  cluster.network.transport('n2').send('n1', 'control', proposal);
  await cluster.advance(1_000);
  expect(cluster.get('n1').log.status().lastIndex).toBe(lastIndex);
  expect([...cluster.members.values()].flatMap(({ fatal }) => fatal)).toEqual([]);
});

test('a lagging follower installs a snapshot and keeps it across a restart', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3'], { interval: 10, slowFollowers: 2 });
  cluster.network.partitioned.add('n3');
  for (let number = 1; number <= 35; number++) await cluster.waitFor(cluster.get('n1').log.propose(entry(number)));
  expect(cluster.network.sent.bulk).toBe(0);
  cluster.network.partitioned.clear();
  await cluster.advance(5_000);
  const lagging = cluster.get('n3');
  expect(cluster.network.sent.bulk).toBeGreaterThan(0);
  expect(lagging.logger.events).toContain('info snapshot installed');
  expect([lagging.store.count('node'), lagging.fatal]).toEqual([35, []]);
  const { disk } = lagging;
  await cluster.waitFor(lagging.log.close());
  const restarted = await cluster.start('n3', disk.afterKill());
  await cluster.advance(1_000);
  expect(restarted.store.count('node')).toBe(35);
  expect(restarted.log.status().configuration.voters).toEqual(['n1', 'n2', 'n3']);
});

test(
  'a follower with a full disk retries the snapshot slowly, and installs it once there is space',
  gateOnly,
  async () => {
    const cluster = await startCluster(['n1', 'n2', 'n3'], { interval: 300, slowFollowers: 2 });
    cluster.network.partitioned.add('n3');
    for (let number = 1; number <= 600; number++) await cluster.waitFor(cluster.get('n1').log.propose(entry(number)));
    const { disk, logger, store } = cluster.get('n3');
    disk.faults = { capacityBytes: disk.usedBytes };
    cluster.network.partitioned.clear();
    // Cap the chunks so that a retransmission storm fails the test instead of hanging it.
    cluster.network.shouldDeliver = () => cluster.network.sent.bulk < 1_000;
    await cluster.advance(10_000);
    expect(logger.events).toContain('warn failed to install snapshot');
    expect(cluster.network.sent.bulk).toBeLessThan(100);
    disk.faults = {};
    await cluster.advance(10_000);
    expect(store.count('node')).toBe(600);
  },
);

test('a member that lost its disk receives the whole log again', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  for (const number of [1, 2, 3]) await cluster.waitFor(log.propose(entry(number)));
  await cluster.waitFor(cluster.get('n3').log.close());
  const { log: restarted, store } = await cluster.start('n3', new SimulatedDisk());
  await cluster.waitFor(log.propose(entry(4)));
  await cluster.waitFor(restarted.readBarrier());
  expect(store.count('node')).toBe(4);
  expect(log.status().others.find(({ id }) => id === 'n3')?.match).toBe(log.status().lastIndex);
});

test('a leader that shuts down transfers leadership promptly', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  const closing = log.close();
  await cluster.advance(200);
  await closing;
  expect(['n2', 'n3']).toContain(cluster.leader());
});

test('a disk failure stops only the affected member', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const { disk, fatal, log } = cluster.get('n1');
  disk.faults = { failSync: 'batch' };
  const lost = expect(log.propose(entry(1))).rejects.toMatchObject({ code: 'outcome-unknown' });
  await cluster.advance(3_000);
  await lost;
  expect(fatal).not.toEqual([]);
  expect(log.leadership().role).toBe('follower');
  expect(['n2', 'n3']).toContain(cluster.leader());
});

test('a leader with a full disk commits through its followers, and writes once there is space', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const { disk, fatal, log, logger } = cluster.get('n1');
  disk.faults = { capacityBytes: disk.usedBytes };
  for (let number = 1; number <= 30; number++) await cluster.waitFor(log.propose(entry(number)));
  expect(logger.events).toContain('warn failed to write the Raft log');
  disk.faults = {};
  await cluster.advance(3_000);
  expect(fatal).toEqual([]);
  await cluster.waitFor(log.close());
  const restarted = await cluster.start('n1', disk.afterKill());
  await cluster.advance(1_000);
  expect(restarted.store.count('node')).toBe(30);
});

test('a removed member no longer counts toward quorum, and the last voter cannot be removed', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  await cluster.changeMember('n1', 'n3', 'none');
  expect(log.status().configuration.voters).toEqual(['n1', 'n2']);
  cluster.network.partitioned.add('n3');
  await cluster.waitFor(log.propose(entry(1)));
  await cluster.changeMember('n1', 'n2', 'none');
  await expect(cluster.changeMember('n1', 'n1', 'none')).rejects.toMatchObject({ code: 'voters-none' });
});

test('the leader does not accept proposals from a member that is unaware of its removal', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3', 'n4']);
  const { log } = cluster.get('n4');
  // n4 can send but not receive.
  cluster.network.shouldDeliver = (_from, to) => to !== 'n4';
  cluster.get('n1').log.changeMembers([{ member: 'n4', membership: 'none' }]);
  await cluster.advance(200);
  const outcome = cluster.waitFor(log.propose(entry(9)));
  await expect(outcome).rejects.toMatchObject({ code: 'outcome-unknown' });
  expect(cluster.get('n1').store.count('node')).toBe(0);
});

test('a member that has learned of its removal acknowledges no entries, even if it is added again', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  await cluster.changeMember('n1', 'n3', 'none');
  await cluster.advance(1_000);
  await cluster.changeMember('n1', 'n3', 'learner');
  await cluster.advance(1_000);
  expect(() => log.changeMembers([{ member: 'n3', membership: 'voter' }])).toThrow(/n3/);
  expect(log.status().others.find(({ id }) => id === 'n3')?.match).toBe(0);
});

test('rejects removing a voter if the quorum would then need a member with a full disk', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  const { disk } = cluster.get('n2');
  disk.faults = { capacityBytes: disk.usedBytes };
  for (let number = 1; number <= 100; number++) await cluster.waitFor(log.propose(entry(number)));
  await cluster.advance(3_000);
  expect(() => log.changeMembers([{ member: 'n3', membership: 'none' }])).toThrow(/n2/);
  disk.faults = {};
  await cluster.advance(10_000);
  await cluster.changeMember('n1', 'n3', 'none');
  expect(log.status().configuration.voters).toEqual(['n1', 'n2']);
});

test('abandons a stalled incoming snapshot and deletes its partial file', gateOnly, async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3'], { interval: 300, slowFollowers: 2 });
  cluster.network.partitioned.add('n3');
  for (let number = 1; number <= 600; number++) await cluster.waitFor(cluster.get('n1').log.propose(entry(number)));
  const { disk, store } = cluster.get('n3');
  const hasPartialSnapshot = async () => (await disk.list()).some((name) => name.startsWith('incoming'));
  cluster.network.partitioned.clear();
  let chunks = 0;
  cluster.network.shouldDeliver = (_from, to, lane) => to !== 'n3' || lane !== 'bulk' || ++chunks <= 2;
  await cluster.advance(5_000);
  expect(await hasPartialSnapshot()).toBe(true);
  await cluster.advance(CHUNK_TIMEOUT_MS);
  expect(await hasPartialSnapshot()).toBe(false);
  cluster.network.shouldDeliver = () => true;
  // The leader's retransmissions back off.
  await cluster.advance(CHUNK_TIMEOUT_MS);
  expect(store.count('node')).toBe(600);
});

test('a member with a full disk can shut down while it receives a snapshot', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3'], { interval: 10, slowFollowers: 2 });
  const { log, disk } = cluster.get('n3');
  // There is space for a snapshot but not for a WAL segment.
  disk.faults = { capacityBytes: disk.usedBytes + 3_000 };
  for (let number = 1; number <= 30; number++) await cluster.waitFor(cluster.get('n1').log.propose(entry(1)));
  cluster.network.partitioned.add('n3');
  for (let number = 1; number <= 30; number++) await cluster.waitFor(cluster.get('n1').log.propose(entry(1)));
  cluster.network.partitioned.clear();
  await cluster.advance(5_000);
  expect(cluster.get('n1').log.status().others).toMatchObject([{}, { id: 'n3', state: 'snapshot' }]);
  await cluster.waitFor(log.close());
});

test('a read that is waiting for a leader fails when the member stops', async () => {
  const cluster = await startCluster(['n1', 'n2']);
  const { log } = cluster.get('n2');
  cluster.network.partitioned.add('n1');
  await cluster.advance(3_000);
  const reading = expect(log.readBarrier()).rejects.toMatchObject({ code: 'manager-stopping' });
  await settle();
  await cluster.waitFor(log.close());
  await reading;
  await expect(log.propose(entry(1))).rejects.toMatchObject({ code: 'manager-stopping' });
});

test('members of different epochs ignore each other, and the earlier epoch is notified of the later one', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  const laterEpochReports = new Set<string>();
  for (const { log } of cluster.members.values()) await cluster.waitFor(log.close());
  const recovered = await cluster.start('n1', cluster.get('n1').disk.afterKill(), false, {
    forceNewCluster: true,
    epoch: 2,
  });
  await cluster.waitFor(recovered.log.readBarrier());
  await cluster.waitFor(recovered.log.propose(entry(1)));
  for (const id of ['n2', 'n3'])
    await cluster.start(id, cluster.get(id).disk.afterKill(), false, {
      epoch: 1,
      onLaterEpoch: (by) => laterEpochReports.add(`${id} ${by}`),
    });
  await cluster.advance(5_000);
  for (const number of [7, 8]) await cluster.waitFor(cluster.get('n2').log.propose(entry(number)));

  await cluster.changeMember('n1', 'n2', 'learner');
  await cluster.advance(3_000);
  expect(recovered.log.status().others).toMatchObject([{ id: 'n2', match: 0, isActive: false }]);
  expect(storeSummaries(cluster)).toEqual(['n1 1 at 1', 'n2 2 at 8', 'n3 2 at 8']);
  expect([...laterEpochReports]).toEqual(['n2 n1']);

  // n3 still considers n2 a member and requests its vote.
  await cluster.waitFor(cluster.get('n2').log.close());
  await cluster.start('n2', new SimulatedDisk(), false, { epoch: 2 });
  await cluster.changeMember('n1', 'n2', 'voter');
  await cluster.advance(5_000);
  expect(storeSummaries(cluster)).toEqual(['n1 1 at 1', 'n2 1 at 1', 'n3 2 at 8']);
  expect(cluster.get('n3').log.leadership().leader).toBeUndefined();
});

test('retains the configured number of old snapshots, but none that is encrypted with a retired key', async () => {
  const cluster = new TestCluster({ interval: 2, slowFollowers: 0 });
  let hasNewKey = false;
  const snapshotOptions = { oldSnapshots: () => 2, isSnapshotRequested: () => hasNewKey };
  const { log, disk } = await cluster.start('n1', new SimulatedDisk(), true, snapshotOptions);
  await cluster.waitFor(log.readBarrier());
  const snapshots = async () => (await disk.list()).filter((name) => name.startsWith('snapshot-'));
  for (let number = 1; number <= 12; number++) await cluster.waitFor(log.propose(entry(number)));
  expect(await snapshots()).toHaveLength(3);
  hasNewKey = true;
  await cluster.waitFor(log.propose(entry(13)));
  expect(await snapshots()).toHaveLength(1);
});

test('followers keep connecting to the other voters before an election needs them', async () => {
  const cluster = await startCluster(['n1', 'n2', 'n3']);
  await cluster.advance(5_000);
  cluster.network.preconnected.clear();
  await cluster.advance(5_000);
  expect([...cluster.network.preconnected].sort()).toEqual(['n2 to n1', 'n2 to n3', 'n3 to n1', 'n3 to n2']);
});
