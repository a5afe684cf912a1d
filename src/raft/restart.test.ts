import { expect, test } from 'vitest';
import { Cluster } from '../../test/support/raft/cluster.ts';

/** A life with writes, a change of leaders and of members, and snapshots. `onWrite` comes before each write to a disk is finished. */
function live(onWrite: (cluster: Cluster, id: string) => void): Cluster {
  const voters = ['n1', 'n2', 'n3'];
  const cluster = new Cluster({ voters, settings: { electionTicks: 6, jitterTicks: 3 } });
  cluster.add('n4');
  for (const id of cluster.members.keys()) cluster.slowDisks.add(id);
  cluster.start();
  let isWatched = true;
  const goOn = (ticks: number) => {
    for (let tick = 0; tick < ticks; tick++) {
      for (let count = 0; count < 4; count++) {
        for (const member of cluster.members.values()) {
          if (isWatched && member.writing.length > 0) onWrite(cluster, member.id);
          member.finishWrite();
          member.storeChunks();
        }
        cluster.settle();
      }
      cluster.tick(1);
    }
  };
  const withLeader = (act: (leader: NonNullable<Cluster['leader']>) => void) => {
    for (let tick = 0; cluster.leader === undefined && tick < 60; tick++) goOn(1);
    expect(cluster.leader, 'a leader').toBeDefined();
    if (cluster.leader !== undefined) act(cluster.leader);
  };
  goOn(10);
  withLeader((leader) => leader.propose('a'));
  goOn(3);
  withLeader((leader) => leader.turn((raft) => raft.changeMembers([{ member: 'n4', part: 'learner' }])));
  goOn(12);
  withLeader((leader) => cluster.crash(leader.id));
  goOn(10);
  withLeader((leader) => leader.propose('b'));
  goOn(3);
  for (const member of cluster.members.values()) {
    member.takeSnapshot(0);
    if (!member.isRunning) member.start();
  }
  withLeader((leader) => leader.propose('c'));
  goOn(20);
  isWatched = false;
  withLeader((leader) => leader.propose('end'));
  goOn(10);
  return cluster;
}

function writesOf(): number {
  let writes = 0;
  live(() => writes++);
  return writes;
}

test('a member that crashes at any of its writes, before it or right after it, comes back without breaking anything', () => {
  const writes = writesOf();
  expect(writes).toBeGreaterThan(20);
  for (let at = 0; at < writes; at++) {
    for (const finished of [0, 1]) {
      let write = 0;
      const cluster = live((now, id) => {
        if (write++ !== at) return;
        now.crash(id, finished);
        now.get(id).start();
      });
      const last = [...cluster.members.values()].map((member) => member.commands.at(-1));
      expect(last, `crash at write ${at}, ${finished} finished`).toEqual(['end', 'end', 'end', 'end']);
    }
  }
});
