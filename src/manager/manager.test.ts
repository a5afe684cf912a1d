import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { bootstrapInput } from '../../test/support/manager/fixtures.ts';
import {
  lineToLog,
  MemoryLog,
  MemoryWal,
  testNodeId as nodeId,
  settle,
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
    line: lineToLog({ wal, recovered: wal.recovered(), clock, random }),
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

/** An agent that runs whatever it is told to, at once. */
function runEverything(manager: Manager): { connection: AgentConnection; heard: ManagerMessage[] } {
  const { agent, manager: end } = memoryPair();
  const heard: ManagerMessage[] = [];
  let sessionId = '';
  let batch = 0;
  agent.onMessage((message) => {
    heard.push(message);
    if (message.kind === 'session') sessionId = message.sessionId;
    if (message.kind !== 'assignments' || message.assignments.tasks.length === 0) return;
    const statuses = message.assignments.tasks.map(({ ID }) => ({
      taskId: ID as TaskId,
      status: { State: 'running' as const, Message: 'started', Timestamp: '2026-01-01T00:00:00Z' },
    }));
    agent.send({ kind: 'statuses', sessionId, batch: ++batch, statuses });
    agent.send({ kind: 'applied', sessionId, fence: message.assignments.fence });
  });
  manager.acceptAgent(end);
  const description = {
    Hostname: 'alpha',
    Platform: { OS: 'linux', Architecture: 'x86_64' },
    Resources: { NanoCPUs: 4e9, MemoryBytes: 8e9 },
  };
  agent.send({ kind: 'openSession', version: 1, nodeId, description, bootId: 'boot' });
  return { connection: agent, heard };
}

test('a new swarm begins with its first entry, stamped with the clock, and leads', async () => {
  const { manager, wal } = await start();
  expect(manager.view().cluster()).toMatchObject({ ID: 'cluster', CreatedAt: '2023-11-14T22:13:20Z' });
  // Version 1 is nobody's: it is what clients try as a stale one.
  expect(manager.view().cluster()?.Version).toEqual({ Index: 3 });
  expect(manager.leadership()).toMatchObject({ role: 'leader', leader: nodeId });
  expect(manager.leader()).toBe(nodeId);
  await manager.readBarrier();
  await manager.stop();
  expect(wal.isClosed).toBe(true);
  await expect(manager.readBarrier()).rejects.toMatchObject({ code: 'manager-stopping' });
  await expect(manager.update(createWeb)).rejects.toMatchObject({ code: 'manager-stopping' });
});

test('a version that does not know the feature level of its log refuses it, and leaves it to one that does', async () => {
  const later = { Version: '0.2.0', OldestLevel: 1, NewestLevel: 2 };
  const input = { ...bootstrapInput(), description: { Internal: { Ruche: later } } };
  const { manager, wal } = await start(undefined, { runs: later, bootstrap: bootstrap(input) });
  await manager.stop();
  const commands = () => wal.recovered().records.filter(({ kind = 0 }) => kind === 0);
  const before = commands();
  await expect(start(wal)).rejects.toThrow('this swarm works with feature level 2, and Ruche');
  expect(commands()).toEqual(before);
  const again = await start(wal, { runs: later });
  expect(again.manager.view().cluster()?.Internal).toMatchObject({ FeatureLevel: 2, FeatureVersion: '0.2.0' });
  await again.manager.stop();
});

test('a service becomes running tasks on the agent, through loops, dispatcher and log', async () => {
  let measured = 0;
  const timeCommit = () => () => {
    measured += 1;
  };
  const { manager } = await start(undefined, { timeCommit });
  // Raft's own entries, which nobody proposed.
  const others = manager.view().index - measured;
  const { heard } = runEverything(manager);
  await settle();
  const commits: Commit[] = [];
  const leave = manager.watch((commit) => commits.push(commit));
  expect((await manager.update(createWeb)).applied).toBe(true);
  await settle(20);
  const tasks = [...manager.view().list('task')];
  expect(tasks.map(({ NodeID, Status }) => [NodeID, Status.State])).toEqual([
    [nodeId, 'running'],
    [nodeId, 'running'],
  ]);
  expect(heard.some(({ kind }) => kind === 'statusesAck')).toBe(true);
  expect(manager.dispatcher.applied(nodeId)?.term).toBe(manager.leadership().term);
  // The service; its tasks, placed; what the agent says of them.
  expect(commits.map(({ changes }) => changes.map(({ table }) => table).join())).toEqual([
    'template,service',
    'task,task',
    'task,task',
  ]);
  const { tasks: totals, nodes, objects, sessions } = manager.figures();
  expect([totals.get('running'), nodes.get('ready'), objects.get('service'), sessions]).toEqual([2, 1, 1, 1]);
  expect(measured).toBe(manager.view().index - others);
  leave();
  await manager.stop();
});

test('a restart goes on with what was acknowledged, under a higher term', async () => {
  const { manager, wal } = await start();
  await manager.update(createWeb);
  const { term } = manager.leadership();
  const before = JSON.stringify([...manager.view().list('service')]);
  await manager.stop();
  const again = await start(wal);
  expect(JSON.stringify([...again.manager.view().list('service')])).toBe(before);
  expect(again.manager.leadership().term).toBeGreaterThan(term);
  await again.manager.stop();
});

test('once it serves after a crash, no node seems ready of which it has not heard since', async () => {
  const { manager, wal } = await start();
  runEverything(manager);
  await settle();
  expect(manager.view().get('node', nodeId)?.Status.State).toBe('ready');
  const again = await start(wal);
  expect(again.manager.view().get('node', nodeId)?.Status.State).toBe('unknown');
  await again.manager.stop();
});

test('a manager whose disk hangs while it starts waits for it, and says so', async () => {
  const { manager, wal } = await start();
  await manager.update(createWeb);
  await manager.stop();
  wal.mood = 'slow';
  const clock = new ManualClock(1_700_000_000_000);
  const random = new SeededRandom(4);
  const log = new MemoryLog();
  const line = lineToLog({ wal, recovered: wal.recovered(), clock, random });
  const fatal: Error[] = [];
  const starting = startManager({ nodeId, line, clock, random, log, onFatal: (error) => fatal.push(error) });
  await settle();
  // The log is open: what hangs from now on is the member's own vote.
  wal.release();
  for (let second = 0; second < 25; second++) {
    clock.advance(1_000);
    await settle();
  }
  const waits = 'warn this manager waits for its disk to take what it writes';
  expect(log.events.filter((event) => event === waits)).toHaveLength(2);
  wal.mood = 'good';
  wal.release();
  const started = await starting;
  expect(started.leadership().role).toBe('leader');
  expect([...started.view().list('service')]).toHaveLength(1);
  expect(fatal).toEqual([]);
  await started.stop();
});

test('two that take one name: the second learns what failed', async () => {
  const { manager } = await start(new MemoryWal(), { loops: [] });
  const outcomes = await Promise.all([manager.update(createWeb), manager.update(createWeb)]);
  expect(outcomes.map(({ applied }) => applied)).toEqual([true, false]);
  await manager.stop();
});

test('a watcher that throws is logged, and the state goes on', async () => {
  const { manager, log } = await start(new MemoryWal(), { loops: [] });
  manager.watch(() => {
    throw new Error('bug');
  });
  expect((await manager.update(createWeb)).applied).toBe(true);
  expect(log.events).toEqual(['info state recovered', 'error watcher failed']);
  await manager.stop();
});

test('a disk that breaks ends leadership and the daemon', async () => {
  const { manager, wal, fatal } = await start(new MemoryWal(), { loops: [] });
  wal.mood = 'broken';
  await expect(manager.update(createWeb)).rejects.toMatchObject({ code: 'outcome-unknown' });
  await settle();
  expect(fatal).toHaveLength(1);
  expect(manager.leader()).toBeUndefined();
  await expect(manager.update(createWeb)).rejects.toMatchObject({ code: 'no-leader' });
  await manager.stop();
});
