import { expect, test } from 'vitest';
import { change, description, FakeAgent, node, onNode1, setUp } from '../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../test/support/replication/fixtures.ts';
import { nodeObject, put, taskObject, write } from '../../../test/support/store/fixtures.ts';
import type { NodeId, Service, Task } from '../../model/index.ts';
import { memoryPair } from '../../rpc/index.ts';
import { storeError } from '../../store/index.ts';

test('a session begins with all that the node should run: from assigned on, each template once', async () => {
  const { connect, store } = setUp(onNode1);
  const begun = store.index;
  const agent = connect({ address: '10.0.0.7' });
  agent.open();
  await settle();
  expect(agent.heard[0]).toMatchObject({
    kind: 'session',
    version: 1,
    managers: [{ nodeId: 'manager', address: '192.0.2.1:2377' }],
  });
  const [, first] = agent.heard;
  expect(first?.kind === 'assignments' && first.assignments.fence).toEqual({ epoch: 1, term: 7, index: begun });
  expect(agent.take()).toEqual(['session', 'complete a=running b=running +service1(one)']);
  expect(node(store)).toMatchObject({
    Status: { State: 'ready', Addr: '10.0.0.7' },
    Description: description,
    Internal: { SessionID: expect.any(String) },
  });
});

test('increments are chained by fences and hold what changed besides the status', async () => {
  const { store, join } = setUp(onNode1);
  const begun = store.index;
  const agent = await join();
  change(store, 'c', { Status: { State: 'assigned', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } });
  change(store, 'a', { DesiredState: 'shutdown' });
  await settle();
  const [message] = agent.heard;
  expect(message).toMatchObject({ assignments: { appliesTo: { index: begun }, fence: { index: store.index } } });
  expect(agent.take()).toEqual(['incremental c=running a=shutdown']);
  change(store, 'b', { Status: { State: 'running', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } });
  await settle();
  expect(agent.take()).toEqual([]);
  const before = store.index;
  write(store, [{ kind: 'remove', table: 'task', id: 'a' }]);
  change(store, 'b', { NodeID: 'node2' as NodeId });
  await settle();
  expect(agent.heard[0]).toMatchObject({ assignments: { appliesTo: { index: before - 1 } } });
  expect(agent.take()).toEqual(['incremental -a -b']);
});

test('a change that can not be dispatched keeps no other from its node', async () => {
  const { store, join, dispatcher, log } = setUp(onNode1);
  const agent = await join();
  const { manager, agent: end } = memoryPair();
  dispatcher.accept(manager);
  new FakeAgent(end).open('node2');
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
  expect(log.events).toContain('error commit not dispatched');
});

