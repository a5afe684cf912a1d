import { expect, test } from 'vitest';
import { Cluster } from '../../test/support/raft/cluster.ts';
import type { ChunkMessage } from './messages.ts';

/** Where a snapshot of 10 chunks goes over a line on which each takes so many ticks; gives the chunks that were sent until it is there. */
function sentOver(ticksOfChunk: number): number {
  const cluster = new Cluster({ voters: ['n1', 'n2', 'n3'] });
  cluster.start();
  cluster.tick(30);
  const { leader } = cluster;
  const late = ['n1', 'n2', 'n3'].find((id) => id !== leader?.id) ?? '';
  cluster.crash(late);
  for (let number = 0; number < 20; number++) {
    leader?.propose(`entry${number}`);
    cluster.settle();
  }
  leader?.takeSnapshot(0);
  cluster.settle();

  const line: ChunkMessage[] = [];
  let sent = 0;
  const deliver = cluster.deliver.bind(cluster);
  cluster.deliver = (message) => {
    if (message.kind !== 'chunk') return deliver(message);
    sent++;
    line.push(message);
  };
  cluster.get(late).start();
  for (let tick = 1; cluster.get(late).commands.length < 20 && tick < 2_000; tick++) {
    cluster.tick(1);
    const arrived = tick % ticksOfChunk === 0 ? line.shift() : undefined;
    if (arrived !== undefined) deliver(arrived);
    cluster.settle();
  }
  expect(cluster.get(late).commands).toHaveLength(20);
  return sent;
}

test('a snapshot is sent once, also over a line on which a chunk takes longer than an election', () => {
  expect(sentOver(1)).toBe(10);
  // One is sent again before the leader knows how slow the line is.
  expect(sentOver(20)).toBeLessThanOrEqual(12);
  expect(sentOver(100)).toBeLessThanOrEqual(14);
});
