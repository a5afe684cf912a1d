import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { Cluster } from '../../test/support/raft/cluster.ts';

/** Starts a cluster with the default timing and waits for a leader. */
function startCluster(seed: number, size: number): Cluster {
  const voters = Array.from({ length: size }, (_, at) => `n${at + 1}`);
  const cluster = new Cluster({ voters, random: new SeededRandom(seed) });
  cluster.start();
  cluster.tick(30);
  expect(cluster.leader).toBeDefined();
  return cluster;
}

/** Returns the number of ticks until a member other than `old` is the leader. */
function ticksUntilReplaced(old: string, cluster: Cluster): number {
  let ticks = 0;
  while ((cluster.leader?.id ?? old) === old && ticks < 100) {
    cluster.tick(1);
    ticks++;
  }
  return ticks;
}

const seeds = Array.from({ length: 20 }, (_, at) => at + 1);

describe.each([3, 5, 7])('with %i members and a 100 ms tick', (size) => {
  test('replaces a crashed leader within 0.5 s', () => {
    const ticks = seeds.map((seed) => {
      const cluster = startCluster(seed, size);
      const { id } = cluster.leader ?? { id: '' };
      cluster.crash(id);
      return ticksUntilReplaced(id, cluster);
    });
    expect(Math.max(...ticks)).toBeLessThanOrEqual(5);
  });

  test('replaces a partitioned leader within 2.5 s', () => {
    const ticks = seeds.map((seed) => {
      const cluster = startCluster(seed, size);
      const { id } = cluster.leader ?? { id: '' };
      for (const other of cluster.members.keys()) cluster.blockedLinks.add(`${id}→${other}`).add(`${other}→${id}`);
      return ticksUntilReplaced(id, cluster);
    });
    expect(Math.max(...ticks)).toBeLessThanOrEqual(25);
  });
});

test.each(['crashed', 'partitioned'])('a new leader knows how long its %s predecessor has been inactive', (failure) => {
  for (const seed of seeds) {
    const cluster = startCluster(seed, 3);
    const { id } = cluster.leader ?? { id: '' };
    if (failure === 'crashed') cluster.crash(id);
    else for (const other of cluster.members.keys()) cluster.blockedLinks.add(`${id}→${other}`).add(`${other}→${id}`);
    const ticks = ticksUntilReplaced(id, cluster) + 5;
    cluster.tick(5);
    const inactiveTicks = cluster.leader?.running.status.others.find((other) => other.id === id)?.inactiveTicks ?? 0;
    expect(Math.abs(inactiveTicks - ticks)).toBeLessThanOrEqual(1);
  }
});

test('a leader that stalls for 1 s every 5 s remains the leader', () => {
  const cluster = startCluster(1, 3);
  const { id, running } = cluster.leader ?? {};
  const term = running?.term;
  for (let round = 0; round < 60; round++) {
    cluster.tick(40);
    for (const member of cluster.members.values()) {
      for (let tick = 0; tick < 10 && member.id !== id; tick++) member.drive((raft) => raft.tick());
    }
    cluster.settle();
  }
  expect([cluster.leader?.id, cluster.leader?.running.term]).toEqual([id, term]);
});

test('elects a leader even if every disk write takes 1 s', () => {
  const cluster = new Cluster({ voters: ['n1', 'n2', 'n3'] });
  for (const id of cluster.members.keys()) cluster.slowDisks.add(id);
  cluster.start();
  for (let second = 0; second < 8 && cluster.leader === undefined; second++) {
    cluster.tick(10);
    for (const member of cluster.members.values()) member.finishWrite();
    cluster.settle();
  }
  expect(cluster.leader).toBeDefined();
});
