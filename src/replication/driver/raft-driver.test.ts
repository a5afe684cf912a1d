import { expect, test } from 'vitest';
import { TestCluster } from '../../../test/support/replication/driver.ts';
import { settle } from '../../../test/support/replication/fixtures.ts';
import { nodeObject, put } from '../../../test/support/store/fixtures.ts';
import { SimulatedDisk } from '../../../test/support/wal/simulated/index.ts';
import { type Entry, encodeEntry } from '../../store/index.ts';
import { encodeMessage } from './message-codec.ts';
import { ARRIVAL_PATIENCE_MS } from './snapshot-receiver.ts';

const entry = (number: number, text = ''): Uint8Array => {
  const made: Entry = {
    version: 1,
    epoch: 1,
    storeTime: number,
    transactions: [{ preconditions: [], changes: [put('node', nodeObject({ labels: { text } }, number))] }],
  };
  return encodeEntry(made);
};

/** `n1` begins the cluster, the others join it. */
async function clusterOf(ids: readonly string[], limits?: { interval: number; slowFollowers: number }) {
  const cluster = new TestCluster(limits);
  const { log } = await cluster.start('n1');
  await cluster.outcome(log.readBarrier());
  for (const id of ids.slice(1)) {
    await cluster.start(id);
    await cluster.change('n1', id, 'learner');
    await cluster.change('n1', id, 'voter');
  }
  return cluster;
}

const nodes = (cluster: TestCluster) =>
  [...cluster.members].map(([id, { store }]) => `${id} ${store.count('node')} at ${store.storeTime}`);

test('a founder leads alone at once, and what it commits is there after a restart', async () => {
  const cluster = await clusterOf(['n1']);
  const { log, disk } = cluster.get('n1');
  await cluster.outcome(log.propose(entry(1)));
  const { term } = log.leadership();
  await cluster.outcome(log.close());
  const again = await cluster.start('n1', disk.killed());
  await cluster.outcome(again.log.readBarrier());
  expect(again.store.count('node')).toBe(1);
  expect(again.log.leadership()).toEqual({ role: 'leader', term: term + 1, leader: 'n1' });
});

test('who restarts with a part of the log goes on joining', async () => {
  const cluster = await clusterOf(['n1']);
  const { log } = cluster.get('n1');
  for (let number = 1; number <= 5; number++) await cluster.outcome(log.propose(entry(number, 'x'.repeat(100_000))));
  const { lastIndex: whole } = log.status();
  const joining = await cluster.start('n2');
  cluster.network.passes = (_from, to, _lane, message) => {
    if (to === 'n2' && message.length > 100_000) cluster.network.cut.add('n2');
    return true;
  };
  log.changeMembers([{ member: 'n2', part: 'learner' }]);
  await cluster.pass(1_000);
  const { lastIndex } = joining.log.status();
  expect(lastIndex).toBeGreaterThan(0);
  expect(lastIndex).toBeLessThan(whole);
  await cluster.outcome(joining.log.close());
  await cluster.start('n2', joining.disk.killed());
  await cluster.pass(3_000);
  expect(cluster.get('n2').log.leadership().role).toBe('follower');
  cluster.network.passes = () => true;
  cluster.network.cut.clear();
  await cluster.pass(3_000);
  expect(nodes(cluster)).toEqual(['n1 5 at 5', 'n2 5 at 5']);
});

test('what the leader or a follower proposes is applied where it was proposed, and soon everywhere', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  for (const [at, id] of ['n1', 'n2', 'n3'].entries()) {
    const { log, store, machine } = cluster.get(id);
    const { index } = await cluster.outcome(log.propose(entry(at + 1)));
    expect(machine.takeOutcomes(index)).toEqual([{ applied: true, index }]);
    expect(store.count('node')).toBe(at + 1);
  }
  await cluster.pass(200);
  expect(nodes(cluster)).toEqual(['n1 3 at 3', 'n2 3 at 3', 'n3 3 at 3']);
});

