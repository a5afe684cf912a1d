import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { Cluster } from '../../test/support/raft/cluster.ts';

const seeds = Array.from({ length: 20 }, (_, at) => at + 1);

/** A cluster with the default times, at 100 ms a tick, and its leader. */
function clusterOf(seed: number, size: number) {
  const voters = Array.from({ length: size }, (_, at) => `n${at + 1}`);
  const cluster = new Cluster({ voters, random: new SeededRandom(seed) });
  cluster.start();
  cluster.tick(30);
  return { cluster, voters, leader: cluster.leader?.id ?? expect.unreachable('no leader') };
}

function cut(cluster: Cluster, id: string): void {
  for (const other of cluster.members.keys()) cluster.cuts.add(`${id}→${other}`).add(`${other}→${id}`);
}

const isCutOff = (cluster: Cluster, id: string) => cluster.get(id).running.isCutOff;

/** Ticks until all of them know that there is no leader to wait for. */
function ticksUntilCutOff(cluster: Cluster, ids: readonly string[]): number {
  let ticks = 0;
  for (; !ids.every((id) => isCutOff(cluster, id)) && ticks < 100; ticks++) cluster.tick(1);
  return ticks;
}

describe.each([3, 5])('of %i members', (size) => {
  test.each([
    'ended',
    'cut off',
  ])('no election makes those who hold it take themselves for cut off; its leader %s', (how) => {
    for (const seed of seeds) {
      const { cluster, voters, leader } = clusterOf(seed, size);
      if (how === 'ended') cluster.crash(leader);
      else cut(cluster, leader);
      for (let tick = 0; tick < 60; tick++) {
        cluster.tick(1);
        for (const id of voters) if (id !== leader) expect(isCutOff(cluster, id)).toBe(false);
      }
      expect(cluster.leader?.id).not.toBe(leader);
    }
  });

  test('those without a majority know it within 4 s, and that there is one again before it has a leader', () => {
    for (const seed of seeds) {
      const { cluster, voters, leader } = clusterOf(seed, size);
      const lost = [leader, ...voters.filter((id) => id !== leader)].slice(0, (size + 1) / 2);
      const left = voters.filter((id) => !lost.includes(id));
      for (const id of lost) cluster.crash(id);
      expect(ticksUntilCutOff(cluster, left)).toBeLessThanOrEqual(40);
      cluster.tick(200);
      expect(left.every((id) => isCutOff(cluster, id))).toBe(true);
      for (const id of lost) cluster.get(id).start();
      while (cluster.leader === undefined) cluster.tick(1);
      expect(left.every((id) => isCutOff(cluster, id))).toBe(false);
    }
  });
});

test('a leader that reaches nobody knows it as soon', () => {
  for (const seed of seeds) {
    const { cluster, leader } = clusterOf(seed, 3);
    cut(cluster, leader);
    expect(ticksUntilCutOff(cluster, [leader])).toBeLessThanOrEqual(40);
  }
});

test('disks that take long keep an election going, which is worth waiting for', () => {
  const { cluster, leader, voters } = clusterOf(1, 3);
  for (const id of voters) cluster.slowDisks.add(id);
  cluster.crash(leader);
  for (let tick = 0; tick < 100; tick++) {
    cluster.tick(1);
    for (const id of voters) if (id !== leader) expect(isCutOff(cluster, id)).toBe(false);
  }
  expect(cluster.leader).toBeUndefined();
});
