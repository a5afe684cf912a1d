import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { Cluster } from '../../test/support/raft/cluster.ts';

const seeds = Array.from({ length: 20 }, (_, at) => at + 1);

/** Starts a cluster with the default timing (100 ms per tick) and waits for a leader. */
function startCluster(seed: number, size: number) {
  const voters = Array.from({ length: size }, (_, at) => `n${at + 1}`);
  const cluster = new Cluster({ voters, random: new SeededRandom(seed) });
  cluster.start();
  cluster.tick(30);
  return { cluster, voters, leader: cluster.leader?.id ?? expect.unreachable('no leader') };
}

function isolate(cluster: Cluster, id: string): void {
  for (const other of cluster.members.keys()) cluster.blockedLinks.add(`${id}→${other}`).add(`${other}→${id}`);
}

const isQuorumLost = (cluster: Cluster, id: string) => cluster.get(id).running.isQuorumLost;

/** Returns the number of ticks until all the given members report quorum loss. */
function ticksUntilQuorumLost(cluster: Cluster, ids: readonly string[]): number {
  let ticks = 0;
  for (; !ids.every((id) => isQuorumLost(cluster, id)) && ticks < 100; ticks++) cluster.tick(1);
  return ticks;
}

describe.each([3, 5])('with %i members', (size) => {
  test.each(['crashed', 'partitioned'])(
    'members do not report quorum loss during an election after the leader %s',
    (failure) => {
      for (const seed of seeds) {
        const { cluster, voters, leader } = startCluster(seed, size);
        if (failure === 'crashed') cluster.crash(leader);
        else isolate(cluster, leader);
        for (let tick = 0; tick < 60; tick++) {
          cluster.tick(1);
          for (const id of voters) if (id !== leader) expect(isQuorumLost(cluster, id)).toBe(false);
        }
        expect(cluster.leader?.id).not.toBe(leader);
      }
    },
  );

  test('a minority reports quorum loss within 4 s, and clears it before a new leader is elected', () => {
    for (const seed of seeds) {
      const { cluster, voters, leader } = startCluster(seed, size);
      const lost = [leader, ...voters.filter((id) => id !== leader)].slice(0, (size + 1) / 2);
      const remaining = voters.filter((id) => !lost.includes(id));
      for (const id of lost) cluster.crash(id);
      expect(ticksUntilQuorumLost(cluster, remaining)).toBeLessThanOrEqual(40);
      cluster.tick(200);
      expect(remaining.every((id) => isQuorumLost(cluster, id))).toBe(true);
      for (const id of lost) cluster.get(id).start();
      while (cluster.leader === undefined) cluster.tick(1);
      expect(remaining.every((id) => isQuorumLost(cluster, id))).toBe(false);
    }
  });
});

test('a partitioned leader reports quorum loss within 4 s', () => {
  for (const seed of seeds) {
    const { cluster, leader } = startCluster(seed, 3);
    isolate(cluster, leader);
    expect(ticksUntilQuorumLost(cluster, [leader])).toBeLessThanOrEqual(40);
  }
});

test('an election delayed by slow disks is not reported as quorum loss', () => {
  const { cluster, leader, voters } = startCluster(1, 3);
  for (const id of voters) cluster.slowDisks.add(id);
  cluster.crash(leader);
  for (let tick = 0; tick < 100; tick++) {
    cluster.tick(1);
    for (const id of voters) if (id !== leader) expect(isQuorumLost(cluster, id)).toBe(false);
  }
  expect(cluster.leader).toBeUndefined();
});
