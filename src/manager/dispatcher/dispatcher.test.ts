import { expect, test } from 'vitest';
import { change, description, FakeAgent, node, onNode1, setUp } from '../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../test/support/replication/fixtures.ts';
import { gateOnly } from '../../../test/support/skip.ts';
import { nodeObject, put, taskObject, write } from '../../../test/support/store/fixtures.ts';
import type { NodeId, Service, Task } from '../../model/index.ts';
import { memoryPair } from '../../rpc/index.ts';
import { storeError } from '../../store/index.ts';
import { SESSIONS_BETWEEN_YIELDS } from './sessions/acceptor.ts';

test('starts a session with all assigned tasks and sends each template once', async () => {
  const { connect, store } = setUp(onNode1);
  const startIndex = store.index;
  const agent = connect({ address: '10.0.0.7' });
  agent.open();
  await settle();
  expect(agent.received[0]).toMatchObject({
    kind: 'session',
    version: 1,
    managers: [{ nodeId: 'manager', address: '192.0.2.1:2377' }],
  });
  const [, first] = agent.received;
  expect(first?.kind === 'assignments' && first.assignments.fence).toEqual({ epoch: 1, term: 7, index: startIndex });
  expect(agent.take()).toEqual(['session', 'complete a=running b=running +service1(one)']);
  expect(node(store)).toMatchObject({
    Status: { State: 'ready', Addr: '10.0.0.7' },
    Description: description,
    Internal: { SessionID: expect.any(String) },
  });
});

test('spreads the sessions that one read barrier releases over several event loop turns', async () => {
  const nodes = 3 * SESSIONS_BETWEEN_YIELDS;
  const { connect, startDispatcher } = setUp({ nodes, service: {} });
  const barrier = Promise.withResolvers<void>();
  const dispatcher = startDispatcher('other', () => barrier.promise);
  for (let number = 1; number <= nodes; number++) connect({}, dispatcher).open(`node${number}`);
  await settle();
  barrier.resolve();
  await settle(1);
  expect(dispatcher.sessionCount).toBe(SESSIONS_BETWEEN_YIELDS);
  await settle(20);
  expect(dispatcher.sessionCount).toBe(nodes);
});

test('chains incremental updates by fence and omits status-only changes', async () => {
  const { store, join } = setUp(onNode1);
  const startIndex = store.index;
  const agent = await join();
  change(store, 'c', { Status: { State: 'assigned', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } });
  change(store, 'a', { DesiredState: 'shutdown' });
  await settle();
  const [message] = agent.received;
  expect(message).toMatchObject({ assignments: { appliesTo: { index: startIndex }, fence: { index: store.index } } });
  expect(agent.take()).toEqual(['incremental c=running a=shutdown']);
  change(store, 'b', { Status: { State: 'running', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } });
  await settle();
  expect(agent.take()).toEqual([]);
  const before = store.index;
  write(store, [{ kind: 'remove', table: 'task', id: 'a' }]);
  change(store, 'b', { NodeID: 'node2' as NodeId });
  await settle();
  expect(agent.received[0]).toMatchObject({ assignments: { appliesTo: { index: before - 1 } } });
  expect(agent.take()).toEqual(['incremental -a -b']);
});

test('dispatches the other changes of a commit when one of them fails', async () => {
  const { store, join, dispatcher, log } = setUp(onNode1);
  const agent = await join();
  const { manager, agent: agentSide } = memoryPair();
  dispatcher.accept(manager);
  new FakeAgent(agentSide).open('node2');
  await settle();
  Object.assign(manager, {
    send: () => {
      throw new Error('a bug');
    },
  });
  const task = store.get('task', 'a') as Task;
  write(store, [{ kind: 'remove', table: 'node', id: 'node2' }, put('task', { ...task, DesiredState: 'shutdown' })]);
  await settle();
  expect(agent.take()).toEqual(['incremental a=shutdown']);
  expect(log.events).toContain('error failed to dispatch commit');
});

