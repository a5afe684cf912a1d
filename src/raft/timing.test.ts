import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { Cluster } from '../../test/support/raft/cluster.ts';

/** A cluster with the default times, and a leader. */
function clusterOf(seed: number, size: number): Cluster {
  const voters = Array.from({ length: size }, (_, at) => `n${at + 1}`);
  const cluster = new Cluster({ voters, random: new SeededRandom(seed) });
  cluster.start();
  cluster.tick(30);
  expect(cluster.leader).toBeDefined();
  return cluster;
}

/** Ticks until there is a leader other than `old`. */
function ticksWithout(old: string, cluster: Cluster): number {
  let ticks = 0;
  while ((cluster.leader?.id ?? old) === old && ticks < 100) {
    cluster.tick(1);
    ticks++;
  }
  return ticks;
}

const seeds = Array.from({ length: 20 }, (_, at) => at + 1);

describe.each([3, 5, 7])('of %i members, at 100 ms a tick', (size) => {
  test('a leader that ended is replaced within half a second', () => {
    const ticks = seeds.map((seed) => {
      const cluster = clusterOf(seed, size);
      const { id } = cluster.leader ?? { id: '' };
      cluster.crash(id);
      return ticksWithout(id, cluster);
    });
    expect(Math.max(...ticks)).toBeLessThanOrEqual(5);
  });

  test('a leader that is cut off is replaced within 2.5 s', () => {
    const ticks = seeds.map((seed) => {
      const cluster = clusterOf(seed, size);
      const { id } = cluster.leader ?? { id: '' };
      for (const other of cluster.members.keys()) cluster.cuts.add(`${id}→${other}`).add(`${other}→${id}`);
      return ticksWithout(id, cluster);
    });
    expect(Math.max(...ticks)).toBeLessThanOrEqual(25);
  });
});

test.each(['ended', 'cut off'])('a new leader knows how long the one before has been silent, which %s', (how) => {
  for (const seed of seeds) {
    const cluster = clusterOf(seed, 3);
    const { id } = cluster.leader ?? { id: '' };
    if (how === 'ended') cluster.crash(id);
    else for (const other of cluster.members.keys()) cluster.cuts.add(`${id}→${other}`).add(`${other}→${id}`);
    const ticks = ticksWithout(id, cluster) + 5;
    cluster.tick(5);
    const silent = cluster.leader?.running.status.others.find((other) => other.id === id)?.quietTicks ?? 0;
    expect(Math.abs(silent - ticks)).toBeLessThanOrEqual(1);
  }
});

test('a leader that stalls for a second every five keeps its lead', () => {
  const cluster = clusterOf(1, 3);
  const { id, running } = cluster.leader ?? {};
  const term = running?.term;
  for (let round = 0; round < 60; round++) {
    cluster.tick(40);
    for (const member of cluster.members.values()) {
      for (let tick = 0; tick < 10 && member.id !== id; tick++) member.turn((raft) => raft.tick());
    }
    cluster.settle();
  }
  expect([cluster.leader?.id, cluster.leader?.running.term]).toEqual([id, term]);
});

test('disks that take a second for each write do not keep a cluster from its leader', () => {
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
