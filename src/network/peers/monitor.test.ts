import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { NodeId } from '../../model/index.ts';
import { MAX_PROBES_PER_ROUND, PeerMonitor } from './monitor.ts';

/** Creates a monitor whose peers have one address per network, such as `a/node0`. Addresses in `silent` do not respond. */
function setUp(peerCount: number, networks = ['a']) {
  const clock = new ManualClock();
  const silent = new Set<string>();
  const probed: string[] = [];
  const probe = async (address: string) => probed.push(address) > 0 && !silent.has(address);
  const failures: number[] = [];
  const onResult = (_: NodeId, count: number) => void failures.push(count);
  const monitor = new PeerMonitor({ clock, probe, onResult, onChange: () => undefined });
  const ids = Array.from({ length: peerCount }, (_, index) => `node${index}` as NodeId);
  monitor.setPeers(new Map(ids.map((id) => [id, networks.map((name) => ({ peer: `${name}/${id}`, self: 'self' }))])));
  /** Runs rounds of probes and returns the unreachable nodes. */
  const run = async (rounds: number) => {
    for (let round = 0; round < rounds; round++) {
      await clock.advance(2_000);
      await new Promise((resolve) => setImmediate(resolve));
    }
    return [...monitor.unreachable];
  };
  return { monitor, silent, probed, failures, run };
}

test('marks a node unreachable after three consecutive failures, and reachable after two responses', async () => {
  const { silent, run } = setUp(2);
  silent.add('a/node1');
  expect(await run(2)).toEqual([]);
  silent.clear();
  await run(1);
  silent.add('a/node1');
  expect([await run(2), await run(1)]).toEqual([[], ['node1']]);
  silent.clear();
  expect([await run(1), await run(1)]).toEqual([['node1'], []]);
});

test('blames no peer if this node cannot reach its own address', async () => {
  const { silent, run } = setUp(1);
  silent.add('a/node0').add('self');
  expect(await run(10)).toEqual([]);
});

test('keeps a node that responds on another network', async () => {
  const { silent, run } = setUp(1, ['a', 'b']);
  silent.add('a/node0');
  expect(await run(10)).toEqual([]);
});

test('counts consecutive failures, but not those of a local fault', async () => {
  const { silent, failures, run } = setUp(1);
  silent.add('a/node0');
  await run(4);
  silent.add('self');
  await run(2);
  silent.delete('self');
  await run(1);
  silent.clear();
  await run(1);
  expect(failures).toEqual([1, 2, 3, 4, 1, 0]);
});

test('counts no second failure while a node responds on any one of many networks', async () => {
  const { silent, failures, run } = setUp(1, ['a', 'b', 'c', 'd']);
  silent.add('a/node0').add('b/node0').add('c/node0');
  await run(4);
  expect(failures).toEqual([1, 0, 0, 0]);
});

test('sends a bounded number of probes in a large cluster, and still finds a dead node', async () => {
  const { silent, probed, run } = setUp(5_000);
  silent.add('a/node4999');
  expect(await run(53)).toEqual(['node4999']);
  expect(probed.filter((address) => address !== 'self')).toHaveLength(53 * MAX_PROBES_PER_ROUND);
});

test('forgets removed peers and stops probing', async () => {
  const { monitor, silent, probed, run } = setUp(1);
  silent.add('a/node0');
  await run(3);
  monitor.setPeers(new Map());
  probed.length = 0;
  expect([await run(3), probed]).toEqual([[], []]);
});