test('sends a template once, resends it when it changes, and removes it with its last task', async () => {
  const { store, join } = setUp({ ...onNode1, tasks: [{ id: 'a', node: 'node1', state: 'running' }] });
  const agent = await join();
  const service = store.get('service', 'service1') as Service;
  const accept = (spec: Service['Spec']) =>
    write(store, [{ kind: 'put', table: 'service', object: { ...service, Spec: spec }, newVersion: true }]);
  accept({ ...service.Spec, Labels: { tier: 'front' } });
  await settle();
  expect(agent.take()).toEqual(['incremental +service1(one)']);
  accept({ ...service.Spec, TaskTemplate: { ContainerSpec: { Image: 'two' } } });
  await settle();
  expect(agent.take()).toEqual([]);
  write(store, [put('task', taskObject(store, { id: 'e', node: 'node1', state: 'assigned' }))]);
  await settle();
  expect(agent.take()).toEqual(['incremental e=running +service1(two)']);
  write(store, [{ kind: 'remove', table: 'task', id: 'a' }]);
  await settle();
  expect(agent.take()).toEqual(['incremental -a -service1.3']);
});

test('sends complete assignments when an agent requests a full sync', async () => {
  const { join } = setUp(onNode1);
  const agent = await join();
  agent.send({ kind: 'needComplete', sessionId: agent.joinedSessionId, request: 1 });
  await settle();
  expect(agent.take()).toEqual(['complete a=running b=running +service1(one)']);
});

test('splits a large change into several chained incremental updates', async () => {
  const { store, join } = setUp();
  const agent = await join();
  const tasks = Array.from({ length: 2_500 }, (_, at) =>
    taskObject(store, { node: 'node1', state: 'assigned' }, at + 1),
  );
  write(
    store,
    tasks.map((task) => put('task', task)),
  );
  await settle();
  const sizes = agent.received.map((one) => (one.kind === 'assignments' ? one.assignments.tasks.length : 0));
  expect(sizes).toEqual([500, 500, 500, 500, 500]);
  const fences = agent.received.map((one) => (one.kind === 'assignments' ? one.assignments.fence.index : 0));
  expect(fences).toEqual([...Array(4).fill(store.index - 2), store.index]);
  const bases = agent.received.map((one) => (one.kind === 'assignments' ? one.assignments.appliesTo?.index : 0));
  expect(bases).toEqual(Array(5).fill(store.index - 2));
});

test(
  'sends a large complete set in chunks, acknowledges heartbeats in between, and sends later changes afterward',
  gateOnly,
  async () => {
    const services = Array.from({ length: 300 }, (_, at) => ({
      id: `service${at + 1}`,
      name: `s${at + 1}`,
      spec: { TaskTemplate: { ContainerSpec: { Image: 'one', Env: [`LARGE=${'x'.repeat(60_000)}`] } } },
    }));
    const { store, connect } = setUp({ nodes: 1, services });
    const placement = { node: 'node1', state: 'running' } as const;
    const tasks = Array.from({ length: 20_000 }, (_, at) =>
      taskObject(store, { ...placement, service: `service${(at % 300) + 1}` }, at + 1),
    );
    write(
      store,
      tasks.map((task) => put('task', task)),
    );
    const before = store.index;
    const agent = connect();
    agent.open();
    await settle(3);
    agent.send({ kind: 'heartbeat', sessionId: agent.sessionId });
    change(store, 'task7', { DesiredState: 'shutdown' });
    await settle(150);
    const kinds = agent.received.map(({ kind }) => kind);
    expect(kinds.indexOf('heartbeatAck')).toBeLessThan(kinds.length / 2);
    const assignments = agent.received.flatMap((one) => (one.kind === 'assignments' ? [one.assignments] : []));
    const parts = assignments.filter(({ kind }) => kind === 'complete');
    expect(parts.map(({ chunk }) => chunk?.number)).toEqual(parts.map((_, at) => at + 1));
    expect(parts.map(({ chunk }) => chunk?.isLast)).toEqual(parts.map((_, at) => at === parts.length - 1));
    expect(parts.every(({ fence }) => fence.index === before)).toBe(true);
    expect(new Set(parts.flatMap((part) => part.tasks.map(({ ID }) => ID))).size).toBe(20_000);
    expect(parts.flatMap((part) => part.templates)).toHaveLength(300);
    expect(assignments.slice(parts.length)).toMatchObject([
      { kind: 'incremental', appliesTo: { index: before }, tasks: [{ ID: 'task7', DesiredState: 'shutdown' }] },
    ]);
  },
);

