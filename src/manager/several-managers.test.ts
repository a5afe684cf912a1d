import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { bootstrapInput } from '../../test/support/manager/fixtures.ts';
import { TestNetwork } from '../../test/support/replication/driver.ts';
import { MemoryLog, MemoryWal, settle, startLocalRaft, testNodeId } from '../../test/support/replication/fixtures.ts';
import { nodeObject, put, serviceObject } from '../../test/support/store/fixtures.ts';
import type { Clock } from '../base/index.ts';
import type { LeaderJob } from '../control/index.ts';
import { demoteNode } from '../control/index.ts';
import { clockOffsetMs, type Node, type NodeId, type NodeRole } from '../model/index.ts';
import { TICK_MS } from '../replication/index.ts';
import type { View } from '../store/index.ts';
import { bootstrap } from './bootstrap.ts';
import { type Manager, startManager } from './manager.ts';

const clock = new ManualClock(1_700_000_000_000);

async function runUntilSettled<T>(promise: Promise<T>): Promise<T> {
  let isSettled = false;
  const markSettled = () => {
    isSettled = true;
  };
  promise.then(markSettled, markSettled);
  for (let ticks = 0; !isSettled && ticks < 300; ticks++) {
    await settle(12);
    clock.advance(TICK_MS);
  }
  return promise;
}

interface StartOptions {
  readonly isBootstrap?: boolean;
  /** The offset of this manager's clock, in milliseconds. */
  readonly skewMs?: number;
  readonly wal?: MemoryWal;
  readonly onRemoved?: () => void;
  readonly forceNewCluster?: boolean;
  readonly jobs?: readonly LeaderJob[];
}

function start(network: TestNetwork, nodeId: string, options: StartOptions = {}): Promise<Manager> {
  const { isBootstrap = false, skewMs = 0, wal = new MemoryWal(), onRemoved, forceNewCluster = false } = options;
  const skewedClock: Clock = {
    now: () => clock.now() + skewMs,
    after: (delayMs, callback) => clock.after(delayMs, callback),
  };
  const random = new SeededRandom(nodeId.length);
  const raftOptions = {
    id: nodeId,
    transport: network.transport(nodeId),
    shouldBootstrap: isBootstrap,
    forceNewCluster,
    clock: skewedClock,
    random,
  };
  return startManager({
    nodeId: nodeId as NodeId,
    channel: startLocalRaft({ wal, recovered: wal.recovered(), ...raftOptions }),
    ...(isBootstrap ? { bootstrap: bootstrap(bootstrapInput()) } : {}),
    ...(onRemoved === undefined ? {} : { onRemoved }),
    ...(forceNewCluster && { forceNewClusterEpoch: 2 }),
    clock: skewedClock,
    random,
    log: new MemoryLog(),
    loops: [],
    jobs: options.jobs ?? [],
    onFatal: (error) => expect.unreachable(String(error)),
  });
}

const create = (manager: Manager, name: string) =>
  manager.update(() => ({ preconditions: [], changes: [put('service', serviceObject({ id: name, name }))] }));

const node = (manager: Manager, id: string) => manager.view().get('node', id);

/** Sets a node's desired role, creating the node if necessary, and waits until `condition` is true. */
async function setRole(manager: Manager, id: string, Role: NodeRole, condition: () => boolean): Promise<void> {
  await manager.update((view) => {
    const found = view.get('node', id) ?? nodeObject({ id });
    return { preconditions: [], changes: [put('node', { ...found, Spec: { ...found.Spec, Role } })] };
  });
  for (let turns = 0; !condition(); turns++) {
    if (turns > 3_000) throw new Error(`timed out waiting for ${id} to become a ${Role}`);
    await settle(1);
  }
}

const promote = (manager: Manager, id: string) =>
  setRole(manager, id, 'manager', () => node(manager, id)?.ManagerStatus?.Reachability === 'reachable');

/** Bootstraps a cluster on the default test node and promotes the given nodes to managers. */
async function startCluster(ids: readonly string[], onRemoved = (_id: string): void => undefined) {
  const network = new TestNetwork();
  const first = await runUntilSettled(
    start(network, testNodeId, { isBootstrap: true, onRemoved: () => onRemoved(testNodeId) }),
  );
  const managers = new Map([[testNodeId as string, first]]);
  for (const id of ids) {
    managers.set(id, await runUntilSettled(start(network, id, { onRemoved: () => onRemoved(id) })));
    await runUntilSettled(promote(first, id));
  }
  const stop = () => runUntilSettled(Promise.all([...managers.values()].map((manager) => manager.stop())));
  return { network, first, managers, stop };
}

