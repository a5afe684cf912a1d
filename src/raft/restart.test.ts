import { expect, test } from 'vitest';
import { Cluster } from '../../test/support/raft/cluster.ts';

/**
 * Runs a workload with proposals, a leader change, a membership change and snapshots. `onWrite` is called before each
 * disk write completes.
 */
function runWorkload(onWrite: (cluster: Cluster, id: string) => void): Cluster {
  const voters = ['n1', 'n2', 'n3'];
  const cluster = new Cluster({ voters, settings: { electionTicks: 6, jitterTicks: 3 } });
  cluster.add('n4');
  for (const id of cluster.members.keys()) cluster.slowDisks.add(id);
  cluster.start();
  let isHookEnabled = true;
  const advance = (ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) {
      for (let count = 0; count < 4; count++) {
        for (const member of cluster.members.values()) {
          if (isHookEnabled && member.writing.length > 0) onWrite(cluster, member.id);
          member.finishWrite();
          member.storeChunks();
        }
        cluster.settle();
      }
      cluster.tick(1);
    }
  };
  const withLeader = (action: (leader: NonNullable<Cluster['leader']>) => void) => {
    for (let tick = 0; cluster.leader === undefined && tick < 60; tick++) advance(1);
    expect(cluster.leader, 'a leader').toBeDefined();
    if (cluster.leader !== undefined) action(cluster.leader);
  };
  advance(10);
  withLeader((leader) => leader.propose('a'));
  advance(3);
  withLeader((leader) => leader.drive((raft) => raft.changeMembers([{ member: 'n4', membership: 'learner' }])));
  advance(12);
  withLeader((leader) => cluster.crash(leader.id));
  advance(10);
  withLeader((leader) => leader.propose('b'));
  advance(3);
  for (const member of cluster.members.values()) {
    member.takeSnapshot(0);
    if (!member.isRunning) member.start();
  }
  withLeader((leader) => leader.propose('c'));
  advance(20);
  isHookEnabled = false;
  withLeader((leader) => leader.propose('end'));
  advance(10);
  return cluster;
}

function countWrites(): number {
  let writes = 0;
  runWorkload(() => writes++);
  return writes;
}

test('a member recovers safely from a crash just before or after any of its writes', () => {
  const writes = countWrites();
  expect(writes).toBeGreaterThan(20);
  for (let at = 0; at < writes; at++) {
    for (const finished of [0, 1]) {
      let write = 0;
      const cluster = runWorkload((current, id) => {
        if (write++ !== at) return;
        current.crash(id, finished);
        current.get(id).start();
      });
      const last = [...cluster.members.values()].map((member) => member.commands.at(-1));
      expect(last, `crash at write ${at}, ${finished} finished`).toEqual(['end', 'end', 'end', 'end']);
    }
  }
});