test('a follower hears after a moment what is committed, and at once where it waits for that', async () => {
  const cluster = await clusterOf(['n1', 'n2']);
  await cluster.pass(200);
  const [leader, follower] = [cluster.get('n1'), cluster.get('n2')];
  const led = leader.log.propose(entry(1));
  await settle(30);
  await led;
  expect(follower.store.count('node')).toBe(0);
  cluster.clock.advance(5);
  await settle(30);
  expect(follower.store.count('node')).toBe(1);
  const followed = follower.log.propose(entry(2));
  await settle(30);
  await followed;
  expect(follower.store.count('node')).toBe(2);
});

test('under load the next entries bring that, and nothing else is sent', async () => {
  const cluster = await clusterOf(['n1', 'n2']);
  await cluster.pass(200);
  const { log } = cluster.get('n1');
  const sent = cluster.network.sent.control;
  for (let number = 1; number <= 10; number++) {
    const led = log.propose(entry(number));
    await settle(30);
    await led;
  }
  expect(cluster.get('n2').store.count('node')).toBe(9);
  expect(cluster.network.sent.control - sent).toBe(20);
});

test('what only the leader may decide is handed on by nobody', async () => {
  const cluster = await clusterOf(['n1', 'n2']);
  await expect(cluster.get('n2').log.propose(entry(1), true)).rejects.toMatchObject({ code: 'not-leader' });
  await cluster.outcome(cluster.get('n1').log.propose(entry(1), true));
  expect(cluster.get('n1').store.count('node')).toBe(1);
});

test('a read on a follower sees what was committed before it began', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const follower = cluster.get('n3');
  await cluster.outcome(cluster.get('n1').log.propose(entry(1)));
  await cluster.outcome(follower.log.readBarrier());
  expect(follower.store.count('node')).toBe(1);
});

test('a leader that is cut off can not say what became of its proposal, another leads, and its entry is gone when it is back', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const old = cluster.get('n1');
  cluster.network.cut.add('n1');
  const lost = old.log.propose(entry(1));
  await expect(cluster.outcome(lost)).rejects.toMatchObject({ code: 'outcome-unknown' });
  expect(old.log.leadership().role).not.toBe('leader');
  await expect(old.log.propose(entry(2))).rejects.toMatchObject({ code: 'no-leader' });
  await expect(cluster.outcome(old.log.readBarrier())).rejects.toMatchObject({ code: 'no-leader' });
  const next = cluster.leader() ?? '';
  await cluster.outcome(cluster.get(next).log.propose(entry(3)));
  cluster.network.cut.clear();
  await cluster.pass(3_000);
  expect(nodes(cluster)).toEqual(['n1 1 at 3', 'n2 1 at 3', 'n3 1 at 3']);
});

test('who waits for a read is told at once that there is no leader to expect, and waits through an election', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n3');
  cluster.network.cut.add('n1');
  await cluster.outcome(log.readBarrier(true));
  const leader = cluster.leader() ?? '';
  cluster.network.cut.add(leader === 'n2' ? 'n2' : 'n3');
  const begunAt = cluster.clock.now();
  await expect(cluster.outcome(log.readBarrier(true))).rejects.toMatchObject({ code: 'no-leader' });
  expect(cluster.clock.now() - begunAt).toBeLessThan(5_000);
  const patient = log.readBarrier();
  await expect(log.readBarrier(true)).rejects.toMatchObject({ code: 'no-leader' });
  cluster.network.cut.clear();
  await cluster.outcome(patient);
  await cluster.outcome(log.readBarrier(true));
});

test('a proposal that reaches the leader twice is made once', async () => {
  const cluster = await clusterOf(['n1', 'n2']);
  const { network } = cluster;
  const before = cluster.get('n1').log.status().lastIndex;
  const twice = network.transport('n2');
  network.passes = (from, _to, _lane, message) => {
    if (from !== 'n2') return true;
    network.passes = () => true;
    twice.send('n1', 'control', message);
    return true;
  };
  await cluster.outcome(cluster.get('n2').log.propose(entry(1)));
  await cluster.pass(300);
  expect(cluster.get('n1').log.status().lastIndex).toBe(before + 1);
});