test('closes the session with the reason when a template exceeds the message limit', async () => {
  const spec = { TaskTemplate: { ContainerSpec: { Image: 'one', Env: ['x'.repeat(9_000_000)] } } };
  const { connect, log } = setUp({ nodes: 1, service: { spec }, tasks: [{ node: 'node1', state: 'running' }] });
  const agent = connect();
  agent.open();
  await settle();
  expect(agent.take().at(-1)).toMatch(/^ended failed to send assignments to this node: .* split it/);
  expect(log.events).toContain('error failed to send assignments');
});

test('records the fence that an agent acknowledges', async () => {
  const { dispatcher, join } = setUp();
  const agent = await join();
  const fence = { epoch: 1, term: 7, index: 3 };
  agent.send({ kind: 'applied', sessionId: agent.joinedSessionId, fence });
  await settle();
  expect(dispatcher.applied('node1' as NodeId)).toEqual(fence);
});

test("uses a node's advertised address, or else the source address of its connection", async () => {
  const { store, connect } = setUp();
  const implicit = connect({ address: '192.0.2.7' });
  implicit.open('node1');
  const explicit = connect({ address: '192.0.2.8' });
  explicit.send({
    kind: 'openSession',
    version: 1,
    nodeId: 'node2' as NodeId,
    description,
    bootId: 'b',
    address: '192.0.2.9',
  });
  await settle();
  expect(['node1', 'node2'].map((id) => node(store, id).Status.Addr)).toEqual(['192.0.2.7', '192.0.2.9']);
});

test('replaces an older session of the same node', async () => {
  const { store, join, dispatcher } = setUp();
  const older = await join();
  const newer = await join();
  expect(older.take()).toEqual(['ended a newer session of this node was opened']);
  expect(older.closed).toBeDefined();
  expect(node(store).Internal.SessionID).toBe(newer.joinedSessionId);
  expect(dispatcher.sessionCount).toBe(1);
});

test('rejects unknown nodes, mismatched certificates and invalid session IDs', async () => {
  const { connect, join } = setUp();
  const unknownNode = connect();
  unknownNode.open('node99');
  const impostor = connect({ nodeId: 'node2' as NodeId });
  impostor.open('node1');
  const withoutSession = connect();
  withoutSession.send({ kind: 'heartbeat', sessionId: 'none' });
  const wrongSession = await join('node2');
  wrongSession.send({ kind: 'heartbeat', sessionId: 'none' });
  await settle();
  expect(unknownNode.take()).toEqual(['ended removed']);
  expect(impostor.take()).toEqual(['ended the certificate of this connection belongs to node node2, not to node1']);
  expect(withoutSession.take()).toEqual(['ended session invalid']);
  expect(wrongSession.take()).toEqual(['ended session invalid']);
});

test('closes a connection that does not open a session', async () => {
  const { connect, clock } = setUp();
  const silent = connect();
  clock.advance(10_000);
  await settle();
  expect(silent.closed).toBe('no session was opened within 10 s');
});