test("a joining manager replicates state, forwards changes, and uses the leader's store time", async () => {
  const network = new TestNetwork();
  const first = await runUntilSettled(start(network, testNodeId, { isBootstrap: true }));
  const second = await runUntilSettled(start(network, 'second', { skewMs: 3_600_000 }));
  expect(second.view().cluster()).toBeUndefined();
  await expect(create(second, 'early')).rejects.toMatchObject({ code: 'no-leader' });
  await runUntilSettled(promote(first, 'second'));
  for (let ticks = 0; ticks < 50; ticks++) await runUntilSettled(settle(1));
  expect((await runUntilSettled(create(second, 'web'))).applied).toBe(true);
  expect(second.view().get('service', 'web')).toEqual(first.view().get('service', 'web'));
  expect([first.leader(), second.leader()]).toEqual([testNodeId, testNodeId]);
  expect(second.view().storeTime).toBeLessThanOrEqual(clock.now());
  expect(second.view().storeTime).toBeGreaterThan(clock.now() - 1_000);
  await runUntilSettled(Promise.all([first.stop(), second.stop()]));
});

test('a demoted leader transfers leadership, leaves Raft, and is notified of its removal', async () => {
  const removed: string[] = [];
  const { managers, stop } = await startCluster(['second', 'third'], (id) => removed.push(id));
  const second = managers.get('second') as Manager;
  await runUntilSettled(
    setRole(second, testNodeId, 'worker', () => node(second, testNodeId)?.Internal.Role === 'worker'),
  );
  expect(node(second, testNodeId)?.ManagerStatus).toBeUndefined();
  expect(['second', 'third']).toContain(second.leader());
  await runUntilSettled(settle(100));
  expect(removed).toEqual([testNodeId]);
  await stop();
});

test('reports a disconnected manager as unreachable and allows demoting it', async () => {
  const { network, first, stop } = await startCluster(['second', 'third']);
  network.partitioned.add('third');
  const reachability = () => node(first, 'third')?.ManagerStatus?.Reachability;
  await runUntilSettled(setRole(first, 'other', 'worker', () => reachability() === 'unreachable'));
  await runUntilSettled(setRole(first, 'third', 'worker', () => node(first, 'third')?.Internal.Role === 'worker'));
  expect(reachability()).toBeUndefined();
  expect((await runUntilSettled(create(first, 'web'))).applied).toBe(true);
  await stop();
});

test('reports a manager with a full disk as unreachable and rejects demotions that need its vote', async () => {
  const { network, first, managers, stop } = await startCluster(['second']);
  const wal = new MemoryWal();
  managers.set('third', await runUntilSettled(start(network, 'third', { wal })));
  await runUntilSettled(promote(first, 'third'));
  const reachabilityAfter = async (ms: number) => {
    for (let elapsed = 0; elapsed < ms; elapsed += TICK_MS) {
      await settle(12);
      clock.advance(TICK_MS);
    }
    return node(first, 'third')?.ManagerStatus?.Reachability;
  };
  wal.mode = 'full';
  await runUntilSettled(create(first, 'web'));
  expect(await reachabilityAfter(3_000)).toBe('reachable');
  expect(await reachabilityAfter(4_000)).toBe('unreachable');
  expect(() => demoteNode(first.view(), 'second' as NodeId)).toThrow(/loss of quorum/);
  wal.mode = 'good';
  expect(await reachabilityAfter(8_000)).toBe('reachable');
  await stop();
});

test('marks the node of a lost leader as down after the usual heartbeat timeout', async () => {
  const { network, first, managers, stop } = await startCluster(['second', 'third']);
  const assignSessionOwner = (view: View) => {
    const found = view.get('node', testNodeId) as Node;
    const Internal = { ...found.Internal, SessionOwner: testNodeId };
    return { preconditions: [], changes: [put('node', { ...found, Status: { State: 'ready' }, Internal })] };
  };
  await runUntilSettled(first.update(assignSessionOwner));
  network.partitioned.add(testNodeId);
  const cutAt = clock.now();
  const isDown = () => node(managers.get('second') as Manager, testNodeId)?.Status.State === 'down';
  while (!isDown() && clock.now() < cutAt + 10_000) {
    await settle(12);
    clock.advance(TICK_MS);
  }
  const afterMs = clock.now() - cutAt;
  expect(afterMs).toBeGreaterThan(2_800);
  expect(afterMs).toBeLessThan(3_500);
  network.partitioned.clear();
  await stop();
});

test('keeps store time running when a new leader commits the last entry of the lost one', async () => {
  const { network, first, managers, stop } = await startCluster(['second', 'third']);
  await runUntilSettled(create(first, 'web'));
  // The followers store the entry, but they do not learn that it is committed.
  network.shouldDeliver = (_from, to) => to !== testNodeId;
  const lastWrite = Promise.allSettled([create(first, 'last')]);
  await settle(50);
  network.partitioned.add(testNodeId);
  const findSuccessor = () =>
    [...managers.values()].find((manager) => manager !== first && manager.leadership().role === 'leader');
  for (let ticks = 0; findSuccessor() === undefined && ticks < 300; ticks++) {
    await settle(12);
    clock.advance(TICK_MS);
  }
  const successor = findSuccessor() as Manager;
  await runUntilSettled(create(successor, 'next'));
  expect(successor.view().get('service', 'last')).toBeDefined();
  expect([successor.storeNow(), clockOffsetMs(successor.view())]).toEqual([clock.now(), 0]);
  network.partitioned.clear();
  network.shouldDeliver = () => true;
  await runUntilSettled(lastWrite);
  await stop();
});

