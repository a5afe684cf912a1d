import { expect, test } from 'vitest';
import { Cluster } from '../../test/support/raft/cluster.ts';
import type { ChunkMessage } from './messages.ts';

/**
 * Transfers a 10-chunk snapshot over a link that takes `ticksPerChunk` for each chunk, and returns the number of chunks
 * sent.
 */
function countChunksSent(ticksPerChunk: number): number {
  const cluster = new Cluster({ voters: ['n1', 'n2', 'n3'] });
  cluster.start();
  cluster.tick(30);
  const { leader } = cluster;
  const lagging = ['n1', 'n2', 'n3'].find((id) => id !== leader?.id) ?? '';
  cluster.crash(lagging);
  for (let number = 0; number < 20; number++) {
    leader?.propose(`entry${number}`);
    cluster.settle();
  }
  leader?.takeSnapshot(0);
  cluster.settle();

  const link: ChunkMessage[] = [];
  let sent = 0;
  const deliver = cluster.deliver.bind(cluster);
  cluster.deliver = (message) => {
    if (message.kind !== 'chunk') return deliver(message);
    sent++;
    link.push(message);
  };
  cluster.get(lagging).start();
  for (let tick = 1; cluster.get(lagging).commands.length < 20 && tick < 2_000; tick++) {
    cluster.tick(1);
    const arrived = tick % ticksPerChunk === 0 ? link.shift() : undefined;
    if (arrived !== undefined) deliver(arrived);
    cluster.settle();
  }
  expect(cluster.get(lagging).commands).toHaveLength(20);
  return sent;
}

test('sends a snapshot only once, even if a chunk takes longer than the election timeout', () => {
  expect(countChunksSent(1)).toBe(10);
  // A few chunks are resent before the leader's timeout adapts to the link.
  expect(countChunksSent(20)).toBeLessThanOrEqual(12);
  expect(countChunksSent(100)).toBeLessThanOrEqual(14);
});