test('marks a node down after three missed heartbeat periods, and ready on a new session', async () => {
  const { store, clock, join } = setUp();
  const agent = await join();
  for (let beat = 0; beat < 4; beat++) {
    clock.advance(2_900);
    agent.send({ kind: 'heartbeat', sessionId: agent.joinedSessionId });
    await settle();
  }
  expect(agent.take()).toEqual(Array(4).fill('heartbeatAck'));
  expect(node(store).Status.State).toBe('ready');
  clock.advance(2_999);
  await settle();
  expect(node(store).Status.State).toBe('ready');
  clock.advance(1);
  await settle();
  expect(node(store).Status).toMatchObject({ State: 'down', Message: 'heartbeat failure' });
  expect(node(store).Internal.SessionID).toBeUndefined();
  expect(agent.take()).toEqual(['ended heartbeat failure']);
  await join();
  expect(node(store).Status.State).toBe('ready');
});

test('gives nodes a grace period as unknown under a new leader and leaves down nodes unchanged', async () => {
  const nodes = [{}, { state: 'down' }, { state: 'unknown' }, { state: 'disconnected' }] as const;
  const { store, clock, join } = setUp({ nodes });
  const { Revision } = node(store, 'node2').Internal;
  await settle();
  const moved = 'Node moved to "unknown" state due to leadership change in cluster';
  expect(node(store, 'node1').Status).toMatchObject({ State: 'unknown', Message: moved });
  expect(node(store, 'node4').Status.State).toBe('disconnected');
  await join('node4');
  expect(node(store, 'node4').Status.State).toBe('ready');
  clock.advance(14_999);
  await settle();
  expect(node(store, 'node1').Status.State).toBe('unknown');
  clock.advance(1);
  await settle();
  const failed = { State: 'down', Message: 'heartbeat failure for node in "unknown" state' };
  expect(node(store, 'node1').Status).toMatchObject(failed);
  expect(node(store, 'node3').Status).toMatchObject(failed);
  expect(node(store, 'node2').Internal.Revision).toBe(Revision);
});

test('applies the normal heartbeat timeout to a node that reconnected to a new leader', async () => {
  const { store, clock, join } = setUp({ nodes: 2 });
  await join('node1');
  clock.advance(3_000);
  await settle();
  expect(node(store, 'node1').Status).toMatchObject({ State: 'down', Message: 'heartbeat failure' });
  expect(node(store, 'node1').Internal.DownSince).toBe(3_000);
  expect(node(store, 'node2').Status.State).toBe('unknown');
  await join('node1');
  expect(node(store, 'node1').Internal.DownSince).toBeUndefined();
});

test('applies a shorter heartbeat period only after the agent has received it', async () => {
  const { store, clock, join } = setUp();
  const cluster = store.cluster() ?? expect.unreachable('no cluster');
  const setPeriod = (seconds: number) => {
    const Spec = { ...cluster.Spec, Dispatcher: { HeartbeatPeriod: seconds * 1e9 } };
    write(store, [{ kind: 'put', table: 'cluster', object: { ...cluster, Spec } }]);
  };
  setPeriod(20);
  const agent = await join('node1');
  const stateAfter = async (message: Parameters<typeof agent.send>[0], silentMs: number) => {
    agent.send(message);
    await settle();
    clock.advance(silentMs);
    await settle();
    return node(store, 'node1').Status.State;
  };
  const beat = { kind: 'heartbeat', sessionId: agent.joinedSessionId } as const;
  await stateAfter(beat, 50_000);
  setPeriod(1);
  expect(await stateAfter({ ...beat, kind: 'statuses', batch: 1, statuses: [] }, 19_000)).toBe('ready');
});

