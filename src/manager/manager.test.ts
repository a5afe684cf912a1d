import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { bootstrapInput } from '../../test/support/manager/fixtures.ts';
import {
  MemoryLog,
  MemoryWal,
  testNodeId as nodeId,
  settle,
  startLocalRaft,
} from '../../test/support/replication/fixtures.ts';
import { put, serviceObject } from '../../test/support/store/fixtures.ts';
import type { TaskId } from '../model/index.ts';
import { type AgentConnection, type ManagerMessage, memoryPair } from '../rpc/index.ts';
import type { Commit, View } from '../store/index.ts';
import { bootstrap } from './bootstrap.ts';
import { type Manager, type ManagerOptions, startManager } from './manager.ts';

const firstEntry = bootstrap(bootstrapInput());

async function start(wal = new MemoryWal(), extra: Partial<ManagerOptions> = {}) {
  const clock = new ManualClock(1_700_000_000_000);
  const fatal: Error[] = [];
  const log = new MemoryLog();
  const random = new SeededRandom(3);
  const manager = await startManager({
    nodeId,
    channel: startLocalRaft({ wal, recovered: wal.recovered(), clock, random }),
    bootstrap: firstEntry,
    clock,
    random,
    log,
    onFatal: (error) => fatal.push(error),
    ...extra,
  });
  return { manager, wal, clock, fatal, log };
}

const createWeb = (view: View) => ({
  preconditions: [{ kind: 'nameFree', table: 'service', name: 'web' } as const],
  changes: [put('service', serviceObject({ id: `web${view.index}`, name: 'web', replicas: 2 }))],
});

/** Connects a fake agent that immediately reports every assigned task as running. */
function connectFakeAgent(manager: Manager): { connection: AgentConnection; received: ManagerMessage[] } {
  const { agent, manager: managerSide } = memoryPair();
  const received: ManagerMessage[] = [];
  let sessionId = '';
  let batch = 0;
  agent.onMessage((message) => {
    received.push(message);
    if (message.kind === 'session') sessionId = message.sessionId;
    if (message.kind !== 'assignments' || message.assignments.tasks.length === 0) return;
    const statuses = message.assignments.tasks.map(({ ID }) => ({
      taskId: ID as TaskId,
      status: { State: 'running' as const, Message: 'started', Timestamp: '2026-01-01T00:00:00Z' },
    }));
    agent.send({ kind: 'statuses', sessionId, batch: ++batch, statuses });
    agent.send({ kind: 'applied', sessionId, fence: message.assignments.fence });
  });
  manager.acceptAgent(managerSide);
  const description = {
    Hostname: 'alpha',
    Platform: { OS: 'linux', Architecture: 'x86_64' },
    Resources: { NanoCPUs: 4e9, MemoryBytes: 8e9 },
  };
  agent.send({ kind: 'openSession', version: 1, nodeId, description, bootId: 'boot' });
  return { connection: agent, received };
}

test("bootstraps a new swarm with the clock's timestamp and becomes the leader", async () => {
  const { manager, wal } = await start();
  expect(manager.view().cluster()).toMatchObject({ ID: 'cluster', CreatedAt: '2023-11-14T22:13:20Z' });
  // No object has version 1, because clients use it as a known stale version.
  expect(manager.view().cluster()?.Version).toEqual({ Index: 3 });
  expect(manager.leadership()).toMatchObject({ role: 'leader', leader: nodeId });
  expect(manager.leader()).toBe(nodeId);
  await manager.readBarrier();
  await manager.stop();
  expect(wal.isClosed).toBe(true);
  await expect(manager.readBarrier()).rejects.toMatchObject({ code: 'manager-stopping' });
  await expect(manager.update(createWeb)).rejects.toMatchObject({ code: 'manager-stopping' });
});

test('refuses to start on an unsupported feature level and leaves the Raft log intact', async () => {
  const later = { Version: '9.0.0', OldestLevel: 3, NewestLevel: 90 };
  const input = { ...bootstrapInput(), description: { Internal: { Ruche: later } } };
  const { manager, wal } = await start(undefined, { runs: later, bootstrap: bootstrap(input) });
  await manager.stop();
  const commands = () => wal.recovered().records.filter(({ kind = 0 }) => kind === 0);
  const before = commands();
  await expect(start(wal)).rejects.toThrow('this swarm uses feature level 90, but Ruche');
  expect(commands()).toEqual(before);
  const restarted = await start(wal, { runs: later });
  expect(restarted.manager.view().cluster()?.Internal).toMatchObject({ FeatureLevel: 90, FeatureVersion: '9.0.0' });
  await restarted.manager.stop();
});

