// @slow

import { assert, expect, test } from 'vitest';
import { workerHeartbeatPeriodMs } from '../../src/model/index.ts';
import { startCluster } from './scripted-cluster.ts';
import { defaultSeams, type Seams } from './world/seams.ts';

const FOREVER_MS = 3_600_000;
const WORKERS = 22;
/** All 25 nodes together get the longest automatic period, and five or fewer get the default. */
const MS_PER_NODE = 200;

async function startLargeCluster() {
  const counts = { heartbeats: 0 };
  const toManager: Seams['toManager'] = (message) => {
    if (message.kind === 'heartbeat') counts.heartbeats++;
    return message;
  };
  const cluster = await startCluster(WORKERS, { ...defaultSeams, toManager }, { heartbeatMsPerNode: MS_PER_NODE });
  const heartbeatsPerSecond = async () => {
    const before = counts.heartbeats;
    await cluster.run(20);
    return (counts.heartbeats - before) / 20;
  };
  const powerOff = (seconds: number, node: string) =>
    cluster.inject(seconds, { kind: 'powerLoss', node, forMs: FOREVER_MS });
  return { ...cluster, heartbeatsPerSecond, powerOff };
}

test('a large cluster sends fewer heartbeats, and detects a dead manager sooner than a dead worker', async () => {
  const { world, markedDown, run, powerOff, heartbeatsPerSecond } = await startLargeCluster();
  const rate = await heartbeatsPerSecond();
  // Three managers send one every second, and the workers one every 5 s.
  expect(rate).toBeGreaterThan(7);
  expect(rate).toBeLessThan(9);

  await powerOff(9, 'worker1');
  expect(markedDown).toEqual([]);
  await run(7);
  expect(markedDown).toEqual(['worker1']);

  const leader = world.leader()?.name;
  await powerOff(5, 'leader');
  expect(markedDown).toEqual(['worker1', leader]);
  await run(60);
  expect(markedDown).toEqual(['worker1', leader]);
});

test('no live node is marked as down when the period shrinks and the leader fails at the same time', async () => {
  const { world, markedDown, run, powerOff } = await startLargeCluster();
  const dead = Array.from({ length: WORKERS - 5 }, (_, index) => `worker${index + 1}`);
  await powerOff(9, dead.join());
  while (markedDown.length < dead.length) await run(0.1);
  const leader = world.leader()?.name;
  await powerOff(60, 'leader');

  expect(markedDown.toSorted()).toEqual([...dead, leader].toSorted());
  expect(workerHeartbeatPeriodMs(world.view() ?? expect.unreachable('no leader'), MS_PER_NODE)).toBe(1_400);
});

test('no node is marked as down when the setting changes between fixed periods and the default', async () => {
  const { world, markedDown, run, inject, heartbeatsPerSecond } = await startLargeCluster();
  const setPeriod = (periodMs: number) => {
    const { manager } = [...world.managers()][0] ?? expect.unreachable('no manager');
    void manager.update((view) => {
      const cluster = view.cluster();
      assert(cluster !== undefined);
      const Spec = { ...cluster.Spec, Dispatcher: { HeartbeatPeriod: periodMs * 1_000_000 } };
      return { preconditions: [], changes: [{ kind: 'put', table: 'cluster', object: { ...cluster, Spec } }] };
    });
  };
  for (const periodMs of [1_100, 1_000, 20_000, 1_000, 500]) await run(25, () => setPeriod(periodMs));
  expect(await heartbeatsPerSecond()).toBeGreaterThan(2 * WORKERS);

  await run(1, () => setPeriod(1_000));
  await inject(60, { kind: 'crash', node: 'leader', forMs: 2_000 });
  expect(markedDown).toEqual([]);
  expect(await heartbeatsPerSecond()).toBeLessThan(9);
});
