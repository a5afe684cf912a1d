import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { bootstrapInput } from '../../test/support/manager/fixtures.ts';
import { TestNetwork } from '../../test/support/replication/driver.ts';
import { lineToLog, MemoryLog, MemoryWal, settle, testNodeId } from '../../test/support/replication/fixtures.ts';
import { nodeObject, put, serviceObject } from '../../test/support/store/fixtures.ts';
import type { Clock } from '../base/index.ts';
import { demotion } from '../control/index.ts';
import type { Node, NodeId, NodeRole } from '../model/index.ts';
import { TICK_MS } from '../replication/index.ts';
import type { View } from '../store/index.ts';
import { bootstrap } from './bootstrap.ts';
import { type Manager, startManager } from './manager.ts';

const clock = new ManualClock(1_700_000_000_000);

async function pass<T>(promise: Promise<T>): Promise<T> {
  let isSettled = false;
  const note = () => {
    isSettled = true;
  };
  promise.then(note, note);
  for (let ticks = 0; !isSettled && ticks < 300; ticks++) {
    await settle(12);
    clock.advance(TICK_MS);
  }
  return promise;
}

interface Starting {
  readonly begins?: boolean;
  /** By how much its clock is off, ms. */
  readonly ahead?: number;
  readonly wal?: MemoryWal;
  readonly onRemoved?: () => void;
  readonly isSurvivor?: boolean;
}

function start(network: TestNetwork, nodeId: string, starting: Starting = {}): Promise<Manager> {
  const { begins = false, ahead = 0, wal = new MemoryWal(), onRemoved, isSurvivor = false } = starting;
  const own: Clock = { now: () => clock.now() + ahead, after: (delayMs, wake) => clock.after(delayMs, wake) };
  const random = new SeededRandom(nodeId.length);
  const parts = { id: nodeId, transport: network.transport(nodeId), isFounder: begins, isSurvivor, clock: own, random };
  return startManager({
    nodeId: nodeId as NodeId,
    line: lineToLog({ wal, recovered: wal.recovered(), ...parts }),
    ...(begins ? { bootstrap: bootstrap(bootstrapInput()) } : {}),
    ...(onRemoved === undefined ? {} : { onRemoved }),
    ...(isSurvivor && { survivorEpoch: 2 }),
    clock: own,
    random,
    log: new MemoryLog(),
    loops: [],
    onFatal: (error) => expect.unreachable(String(error)),
  });
}

const create = (manager: Manager, name: string) =>
  manager.update(() => ({ preconditions: [], changes: [put('service', serviceObject({ id: name, name }))] }));

const node = (manager: Manager, id: string) => manager.view().get('node', id);

/** Asks for another role, of a node that is made where there is none, and waits until `isSo`. */
async function give(manager: Manager, id: string, Role: NodeRole, isSo: () => boolean): Promise<void> {
  await manager.update((view) => {
    const found = view.get('node', id) ?? nodeObject({ id });
    return { preconditions: [], changes: [put('node', { ...found, Spec: { ...found.Spec, Role } })] };
  });
  for (let turns = 0; !isSo(); turns++) {
    if (turns > 3_000) throw new Error(`${id} never becomes a ${Role}`);
    await settle(1);
  }
}

const promote = (manager: Manager, id: string) =>
  give(manager, id, 'manager', () => node(manager, id)?.ManagerStatus?.Reachability === 'reachable');

/** `node` begins the cluster, the others are made managers of it. */
async function clusterOf(ids: readonly string[], onRemoved = (_id: string): void => undefined) {
  const network = new TestNetwork();
  const first = await pass(start(network, testNodeId, { begins: true, onRemoved: () => onRemoved(testNodeId) }));
  const managers = new Map([[testNodeId as string, first]]);
  for (const id of ids) {
    managers.set(id, await pass(start(network, id, { onRemoved: () => onRemoved(id) })));
    await pass(promote(first, id));
  }
  const stop = () => pass(Promise.all([...managers.values()].map((manager) => manager.stop())));
  return { network, first, managers, stop };
}

test('a manager that joins shows what there is, takes changes, names the leader and leaves store time to it', async () => {
  const network = new TestNetwork();
  const first = await pass(start(network, testNodeId, { begins: true }));
  const second = await pass(start(network, 'second', { ahead: 3_600_000 }));
  expect(second.view().cluster()).toBeUndefined();
  await expect(create(second, 'early')).rejects.toMatchObject({ code: 'no-leader' });
  await pass(promote(first, 'second'));
  for (let ticks = 0; ticks < 50; ticks++) await pass(settle(1));
  expect((await pass(create(second, 'web'))).applied).toBe(true);
  expect(second.view().get('service', 'web')).toEqual(first.view().get('service', 'web'));
  expect([first.leader(), second.leader()]).toEqual([testNodeId, testNodeId]);
  expect(second.view().storeTime).toBeLessThanOrEqual(clock.now());
  expect(second.view().storeTime).toBeGreaterThan(clock.now() - 1_000);
  await pass(Promise.all([first.stop(), second.stop()]));
});

test('a leader that is to be a worker hands over, leaves the log, and is told that it did', async () => {
  const removed: string[] = [];
  const { managers, stop } = await clusterOf(['second', 'third'], (id) => removed.push(id));
  const second = managers.get('second') as Manager;
  await pass(give(second, testNodeId, 'worker', () => node(second, testNodeId)?.Internal.Role === 'worker'));
  expect(node(second, testNodeId)?.ManagerStatus).toBeUndefined();
  expect(['second', 'third']).toContain(second.leader());
  await pass(settle(100));
  expect(removed).toEqual([testNodeId]);
  await stop();
});