test('sends a shorter heartbeat period without waiting for the next heartbeat', async () => {
  const { store, join } = setUp();
  const cluster = store.cluster() ?? expect.unreachable('no cluster');
  const agent = await join();
  const periodsSentAfterSetting = async (seconds: number) => {
    const Spec = { ...cluster.Spec, Dispatcher: { HeartbeatPeriod: seconds * 1e9 } };
    write(store, [{ kind: 'put', table: 'cluster', object: { ...cluster, Spec } }]);
    await settle();
    const acks = agent.received.splice(0).filter((message) => message.kind === 'heartbeatAck');
    return acks.map(({ heartbeatPeriodMs }) => Math.round(heartbeatPeriodMs / 1000));
  };
  expect(await periodsSentAfterSetting(60)).toEqual([]);
  agent.send({ kind: 'heartbeat', sessionId: agent.joinedSessionId });
  await settle();
  agent.take();
  expect(await periodsSentAfterSetting(2)).toEqual([2]);
  expect(await periodsSentAfterSetting(2)).toEqual([]);
});

test('sends agents the configured heartbeat period with up to 10% jitter', async () => {
  const { store, join } = setUp();
  const cluster = store.cluster();
  const agent = await join();
  const announcedPeriod = async (HeartbeatPeriod: number) => {
    if (cluster === undefined) throw new Error('no cluster');
    const object = { ...cluster, Spec: { ...cluster.Spec, Dispatcher: { HeartbeatPeriod } } };
    write(store, [{ kind: 'put', table: 'cluster', object }]);
    agent.send({ kind: 'heartbeat', sessionId: agent.joinedSessionId });
    await settle();
    const ack = agent.received.splice(0).at(-1);
    return ack?.kind === 'heartbeatAck' ? ack.heartbeatPeriodMs : undefined;
  };
  for (let beat = 0; beat < 10; beat++) {
    for (const [period, low, high] of [
      [0, 900, 1_000],
      [20_000_000_000, 18_000, 20_000],
    ] as const) {
      const ack = await announcedPeriod(period);
      expect(ack).toBeGreaterThanOrEqual(low);
      expect(ack).toBeLessThanOrEqual(high);
    }
  }
});

test('rate-limits a node that opens sessions repeatedly', async () => {
  const { clock, join, connect } = setUp();
  for (let opened = 0; opened < 3; opened++) await join();
  const tryOpen = async () => {
    const agent = connect();
    agent.open();
    await settle();
    return agent.take()[0];
  };
  expect(await tryOpen()).toMatch(/^ended node node1 exceeded rate limit .* copy of its state directory/);
  await join('node2');
  clock.advance(8_000);
  expect(await tryOpen()).toMatch(/^ended node node1 exceeded rate limit .* copy of its state directory/);
  clock.advance(1);
  expect(await tryOpen()).toBe('session');
});

test('gives a node with a new certificate time to reconnect, and does not rate-limit it', async () => {
  const { store, clock, join } = setUp();
  await join();
  for (let renewal = 0; renewal < 6; renewal++) {
    const { Internal, ...current } = node(store);
    const Certificates = [{ Fingerprint: `certificate ${renewal}`, ValidFrom: 0, ValidUntil: 1 }];
    write(store, [put('node', { ...current, Internal: { ...Internal, Certificates } })]);
    clock.advance(5_000);
    await settle();
    expect(node(store).Status.State).toBe('ready');
    const { joinedSessionId } = await join();
    expect(node(store).Internal.SessionID).toBe(joinedSessionId);
  }
  clock.advance(3_000);
  await settle();
  expect(node(store).Status.State).toBe('down');
});

test('writes a node only when it has changed', async () => {
  const { store, join } = setUp();
  const agent = await join();
  const { Revision } = node(store).Internal;
  agent.send({ kind: 'description', sessionId: agent.joinedSessionId, description: { ...description } });
  agent.send({ kind: 'heartbeat', sessionId: agent.joinedSessionId });
  await settle();
  expect(node(store).Internal.Revision).toBe(Revision);
  agent.send({
    kind: 'description',
    sessionId: agent.joinedSessionId,
    description: { ...description, Hostname: 'beta' },
  });
  await settle();
  expect(node(store).Description?.Hostname).toBe('beta');
});