test('what this leader can not apply does not come into its log, whoever proposes it', async () => {
  const cluster = await clusterOf(['n1', 'n2']);
  const { lastIndex } = cluster.get('n1').log.status();
  const command = new TextEncoder().encode('of a later version');
  const proposal = encodeMessage({ kind: 'propose', life: 1, ticket: 1, command });
  cluster.network.transport('n2').send('n1', 'control', proposal);
  await cluster.pass(1_000);
  expect(cluster.get('n1').log.status().lastIndex).toBe(lastIndex);
  expect([...cluster.members.values()].flatMap(({ fatal }) => fatal)).toEqual([]);
});

test('a follower that was away for long gets a snapshot in place of its own history, and keeps it over a restart', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3'], { interval: 10, slowFollowers: 2 });
  cluster.network.cut.add('n3');
  for (let number = 1; number <= 35; number++) await cluster.outcome(cluster.get('n1').log.propose(entry(number)));
  expect(cluster.network.sent.bulk).toBe(0);
  cluster.network.cut.clear();
  await cluster.pass(5_000);
  const away = cluster.get('n3');
  expect(cluster.network.sent.bulk).toBeGreaterThan(0);
  expect(away.notes.events).toContain('info snapshot installed');
  expect([away.store.count('node'), away.fatal]).toEqual([35, []]);
  const { disk } = away;
  await cluster.outcome(away.log.close());
  const again = await cluster.start('n3', disk.killed());
  await cluster.pass(1_000);
  expect(again.store.count('node')).toBe(35);
  expect(again.log.status().configuration.voters).toEqual(['n1', 'n2', 'n3']);
});

test('a follower whose disk has no room for a snapshot asks for it now and then, and gets it when there is room', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3'], { interval: 300, slowFollowers: 2 });
  cluster.network.cut.add('n3');
  for (let number = 1; number <= 600; number++) await cluster.outcome(cluster.get('n1').log.propose(entry(number)));
  const { disk, notes, store } = cluster.get('n3');
  disk.faults = { capacityBytes: disk.usedBytes };
  cluster.network.cut.clear();
  // Chunks that bring more chunks would leave no time to fail in.
  cluster.network.passes = () => cluster.network.sent.bulk < 1_000;
  await cluster.pass(10_000);
  expect(notes.events).toContain('warn snapshot not installed');
  expect(cluster.network.sent.bulk).toBeLessThan(100);
  disk.faults = {};
  await cluster.pass(10_000);
  expect(store.count('node')).toBe(600);
});

test('a member whose disk was lost gets all of the log anew', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  for (const number of [1, 2, 3]) await cluster.outcome(log.propose(entry(number)));
  await cluster.outcome(cluster.get('n3').log.close());
  const { log: again, store } = await cluster.start('n3', new SimulatedDisk());
  await cluster.outcome(log.propose(entry(4)));
  await cluster.outcome(again.readBarrier());
  expect(store.count('node')).toBe(4);
  expect(log.status().others.find(({ id }) => id === 'n3')?.match).toBe(log.status().lastIndex);
});

test('a leader that stops hands over, and the others go on within a moment', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  const closing = log.close();
  await cluster.pass(200);
  await closing;
  expect(['n2', 'n3']).toContain(cluster.leader());
});

test('a disk that fails ends its member alone', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const { disk, fatal, log } = cluster.get('n1');
  disk.faults = { failSync: 'batch' };
  const lost = expect(log.propose(entry(1))).rejects.toMatchObject({ code: 'outcome-unknown' });
  await cluster.pass(3_000);
  await lost;
  expect(fatal).not.toEqual([]);
  expect(log.leadership().role).toBe('follower');
  expect(['n2', 'n3']).toContain(cluster.leader());
});