test('a manager that is gone shows so at once, and can be taken out', async () => {
  const { network, first, stop } = await clusterOf(['second', 'third']);
  network.cut.add('third');
  const shown = () => node(first, 'third')?.ManagerStatus?.Reachability;
  await pass(give(first, 'other', 'worker', () => shown() === 'unreachable'));
  await pass(give(first, 'third', 'worker', () => node(first, 'third')?.Internal.Role === 'worker'));
  expect(shown()).toBeUndefined();
  expect((await pass(create(first, 'web'))).applied).toBe(true);
  await stop();
});

test('a manager whose disk is full shows as unreachable until it has room, and nobody is demoted on its account', async () => {
  const { network, first, managers, stop } = await clusterOf(['second']);
  const wal = new MemoryWal();
  managers.set('third', await pass(start(network, 'third', { wal })));
  await pass(promote(first, 'third'));
  const shownAfter = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += TICK_MS) {
      await settle(12);
      clock.advance(TICK_MS);
    }
    return node(first, 'third')?.ManagerStatus?.Reachability;
  };
  wal.mood = 'full';
  await pass(create(first, 'web'));
  expect(await shownAfter(3_000)).toBe('reachable');
  expect(await shownAfter(4_000)).toBe('unreachable');
  expect(() => demotion(first.view(), 'second' as NodeId)).toThrow(/loss of quorum/);
  wal.mood = 'good';
  expect(await shownAfter(8_000)).toBe('reachable');
  await stop();
});

test('the node of a leader that is gone is down when it was silent for as long as any other may be', async () => {
  const { network, first, managers, stop } = await clusterOf(['second', 'third']);
  const holds = (view: View) => {
    const found = view.get('node', testNodeId) as Node;
    const Internal = { ...found.Internal, Holder: testNodeId };
    return { preconditions: [], changes: [put('node', { ...found, Status: { State: 'ready' }, Internal })] };
  };
  await pass(first.update(holds));
  network.cut.add(testNodeId);
  const cutAt = clock.now();
  const isDown = () => node(managers.get('second') as Manager, testNodeId)?.Status.State === 'down';
  while (!isDown() && clock.now() < cutAt + 10_000) {
    await settle(12);
    clock.advance(TICK_MS);
  }
  const afterMs = clock.now() - cutAt;
  expect(afterMs).toBeGreaterThan(2_800);
  expect(afterMs).toBeLessThan(3_500);
  network.cut.clear();
  await stop();
});

test('a manager that leaves the cluster has it go on without it; the last one can’t', async () => {
  const { first, managers, stop } = await clusterOf(['second']);
  const never = new AbortController().signal;
  const second = managers.get('second') as Manager;
  await pass(second.resign(never));
  await pass(second.stop());
  expect((await pass(create(first, 'web'))).applied).toBe(true);
  await expect(pass(first.resign(never))).rejects.toMatchObject({ code: 'node-demote-last-manager' });
  await stop();
});

test('a swarm that ended while it was made is told as such', async () => {
  const wal = new MemoryWal();
  const network = new TestNetwork();
  wal.mood = 'slow';
  const beginning = start(network, testNodeId, { begins: true, wal });
  beginning.catch(() => undefined);
  await settle(12);
  wal.release();
  await settle(12);
  // Its membership is on the disk, and nothing else.
  expect(wal.recovered().records).toHaveLength(1);
  const found = wal.recovered();
  const next = new MemoryWal();
  await next.append(found.records, found.hardState);
  await expect(pass(start(new TestNetwork(), testNodeId, { wal: next }))).rejects.toMatchObject({
    code: 'cluster-state-empty',
  });
});

test('the survivor of a lost majority goes on alone with all it has, in a new epoch, and knows no other manager', async () => {
  const network = new TestNetwork();
  const first = await pass(start(network, testNodeId, { begins: true }));
  const wal = new MemoryWal();
  const second = await pass(start(network, 'second', { wal }));
  await pass(promote(first, 'second'));
  await pass(create(first, 'web'));
  for (let ticks = 0; ticks < 50 && second.view().get('service', 'web') === undefined; ticks++) await pass(settle(1));
  await pass(Promise.all([first.stop(), second.stop()]));

  const survivor = await pass(start(new TestNetwork(), 'second', { wal, isSurvivor: true }));
  expect(survivor.leader()).toBe('second');
  expect(survivor.view().get('service', 'web')).toBeDefined();
  const epoch = survivor.view().cluster()?.Internal.Epoch;
  expect(epoch).toBeGreaterThan(1);
  expect(node(survivor, testNodeId)).toMatchObject({ Spec: { Role: 'worker' }, Internal: { Role: 'worker' } });
  expect(node(survivor, testNodeId)?.ManagerStatus).toBeUndefined();
  expect((await pass(create(survivor, 'later'))).applied).toBe(true);
  await pass(survivor.stop());
  const again = await pass(start(new TestNetwork(), 'second', { wal }));
  expect([again.leader(), again.view().cluster()?.Internal.Epoch]).toEqual(['second', epoch]);
  await pass(again.stop());
});
