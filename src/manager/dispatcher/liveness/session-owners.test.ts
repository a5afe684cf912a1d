import { expect, test } from 'vitest';
import { node, onNode1, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { put, write } from '../../../../test/support/store/fixtures.ts';
import type { NodeId, NodeRole } from '../../../model/index.ts';
import type { Store } from '../../../store/index.ts';
import { HOST_UNREACHABLE } from './node-states.ts';
import { MASS_RECONNECT_NODES, MAX_MASS_RECONNECT_MS } from './unowned-nodes.ts';

const other = 'other' as NodeId;

function setRole(store: Store, id: string, Role: NodeRole): void {
  const current = node(store, id);
  write(store, [put('node', { ...current, Spec: { ...current.Spec, Role } })]);
}

test('records the session owner, and the previous owner does not mark a moved node down', async () => {
  const { store, clock, log, join, startDispatcher } = setUp();
  const previous = await join();
  expect(node(store).Internal.SessionOwner).toBe('manager');
  const second = startDispatcher('other');
  const agent = await join('node1', second);
  expect(node(store).Internal).toMatchObject({ SessionOwner: 'other', SessionID: agent.joinedSessionId });
  expect(previous.take()).toEqual(['ended a newer session of this node was opened']);
  clock.advance(2_000);
  agent.send({ kind: 'heartbeat', sessionId: agent.joinedSessionId });
  await settle();
  clock.advance(2_999);
  await settle();
  expect(node(store).Status.State).toBe('ready');
  expect(log.events).not.toContain('warn node lost');
  clock.advance(1);
  await settle();
  expect(node(store).Status).toMatchObject({ State: 'down', Message: 'heartbeat failure' });
  expect(node(store).Internal.SessionOwner).toBeUndefined();
});

test.each([
  ['15 s after the last one', 30_000, 45_000],
  ['at the limit', MAX_MASS_RECONNECT_MS - 10_000, MAX_MASS_RECONNECT_MS],
])('extends the grace period while many nodes reconnect, and ends it %s', async (_, lastReconnectMs, downMs) => {
  const { store, clock } = setUp({ nodes: MASS_RECONNECT_NODES });
  const downCount = () => [...store.list('node')].filter(({ Status }) => Status.State === 'down').length;
  let reconnected = 0;
  await settle();
  while (clock.now() < lastReconnectMs) {
    clock.advance(10_000);
    const returning = node(store, `node${++reconnected}`);
    write(store, [put('node', { ...returning, Internal: { ...returning.Internal, SessionOwner: other } })]);
    await settle();
  }
  clock.advance(downMs - lastReconnectMs - 1);
  await settle();
  expect(downCount()).toBe(0);
  clock.advance(1);
  await settle();
  expect(downCount()).toBe(MASS_RECONNECT_NODES - reconnected);
});

test("gives the nodes of a lost manager a grace period, except for the manager's own node", async () => {
  const { store, clock, join, startDispatcher, reachable } = setUp({ nodes: [{}, {}, { id: 'other' }] });
  setRole(store, other, 'manager');
  const second = startDispatcher('other');
  for (const id of ['node1', 'node2', 'other']) await join(id, second);
  reachable.delete(other);
  // Simulate a frozen process, which neither reads nor writes.
  second.stop('frozen');
  clock.advance(1_000);
  await settle();
  expect(node(store)).toMatchObject({ Status: { State: 'unknown', Message: expect.stringContaining('find new') } });
  await join('node2');
  clock.advance(1_499);
  await settle();
  expect(node(store, 'other').Status.State).toBe('unknown');
  clock.advance(1);
  await settle();
  expect(node(store, 'other').Status.State).toBe('down');
  const agent = await join('node2');
  for (let beat = 0; beat < 6; beat++) {
    clock.advance(2_249);
    agent.send({ kind: 'heartbeat', sessionId: agent.joinedSessionId });
    await settle();
  }
  expect(node(store).Status.State).toBe('unknown');
  clock.advance(6);
  await settle();
  expect(node(store).Status.State).toBe('down');
  expect(node(store, 'node2').Status.State).toBe('ready');
});

test("gives a demoted manager's own node the full grace period to find another manager", async () => {
  const { store, clock, join, startDispatcher, reachable } = setUp({ nodes: [{ id: 'other' }] });
  const second = startDispatcher('other');
  await join('other', second);
  setRole(store, other, 'worker');
  reachable.delete(other);
  second.stop('this manager is stopping');
  for (let seconds = 0; seconds < 15; seconds++) {
    clock.advance(1_000);
    await settle();
  }
  expect(node(store, 'other').Status.State).toBe('unknown');
});

test('restores the nodes of a manager that was briefly unreachable to ready', async () => {
  const { store, clock, join, startDispatcher, reachable } = setUp();
  const agent = await join('node1', startDispatcher('other'));
  reachable.delete(other);
  clock.advance(1_000);
  await settle();
  // The leader marked the node as unknown, and its session owner immediately corrected that.
  expect(node(store)).toMatchObject({
    Status: { State: 'ready' },
    Internal: { SessionID: agent.joinedSessionId, SessionOwner: other },
  });
  reachable.add(other);
  for (let beat = 0; beat < 20; beat++) {
    clock.advance(1_000);
    agent.send({ kind: 'heartbeat', sessionId: agent.joinedSessionId });
    await settle();
  }
  expect(node(store).Status.State).toBe('ready');
});

test("releases a restarted manager's nodes, and the leader gives them a grace period", async () => {
  const { store, clock, join, dispatcher, startDispatcher } = setUp();
  await join('node1', dispatcher);
  dispatcher.stop('killed');
  startDispatcher('manager');
  await settle();
  expect(node(store).Status.State).toBe('unknown');
  expect(node(store).Internal.SessionOwner).toBeUndefined();
  clock.advance(14_999);
  await settle();
  expect(node(store).Status.State).toBe('unknown');
  clock.advance(1);
  await settle();
  expect(node(store).Status.State).toBe('down');
});

test('opens a session only after the manager has caught up with the cluster', async () => {
  const caughtUp = Promise.withResolvers<void>();
  const { connect, startDispatcher } = setUp(onNode1);
  const agent = connect(
    {},
    startDispatcher('other', () => caughtUp.promise),
  );
  agent.open();
  agent.open();
  await settle();
  expect(agent.take()).toEqual([]);
  caughtUp.resolve();
  await settle();
  expect(agent.take()).toEqual(['session', 'complete a=running b=running +service1(one)', 'ended session invalid']);
  const late = connect(
    {},
    startDispatcher('cut off', () => Promise.reject(new Error('no leader'))),
  );
  late.open();
  await settle();
  expect(late.take()).toEqual(['ended this manager has no contact with a leader']);
});

test('gives a gracefully stopped node a grace period, but a silent node only three periods', async () => {
  const { store, clock, join } = setUp({ nodes: 2 });
  const [stopped] = [await join('node1'), await join('node2')];
  stopped.send({ kind: 'stopping', sessionId: stopped.joinedSessionId });
  await settle();
  expect(node(store)).toMatchObject({
    Status: { State: 'disconnected', Message: expect.stringContaining('keep running') },
  });
  expect(node(store).Internal.SessionOwner).toBeUndefined();
  clock.advance(3_000);
  await settle();
  expect(node(store, 'node2').Status.State).toBe('down');
  expect(node(store).Status.State).toBe('disconnected');
  const reconnected = await join('node1');
  expect(node(store).Status.State).toBe('ready');
  reconnected.send({ kind: 'stopping', sessionId: reconnected.joinedSessionId });
  await settle();
  clock.advance(14_999);
  await settle();
  expect(node(store).Status.State).toBe('disconnected');
  clock.advance(1);
  await settle();
  expect(node(store).Status.State).toBe('down');
});

test('rejects a session from a cloned node while the original is still alive', async () => {
  const { store, clock, join, connect, startDispatcher } = setUp();
  const first = await join();
  const second = startDispatcher('other');
  const connectClone = async () => {
    const clone = connect({}, second);
    clone.open('node1', undefined, 'another boot');
    await settle();
    return clone;
  };
  expect((await connectClone()).closed).toContain('if it is a clone of another node');
  expect([first.closed, node(store).Internal.SessionOwner]).toEqual([undefined, 'manager']);
  clock.advance(3_000);
  await settle();
  expect((await connectClone()).closed).toBeUndefined();
  expect(node(store).Internal.SessionOwner).toBe('other');
});

test.each([
  { host: 'running', isRunning: true, downAfterMs: 15_000 },
  { host: 'dead', isRunning: false, downAfterMs: 1_500 },
])("marks a lost manager's node down after $downAfterMs ms if its host is $host", async (expected) => {
  const { store, clock, join, startDispatcher, reachable, runningHosts } = setUp({ nodes: [{ id: 'other' }] });
  setRole(store, other, 'manager');
  const ManagerStatus = { Reachability: 'reachable', Addr: '192.0.2.2:2377' } as const;
  write(store, [put('node', { ...node(store, other), ManagerStatus })]);
  if (expected.isRunning) runningHosts.add(ManagerStatus.Addr);
  const second = startDispatcher('other');
  await join('other', second);
  reachable.delete(other);
  second.stop('crashed');
  for (const stepMs of [1_000, expected.downAfterMs - 1]) {
    clock.advance(stepMs);
    await settle();
  }
  expect(node(store, other).Status.State).toBe('unknown');
  clock.advance(1);
  await settle();
  expect(node(store, other).Status.State).toBe('down');
});

test("records a stopping manager's own node as disconnected, even if its agent is between two sessions", async () => {
  const { store, join, startDispatcher } = setUp({ nodes: [{ id: 'other' }] });
  const second = startDispatcher('other');
  const agent = await join('other', second);
  agent.send({ kind: 'heartbeat', sessionId: 'outdated' });
  await settle();
  expect([second.sessionCount, node(store, other).Status.State]).toEqual([0, 'ready']);
  await second.disconnect('the manager is stopping');
  expect(node(store, other).Status.State).toBe('disconnected');
});

test('keeps a manager that has just returned and registered its own node, although Raft still reports it as silent', async () => {
  const { store, clock, log, join, startDispatcher, reachable, silence } = setUp({ nodes: [{ id: 'other' }] });
  setRole(store, other, 'manager');
  reachable.delete(other);
  silence.ms = 5_000;
  clock.advance(1_900);
  await join('other', startDispatcher('other'));
  clock.advance(110);
  await settle();
  expect(node(store, other).Status.State).toBe('ready');
  expect(log.events).not.toContain('warn node lost');
});

test.each([true, false])(
  "reports that a lost manager's host is dead before a long heartbeat period ends (running: %s)",
  async (isRunning) => {
    const { store, clock, join, startDispatcher, reachable, runningHosts, silence } = setUp({
      nodes: [{ id: 'other' }],
    });
    const cluster = store.cluster() ?? expect.unreachable();
    write(store, [put('cluster', { ...cluster, Spec: { ...cluster.Spec, Dispatcher: { HeartbeatPeriod: 5e9 } } })]);
    setRole(store, other, 'manager');
    const ManagerStatus = { Reachability: 'reachable', Addr: '192.0.2.2:2377' } as const;
    write(store, [put('node', { ...node(store, other), ManagerStatus })]);
    if (isRunning) runningHosts.add(ManagerStatus.Addr);
    const second = startDispatcher('other');
    await join('other', second);
    reachable.delete(other);
    second.stop('crashed');
    const isReportedAfter = async (silentMs: number) => {
      silence.ms = silentMs;
      clock.advance(1_000);
      await settle();
      expect(node(store, other).Status.State).toBe('unknown');
      return node(store, other).Status.Message === HOST_UNREACHABLE;
    };
    expect([await isReportedAfter(1_500), await isReportedAfter(2_500)]).toEqual([false, false]);
    expect(await isReportedAfter(3_500)).toBe(!isRunning);
    // The manager responds to Raft again.
    expect(await isReportedAfter(0)).toBe(false);
  },
);

test.each([true, undefined])(
  'probes the host of an exclusive task whose daemon was lost together with its manager (running: %s)',
  async (isRunning) => {
    const { store, clock, join, startDispatcher, reachable, runningHosts } = setUp(onNode1);
    const [service = expect.unreachable()] = store.list('service');
    const Labels = { 'ruche.unreachable.action': 'stop' };
    write(store, [put('service', { ...service, Spec: { ...service.Spec, Labels } })]);
    const second = startDispatcher('other');
    await join('node1', second);
    write(store, [put('node', { ...node(store), Status: { ...node(store).Status, Addr: '192.0.2.3' } })]);
    if (isRunning) runningHosts.add('192.0.2.3:2377');
    reachable.delete(other);
    second.stop('crashed');
    for (const stepMs of [1_000, 15_000, 50]) {
      clock.advance(stepMs);
      await settle();
    }
    expect(node(store).Status.State).toBe('down');
    expect(node(store).Internal.MarkedDown?.HasLostDaemon).toBe(isRunning);
  },
);

test('gives a node whose host closed the connection a grace period, but not at its next failure', async () => {
  const { store, clock, join } = setUp();
  const stateAfter = async (delayMs: number) => {
    await settle();
    clock.advance(delayMs);
    await settle();
    return node(store).Status.State;
  };
  (await join()).exit();
  expect(await stateAfter(3_000)).toBe('disconnected');
  expect(await stateAfter(14_999)).toBe('disconnected');
  expect(await stateAfter(1)).toBe('down');
  (await join()).exit();
  expect(await stateAfter(1_000)).toBe('ready');
  await join();
  expect(await stateAfter(3_000)).toBe('down');
});