test('retries a failed node write', async () => {
  const { store, clock, connect, proposer, log } = setUp({ nodes: [{ state: 'down' }] });
  proposer.mode = 'rejected';
  connect().open();
  await settle();
  expect(log.events).toContain('warn failed to write node status');
  proposer.mode = 'normal';
  clock.advance(1_000);
  await settle();
  expect(node(store).Status.State).toBe('ready');
});

test('drops a node update that is too large for an entry and writes the next one', async () => {
  const { store, clock, join, proposer, log } = setUp();
  const agent = await join();
  const submit = proposer.submit.bind(proposer);
  proposer.submit = () => Promise.reject(storeError('transaction-too-large', { size: '2 MB', limit: '1 MB' }));
  agent.send({
    kind: 'description',
    sessionId: agent.joinedSessionId,
    description: { ...description, Hostname: 'huge' },
  });
  await settle();
  expect(log.events).toContain('error dropped a node update that cannot be committed');
  proposer.submit = submit;
  clock.advance(1_000);
  await settle();
  expect(node(store).Description?.Hostname).toBe('alpha');
  agent.send({
    kind: 'description',
    sessionId: agent.joinedSessionId,
    description: { ...description, Hostname: 'beta' },
  });
  await settle();
  expect(node(store).Description?.Hostname).toBe('beta');
});

test('ends the session of a removed node with the reason removed', async () => {
  const { store, join, dispatcher } = setUp();
  const agent = await join();
  write(store, [{ kind: 'remove', table: 'node', id: 'node1' }]);
  await settle();
  expect(agent.take()).toEqual(['ended removed']);
  expect(dispatcher.sessionCount).toBe(0);
});

test('closes all sessions and rejects new ones after stop', async () => {
  const { dispatcher, join, connect, store } = setUp();
  const agent = await join();
  dispatcher.stop('this manager is stopping');
  await settle();
  expect(agent.take()).toEqual(['ended this manager is stopping']);
  const late = connect();
  await settle();
  expect(late.take()).toEqual(['ended this manager has no contact with a leader']);
  expect(node(store).Status.State).toBe('ready');
});

test('marks its nodes as disconnected on a graceful shutdown', async () => {
  const { dispatcher, join, store } = setUp();
  const agent = await join();
  await dispatcher.disconnect('this manager is stopping');
  expect(agent.take()).toEqual(['ended this manager is stopping']);
  const Message = 'node is currently trying to find new manager';
  expect(node(store, 'node1').Status).toMatchObject({ State: 'disconnected', Message });
  expect(node(store, 'node2').Status.State).toBe('unknown');
});

test('marks a node down if it joins but never opens a session', async () => {
  const { store, clock } = setUp({});
  write(store, [put('node', nodeObject({ state: 'unknown' }))]);
  clock.advance(15_000);
  await settle();
  expect(node(store).Status.State).toBe('down');
});

test('closes only the connection whose message caused an error, and logs the error', async () => {
  const { connect, join, store, log } = setUp();
  const agent = await join('node2');
  store.cluster = () => {
    throw new Error('broken');
  };
  const other = connect();
  other.send({ kind: 'trustRequest', version: 1 });
  await settle();
  expect(other.closed).toBe(
    "the manager failed to handle a message of kind trustRequest; see the manager's log for details",
  );
  expect(agent.closed).toBeUndefined();
  expect(log.fields.at(-1)).toMatchObject({ kind: 'trustRequest', error: 'broken' });
});

test('marks a silent node as down only when the managers have caught up', async () => {
  const { store, clock, join, load } = setUp();
  await join();
  load.graceMs = 300_000;
  clock.advance(60_000);
  await settle();
  expect(node(store).Status.State).toBe('ready');
  load.graceMs = 0;
  clock.advance(500);
  await settle();
  expect(node(store).Status.State).toBe('down');
});