test('lets a manager resign unless it is the last one', async () => {
  const { first, managers, stop } = await startCluster(['second']);
  const signal = new AbortController().signal;
  const second = managers.get('second') as Manager;
  await runUntilSettled(second.resign(signal));
  await runUntilSettled(second.stop());
  expect((await runUntilSettled(create(first, 'web'))).applied).toBe(true);
  await expect(runUntilSettled(first.resign(signal))).rejects.toMatchObject({ code: 'node-demote-last-manager' });
  await stop();
});

test('reports cluster-state-empty after a crash during bootstrap', async () => {
  const wal = new MemoryWal();
  const network = new TestNetwork();
  wal.mode = 'slow';
  const bootstrapping = start(network, testNodeId, { isBootstrap: true, wal });
  bootstrapping.catch(() => undefined);
  await settle(12);
  wal.release();
  await settle(12);
  // Only the Raft membership entry has been persisted.
  expect(wal.recovered().records).toHaveLength(1);
  const found = wal.recovered();
  const next = new MemoryWal();
  await next.append(found.records, found.hardState);
  await expect(runUntilSettled(start(new TestNetwork(), testNodeId, { wal: next }))).rejects.toMatchObject({
    code: 'cluster-state-empty',
  });
});

test('force-new-cluster keeps the state, starts a new epoch, and demotes the other managers', async () => {
  const network = new TestNetwork();
  const first = await runUntilSettled(start(network, testNodeId, { isBootstrap: true }));
  const wal = new MemoryWal();
  const second = await runUntilSettled(start(network, 'second', { wal }));
  await runUntilSettled(promote(first, 'second'));
  await runUntilSettled(create(first, 'web'));
  for (let ticks = 0; ticks < 50 && second.view().get('service', 'web') === undefined; ticks++)
    await runUntilSettled(settle(1));
  await runUntilSettled(Promise.all([first.stop(), second.stop()]));

  const recoveredManager = await runUntilSettled(start(new TestNetwork(), 'second', { wal, forceNewCluster: true }));
  expect(recoveredManager.leader()).toBe('second');
  expect(recoveredManager.view().get('service', 'web')).toBeDefined();
  const epoch = recoveredManager.view().cluster()?.Internal.Epoch;
  expect(epoch).toBeGreaterThan(1);
  expect(node(recoveredManager, testNodeId)).toMatchObject({ Spec: { Role: 'worker' }, Internal: { Role: 'worker' } });
  expect(node(recoveredManager, testNodeId)?.ManagerStatus).toBeUndefined();
  expect((await runUntilSettled(create(recoveredManager, 'later'))).applied).toBe(true);
  await runUntilSettled(recoveredManager.stop());
  const restarted = await runUntilSettled(start(new TestNetwork(), 'second', { wal }));
  expect([restarted.leader(), restarted.view().cluster()?.Internal.Epoch]).toEqual(['second', epoch]);
  await runUntilSettled(restarted.stop());
});

test('runs a leader job only on the leader, and moves it when leadership changes', async () => {
  const attempts: Array<{ readonly id: string; readonly signal: AbortSignal }> = [];
  const endlessJob = (id: string): LeaderJob => ({
    name: 'endless',
    timeoutMs: 3_600_000,
    backoff: { initialMs: 1_000, maxMs: 1_000 },
    concurrency: 1,
    keys: () => ['key'],
    changedKeys: () => [],
    input: () => 'input',
    dueAt: () => 0,
    perform: (_input, signal) => new Promise(() => attempts.push({ id, signal })),
    record: () => expect.unreachable('a canceled attempt has no outcome'),
  });
  const running = () => attempts.filter(({ signal }) => !signal.aborted).map(({ id }) => id);
  const network = new TestNetwork();
  const first = await runUntilSettled(start(network, testNodeId, { isBootstrap: true, jobs: [endlessJob('first')] }));
  const second = await runUntilSettled(start(network, 'second', { jobs: [endlessJob('second')] }));
  await runUntilSettled(promote(first, 'second'));
  expect(running()).toEqual(['first']);
  await runUntilSettled(setRole(second, testNodeId, 'worker', () => running().includes('second')));
  expect(running()).toEqual(['second']);
  await runUntilSettled(Promise.all([first.stop(), second.stop()]));
  expect(running()).toEqual([]);
});