test('a leader whose disk is full commits with the disks of the others, and writes when there is room', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const { disk, fatal, log, notes } = cluster.get('n1');
  disk.faults = { capacityBytes: disk.usedBytes };
  for (let number = 1; number <= 30; number++) await cluster.outcome(log.propose(entry(number)));
  expect(notes.events).toContain('warn log not written');
  disk.faults = {};
  await cluster.pass(3_000);
  expect(fatal).toEqual([]);
  await cluster.outcome(log.close());
  const again = await cluster.start('n1', disk.killed());
  await cluster.pass(1_000);
  expect(again.store.count('node')).toBe(30);
});

test('a member that is removed has no say any more, and the last can not be', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  await cluster.change('n1', 'n3', 'none');
  expect(log.status().configuration.voters).toEqual(['n1', 'n2']);
  cluster.network.cut.add('n3');
  await cluster.outcome(log.propose(entry(1)));
  await cluster.change('n1', 'n2', 'none');
  await expect(cluster.change('n1', 'n1', 'none')).rejects.toMatchObject({ code: 'voters-none' });
});

test('who was taken out while it was away changes nothing by way of the leader that it remembers', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3', 'n4']);
  const { log } = cluster.get('n4');
  // It hears no more, and can still speak.
  cluster.network.passes = (_from, to) => to !== 'n4';
  cluster.get('n1').log.changeMembers([{ member: 'n4', part: 'none' }]);
  await cluster.pass(200);
  const outcome = cluster.outcome(log.propose(entry(9)));
  await expect(outcome).rejects.toMatchObject({ code: 'outcome-unknown' });
  expect(cluster.get('n1').store.count('node')).toBe(0);
});

test('a member that knows of its removal holds nothing for others any more, also when it is taken in again', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  await cluster.change('n1', 'n3', 'none');
  await cluster.pass(1_000);
  await cluster.change('n1', 'n3', 'learner');
  await cluster.pass(1_000);
  expect(() => log.changeMembers([{ member: 'n3', part: 'voter' }])).toThrow(/n3/);
  expect(log.status().others.find(({ id }) => id === 'n3')?.match).toBe(0);
});

test('no voter is removed where a majority would need one whose disk is full', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const { log } = cluster.get('n1');
  const { disk } = cluster.get('n2');
  disk.faults = { capacityBytes: disk.usedBytes };
  for (let number = 1; number <= 100; number++) await cluster.outcome(log.propose(entry(number)));
  await cluster.pass(3_000);
  expect(() => log.changeMembers([{ member: 'n3', part: 'none' }])).toThrow(/n2/);
  disk.faults = {};
  await cluster.pass(10_000);
  await cluster.change('n1', 'n3', 'none');
  expect(log.status().configuration.voters).toEqual(['n1', 'n2']);
});

test('a snapshot of which nothing comes any more is given up, and takes no room', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3'], { interval: 300, slowFollowers: 2 });
  cluster.network.cut.add('n3');
  for (let number = 1; number <= 600; number++) await cluster.outcome(cluster.get('n1').log.propose(entry(number)));
  const { disk, store } = cluster.get('n3');
  const isArriving = async () => (await disk.list()).some((name) => name.startsWith('arriving'));
  cluster.network.cut.clear();
  let chunks = 0;
  cluster.network.passes = (_from, to, lane) => to !== 'n3' || lane !== 'bulk' || ++chunks <= 2;
  await cluster.pass(5_000);
  expect(await isArriving()).toBe(true);
  await cluster.pass(ARRIVAL_PATIENCE_MS);
  expect(await isArriving()).toBe(false);
  cluster.network.passes = () => true;
  // The leader asks ever more rarely.
  await cluster.pass(ARRIVAL_PATIENCE_MS);
  expect(store.count('node')).toBe(600);
});