test('turns a service into running tasks through the loops, the dispatcher and the Raft log', async () => {
  let measured = 0;
  const timeCommit = () => () => {
    measured += 1;
  };
  const { manager } = await start(undefined, { timeCommit });
  // Raft's internal entries are not proposed, so they are not measured.
  const internalEntries = manager.view().index - measured;
  const { received } = connectFakeAgent(manager);
  await settle();
  const commits: Commit[] = [];
  const unwatch = manager.watch((commit) => commits.push(commit));
  expect((await manager.update(createWeb)).applied).toBe(true);
  await settle(20);
  const tasks = [...manager.view().list('task')];
  expect(tasks.map(({ NodeID, Status }) => [NodeID, Status.State])).toEqual([
    [nodeId, 'running'],
    [nodeId, 'running'],
  ]);
  expect(received.some(({ kind }) => kind === 'statusesAck')).toBe(true);
  expect(manager.dispatcher.applied(nodeId)?.term).toBe(manager.leadership().term);
  // The commits create the service, create and schedule its tasks, and record the agent's status updates.
  expect(commits.map(({ changes }) => changes.map(({ table }) => table).join())).toEqual([
    'template,service',
    'task,task',
    'task,task',
  ]);
  const { tasks: totals, nodes, objects, sessions } = manager.stats();
  expect([totals.get('running'), nodes.get('ready'), objects.get('service'), sessions]).toEqual([2, 1, 1, 1]);
  expect(measured).toBe(manager.view().index - internalEntries);
  unwatch();
  await manager.stop();
});

test('keeps acknowledged changes across a restart and uses a higher term', async () => {
  const { manager, wal } = await start();
  await manager.update(createWeb);
  const { term } = manager.leadership();
  const before = JSON.stringify([...manager.view().list('service')]);
  await manager.stop();
  const restarted = await start(wal);
  expect(JSON.stringify([...restarted.manager.view().list('service')])).toBe(before);
  expect(restarted.manager.leadership().term).toBeGreaterThan(term);
  await restarted.manager.stop();
});

test('does not report a node as ready after a crash until it reconnects', async () => {
  const { manager, wal } = await start();
  connectFakeAgent(manager);
  await settle();
  expect(manager.view().get('node', nodeId)?.Status.State).toBe('ready');
  const restarted = await start(wal);
  expect(restarted.manager.view().get('node', nodeId)?.Status.State).toBe('unknown');
  await restarted.manager.stop();
});

test('waits and logs a warning if the disk hangs during startup', async () => {
  const { manager, wal } = await start();
  await manager.update(createWeb);
  await manager.stop();
  wal.mode = 'slow';
  const clock = new ManualClock(1_700_000_000_000);
  const random = new SeededRandom(4);
  const log = new MemoryLog();
  const channel = startLocalRaft({ wal, recovered: wal.recovered(), clock, random });
  const fatal: Error[] = [];
  const starting = startManager({ nodeId, channel, clock, random, log, onFatal: (error) => fatal.push(error) });
  await settle();
  // Let the Raft log open. The next write that hangs is the member's own vote.
  wal.release();
  for (let second = 0; second < 25; second++) {
    clock.advance(1_000);
    await settle();
  }
  const warning = 'warn waiting for the disk to persist the Raft vote';
  expect(log.events.filter((event) => event === warning)).toHaveLength(2);
  wal.mode = 'good';
  wal.release();
  const started = await starting;
  expect(started.leadership().role).toBe('leader');
  expect([...started.view().list('service')]).toHaveLength(1);
  expect(fatal).toEqual([]);
  await started.stop();
});

test('applies only the first of two concurrent creates with the same name', async () => {
  const { manager } = await start(new MemoryWal(), { loops: [] });
  const outcomes = await Promise.all([manager.update(createWeb), manager.update(createWeb)]);
  expect(outcomes.map(({ applied }) => applied)).toEqual([true, false]);
  await manager.stop();
});

test('logs a watcher that throws and still applies the change', async () => {
  const { manager, log } = await start(new MemoryWal(), { loops: [] });
  manager.watch(() => {
    throw new Error('bug');
  });
  expect((await manager.update(createWeb)).applied).toBe(true);
  expect(log.events).toEqual(['info state recovered', 'error watcher failed']);
  await manager.stop();
});

test('gives up leadership and reports a fatal error when the disk fails', async () => {
  const { manager, wal, fatal } = await start(new MemoryWal(), { loops: [] });
  wal.mode = 'broken';
  await expect(manager.update(createWeb)).rejects.toMatchObject({ code: 'outcome-unknown' });
  await settle();
  expect(fatal).toHaveLength(1);
  expect(manager.leader()).toBeUndefined();
  await expect(manager.update(createWeb)).rejects.toMatchObject({ code: 'no-leader' });
  await manager.stop();
});