test('a template travels once, again when its row changes, and is withdrawn with its last task', async () => {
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

test('an agent that lost its place gets all anew', async () => {
  const { join } = setUp(onNode1);
  const agent = await join();
  agent.send({ kind: 'needComplete', sessionId: agent.joined, request: 1 });
  await settle();
  expect(agent.take()).toEqual(['complete a=running b=running +service1(one)']);
});

test('many changes at once go in several increments, all of which an agent obeys', async () => {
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
  const sizes = agent.heard.map((one) => (one.kind === 'assignments' ? one.assignments.tasks.length : 0));
  expect(sizes).toEqual([500, 500, 500, 500, 500]);
  const fences = agent.heard.map((one) => (one.kind === 'assignments' ? one.assignments.fence.index : 0));
  expect(fences).toEqual([...Array(4).fill(store.index - 2), store.index]);
  const bases = agent.heard.map((one) => (one.kind === 'assignments' ? one.assignments.appliesTo?.index : 0));
  expect(bases).toEqual(Array(5).fill(store.index - 2));
});

test('a complete set that no message can hold goes in parts, between which others are heard; changes follow it', async () => {
  const services = Array.from({ length: 300 }, (_, at) => ({
    id: `service${at + 1}`,
    name: `s${at + 1}`,
    spec: { TaskTemplate: { ContainerSpec: { Image: 'one', Env: [`LARGE=${'x'.repeat(60_000)}`] } } },
  }));
  const { store, connect } = setUp({ nodes: 1, services });
  const place = { node: 'node1', state: 'running' } as const;
  const tasks = Array.from({ length: 20_000 }, (_, at) =>
    taskObject(store, { ...place, service: `service${(at % 300) + 1}` }, at + 1),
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
  const kinds = agent.heard.map(({ kind }) => kind);
  expect(kinds.indexOf('heartbeatAck')).toBeLessThan(kinds.length / 2);
  const heard = agent.heard.flatMap((one) => (one.kind === 'assignments' ? [one.assignments] : []));
  const parts = heard.filter(({ kind }) => kind === 'complete');
  expect(parts.map(({ part }) => part?.number)).toEqual(parts.map((_, at) => at + 1));
  expect(parts.map(({ part }) => part?.isLast)).toEqual(parts.map((_, at) => at === parts.length - 1));
  expect(parts.every(({ fence }) => fence.index === before)).toBe(true);
  expect(new Set(parts.flatMap((part) => part.tasks.map(({ ID }) => ID))).size).toBe(20_000);
  expect(parts.flatMap((part) => part.templates)).toHaveLength(300);
  expect(heard.slice(parts.length)).toMatchObject([
    { kind: 'incremental', appliesTo: { index: before }, tasks: [{ ID: 'task7', DesiredState: 'shutdown' }] },
  ]);
});

test('one template that no message can hold ends the session with the reason', async () => {
  const spec = { TaskTemplate: { ContainerSpec: { Image: 'one', Env: ['x'.repeat(9_000_000)] } } };
  const { connect, log } = setUp({ nodes: 1, service: { spec }, tasks: [{ node: 'node1', state: 'running' }] });
  const agent = connect();
  agent.open();
  await settle();
  expect(agent.take().at(-1)).toMatch(/^ended the assignments of this node can't be sent: .* split it/);
  expect(log.events).toContain('error assignments not sent');
});

test('what an agent acknowledges is recorded', async () => {
  const { dispatcher, join } = setUp();
  const agent = await join();
  const fence = { epoch: 1, term: 7, index: 3 };
  agent.send({ kind: 'applied', sessionId: agent.joined, fence });
  await settle();
  expect(dispatcher.applied('node1' as NodeId)).toEqual(fence);
});

test('a node is reached where it says, or else where its connection comes from', async () => {
  const { store, connect } = setUp();
  const seen = connect({ address: '192.0.2.7' });
  seen.open('node1');
  const told = connect({ address: '192.0.2.8' });
  told.send({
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

test('the newest session of a node wins', async () => {
  const { store, join, dispatcher } = setUp();
  const older = await join();
  const newer = await join();
  expect(older.take()).toEqual(['ended a newer session of this node was opened']);
  expect(older.closed).toBeDefined();
  expect(node(store).Internal.SessionID).toBe(newer.joined);
  expect(dispatcher.sessionCount).toBe(1);
});

test('who is not part of the swarm, shows another certificate, or speaks out of turn is turned away', async () => {
  const { connect, join } = setUp();
  const stranger = connect();
  stranger.open('node99');
  const impostor = connect({ nodeId: 'node2' as NodeId });
  impostor.open('node1');
  const rude = connect();
  rude.send({ kind: 'heartbeat', sessionId: 'none' });
  const confused = await join('node2');
  confused.send({ kind: 'heartbeat', sessionId: 'none' });
  await settle();
  expect(stranger.take()).toEqual(['ended removed']);
  expect(impostor.take()).toEqual(['ended the certificate of this connection is of node node2, not of node1']);
  expect(rude.take()).toEqual(['ended session invalid']);
  expect(confused.take()).toEqual(['ended session invalid']);
});

test('a connection that opens no session is closed', async () => {
  const { connect, clock } = setUp();
  const silent = connect();
  clock.advance(10_000);
  await settle();
  expect(silent.closed).toBe('no session was opened within 10000 ms');
});

test('heartbeats keep a node up; three periods without word make it down, and a new session up again', async () => {
  const { store, clock, join } = setUp();
  const agent = await join();
  for (let beat = 0; beat < 4; beat++) {
    clock.advance(2_900);
    agent.send({ kind: 'heartbeat', sessionId: agent.joined });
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

test('under a new leader nodes are unknown, and have time to find it; one that is down stays so', async () => {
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

test('who was heard of under a new leader is missed after three periods, whoever is still waited for', async () => {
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

test('a shorter period counts for a node once it was told of it', async () => {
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
  const beat = { kind: 'heartbeat', sessionId: agent.joined } as const;
  await stateAfter(beat, 50_000);
  setPeriod(1);
  expect(await stateAfter({ ...beat, kind: 'statuses', batch: 1, statuses: [] }, 19_000)).toBe('ready');
});

test('agents are told the period of the spec, or a little less, so that they do not beat together', async () => {
  const { store, join } = setUp();
  const cluster = store.cluster();
  const agent = await join();
  const told = async (HeartbeatPeriod: number) => {
    if (cluster === undefined) throw new Error('no cluster');
    const object = { ...cluster, Spec: { ...cluster.Spec, Dispatcher: { HeartbeatPeriod } } };
    write(store, [{ kind: 'put', table: 'cluster', object }]);
    agent.send({ kind: 'heartbeat', sessionId: agent.joined });
    await settle();
    const answer = agent.heard.splice(0).at(-1);
    return answer?.kind === 'heartbeatAck' ? answer.heartbeatPeriodMs : undefined;
  };
  for (let beat = 0; beat < 10; beat++) {
    for (const [period, low, high] of [
      [0, 900, 1_000],
      [20_000_000_000, 18_000, 20_000],
    ] as const) {
      const answer = await told(period);
      expect(answer).toBeGreaterThanOrEqual(low);
      expect(answer).toBeLessThanOrEqual(high);
    }
  }
});

test('a node that opens sessions all the time is slowed down', async () => {
  const { clock, join, connect } = setUp();
  for (let opened = 0; opened < 3; opened++) await join();
  const tooOften = async () => {
    const agent = connect();
    agent.open();
    await settle();
    return agent.take()[0];
  };
  expect(await tooOften()).toMatch(/^ended node node1 exceeded rate limit .* copy of its state directory/);
  await join('node2');
  clock.advance(8_000);
  expect(await tooOften()).toMatch(/^ended node node1 exceeded rate limit .* copy of its state directory/);
  clock.advance(1);
  expect(await tooOften()).toBe('session');
});

test('a node is written only when something about it changed', async () => {
  const { store, join } = setUp();
  const agent = await join();
  const { Revision } = node(store).Internal;
  agent.send({ kind: 'description', sessionId: agent.joined, description: { ...description } });
  agent.send({ kind: 'heartbeat', sessionId: agent.joined });
  await settle();
  expect(node(store).Internal.Revision).toBe(Revision);
  agent.send({ kind: 'description', sessionId: agent.joined, description: { ...description, Hostname: 'beta' } });
  await settle();
  expect(node(store).Description?.Hostname).toBe('beta');
});

test('a node that can not be written is tried again', async () => {
  const { store, clock, connect, proposer, log } = setUp({ nodes: [{ state: 'down' }] });
  proposer.mood = 'refused';
  connect().open();
  await settle();
  expect(log.events).toContain('warn node not written');
  proposer.mood = 'good';
  clock.advance(1_000);
  await settle();
  expect(node(store).Status.State).toBe('ready');
});

test('news of a node that no entry can hold is dropped, and the next is written', async () => {
  const { store, clock, join, proposer, log } = setUp();
  const agent = await join();
  const submit = proposer.submit.bind(proposer);
  proposer.submit = () => Promise.reject(storeError('transaction-too-large', { size: '2 MB', limit: '1 MB' }));
  agent.send({ kind: 'description', sessionId: agent.joined, description: { ...description, Hostname: 'huge' } });
  await settle();
  expect(log.events).toContain('error news of a node dropped');
  proposer.submit = submit;
  clock.advance(1_000);
  await settle();
  expect(node(store).Description?.Hostname).toBe('alpha');
  agent.send({ kind: 'description', sessionId: agent.joined, description: { ...description, Hostname: 'beta' } });
  await settle();
  expect(node(store).Description?.Hostname).toBe('beta');
});

test('a removed node is told to forget the swarm', async () => {
  const { store, join, dispatcher } = setUp();
  const agent = await join();
  write(store, [{ kind: 'remove', table: 'node', id: 'node1' }]);
  await settle();
  expect(agent.take()).toEqual(['ended removed']);
  expect(dispatcher.sessionCount).toBe(0);
});

test('a dispatcher that stops ends its sessions and takes no more', async () => {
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

test('a leader that goes in good order leaves word that its nodes look for another', async () => {
  const { dispatcher, join, store } = setUp();
  const agent = await join();
  await dispatcher.disconnect('this manager is stopping');
  expect(agent.take()).toEqual(['ended this manager is stopping']);
  const Message = 'node is currently trying to find new manager';
  expect(node(store, 'node1').Status).toMatchObject({ State: 'disconnected', Message });
  expect(node(store, 'node2').Status.State).toBe('unknown');
});

test('a node that joins and never speaks goes down', async () => {
  const { store, clock } = setUp({});
  write(store, [put('node', nodeObject({ state: 'unknown' }))]);
  clock.advance(15_000);
  await settle();
  expect(node(store).Status.State).toBe('down');
});

test('a message at which the dispatcher fails ends its own connection alone, and the log says why', async () => {
  const { connect, join, store, log } = setUp();
  const agent = await join('node2');
  store.cluster = () => {
    throw new Error('broken');
  };
  const other = connect();
  other.send({ kind: 'askTrust', version: 1 });
  await settle();
  expect(other.closed).toBe('the manager failed at a message of kind askTrust: its log says why');
  expect(agent.closed).toBeUndefined();
  expect(log.facts.at(-1)).toMatchObject({ kind: 'askTrust', error: 'broken' });
});