test('a member whose disk is full stops all the same while a snapshot arrives', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3'], { interval: 10, slowFollowers: 2 });
  const { log, disk } = cluster.get('n3');
  // Room for a snapshot, and for no segment.
  disk.faults = { capacityBytes: disk.usedBytes + 3_000 };
  for (let number = 1; number <= 30; number++) await cluster.outcome(cluster.get('n1').log.propose(entry(1)));
  cluster.network.cut.add('n3');
  for (let number = 1; number <= 30; number++) await cluster.outcome(cluster.get('n1').log.propose(entry(1)));
  cluster.network.cut.clear();
  await cluster.pass(5_000);
  expect(cluster.get('n1').log.status().others).toMatchObject([{}, { id: 'n3', state: 'snapshot' }]);
  await cluster.outcome(log.close());
});

test('what waits for a leader is told when the member stops', async () => {
  const cluster = await clusterOf(['n1', 'n2']);
  const { log } = cluster.get('n2');
  cluster.network.cut.add('n1');
  await cluster.pass(3_000);
  const reading = expect(log.readBarrier()).rejects.toMatchObject({ code: 'manager-stopping' });
  await settle();
  await cluster.outcome(log.close());
  await reading;
  await expect(log.propose(entry(1))).rejects.toMatchObject({ code: 'manager-stopping' });
});

test('the logs of two epochs never meet, and the earlier one is told of the later', async () => {
  const cluster = await clusterOf(['n1', 'n2', 'n3']);
  const later = new Set<string>();
  for (const { log } of cluster.members.values()) await cluster.outcome(log.close());
  const survivor = await cluster.start('n1', cluster.get('n1').disk.killed(), false, { isSurvivor: true, epoch: 2 });
  await cluster.outcome(survivor.log.readBarrier());
  await cluster.outcome(survivor.log.propose(entry(1)));
  for (const id of ['n2', 'n3'])
    await cluster.start(id, cluster.get(id).disk.killed(), false, {
      epoch: 1,
      onLaterEpoch: (by) => later.add(`${id} ${by}`),
    });
  await cluster.pass(5_000);
  for (const number of [7, 8]) await cluster.outcome(cluster.get('n2').log.propose(entry(number)));

  await cluster.change('n1', 'n2', 'learner');
  await cluster.pass(3_000);
  expect(survivor.log.status().others).toMatchObject([{ id: 'n2', match: 0, isActive: false }]);
  expect(nodes(cluster)).toEqual(['n1 1 at 1', 'n2 2 at 8', 'n3 2 at 8']);
  expect([...later]).toEqual(['n2 n1']);

  // The other one still counts on it, and asks for its vote.
  await cluster.outcome(cluster.get('n2').log.close());
  await cluster.start('n2', new SimulatedDisk(), false, { epoch: 2 });
  await cluster.change('n1', 'n2', 'voter');
  await cluster.pass(5_000);
  expect(nodes(cluster)).toEqual(['n1 1 at 1', 'n2 1 at 1', 'n3 2 at 8']);
  expect(cluster.get('n3').log.leadership().leader).toBeUndefined();
});

test('as many old snapshots stay as the cluster says, but none that is sealed with a key which is to go', async () => {
  const cluster = new TestCluster({ interval: 2, slowFollowers: 0 });
  let hasNewKey = false;
  const wishes = { oldSnapshots: () => 2, isSnapshotWanted: () => hasNewKey };
  const { log, disk } = await cluster.start('n1', new SimulatedDisk(), true, wishes);
  await cluster.outcome(log.readBarrier());
  const snapshots = async () => (await disk.list()).filter((name) => name.startsWith('snapshot-'));
  for (let number = 1; number <= 12; number++) await cluster.outcome(log.propose(entry(number)));
  expect(await snapshots()).toHaveLength(3);
  hasNewKey = true;
  await cluster.outcome(log.propose(entry(13)));
  expect(await snapshots()).toHaveLength(1);
});
