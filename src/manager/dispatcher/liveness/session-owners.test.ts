import { expect, test } from 'vitest';
import { node, onNode1, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import type { NodeId } from '../../../model/index.ts';

const other = 'other' as NodeId;

test('the store says who holds the session of a node, and one that moved is not called down by whom it left', async () => {
  const { store, clock, log, join, managerOf } = setUp();
  const left = await join();
  expect(node(store).Internal.Holder).toBe('manager');
  const second = managerOf('other');
  const agent = await join('node1', second);
  expect(node(store).Internal).toMatchObject({ Holder: 'other', SessionID: agent.joined });
  expect(left.take()).toEqual(['ended a newer session of this node was opened']);
  clock.advance(2_000);
  agent.send({ kind: 'heartbeat', sessionId: agent.joined });
  await settle();
  clock.advance(2_999);
  await settle();
  expect(node(store).Status.State).toBe('ready');
  expect(log.events).not.toContain('warn node lost');
  clock.advance(1);
  await settle();
  expect(node(store).Status).toMatchObject({ State: 'down', Message: 'heartbeat failure' });
  expect(node(store).Internal.Holder).toBeUndefined();
});

test('a node whose manager is gone has time to find another; a manager’s own is silent with it', async () => {
  const { store, clock, join, managerOf, reachable } = setUp({ nodes: [{}, {}, { id: 'other' }] });
  const second = managerOf('other');
  for (const id of ['node1', 'node2', 'other']) await join(id, second);
  reachable.delete(other);
  // Its process is frozen: it neither hears nor writes.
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
    agent.send({ kind: 'heartbeat', sessionId: agent.joined });
    await settle();
  }
  expect(node(store).Status.State).toBe('unknown');
  clock.advance(6);
  await settle();
  expect(node(store).Status.State).toBe('down');
  expect(node(store, 'node2').Status.State).toBe('ready');
});

test('a manager that was missed for a moment says again that its nodes are there', async () => {
  const { store, clock, join, managerOf, reachable } = setUp();
  const agent = await join('node1', managerOf('other'));
  reachable.delete(other);
  clock.advance(1_000);
  await settle();
  // The leader took the node for unknown, and was told better at once.
  expect(node(store)).toMatchObject({
    Status: { State: 'ready' },
    Internal: { SessionID: agent.joined, Holder: other },
  });
  reachable.add(other);
  for (let beat = 0; beat < 20; beat++) {
    clock.advance(1_000);
    agent.send({ kind: 'heartbeat', sessionId: agent.joined });
    await settle();
  }
  expect(node(store).Status.State).toBe('ready');
});

test('a manager that starts again lets go the nodes that it held, and the leader waits for them', async () => {
  const { store, clock, join, dispatcher, managerOf } = setUp();
  await join('node1', dispatcher);
  dispatcher.stop('killed');
  managerOf('manager');
  await settle();
  expect(node(store).Status.State).toBe('unknown');
  expect(node(store).Internal.Holder).toBeUndefined();
  clock.advance(14_999);
  await settle();
  expect(node(store).Status.State).toBe('unknown');
  clock.advance(1);
  await settle();
  expect(node(store).Status.State).toBe('down');
});

test('a session opens once this manager shows all that the cluster knows', async () => {
  const caughtUp = Promise.withResolvers<void>();
  const { connect, managerOf } = setUp(onNode1);
  const agent = connect(
    {},
    managerOf('other', () => caughtUp.promise),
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
    managerOf('cut off', () => Promise.reject(new Error('no leader'))),
  );
  late.open();
  await settle();
  expect(late.take()).toEqual(['ended this manager has no contact with a leader']);
});

test('a node whose daemon is stopped has time to come back, one that falls silent has three periods', async () => {
  const { store, clock, join } = setUp({ nodes: 2 });
  const [stopped] = [await join('node1'), await join('node2')];
  stopped.send({ kind: 'stopping', sessionId: stopped.joined });
  await settle();
  expect(node(store)).toMatchObject({ Status: { State: 'disconnected', Message: expect.stringContaining('run on') } });
  expect(node(store).Internal.Holder).toBeUndefined();
  clock.advance(3_000);
  await settle();
  expect(node(store, 'node2').Status.State).toBe('down');
  expect(node(store).Status.State).toBe('disconnected');
  const again = await join('node1');
  expect(node(store).Status.State).toBe('ready');
  again.send({ kind: 'stopping', sessionId: again.joined });
  await settle();
  clock.advance(14_999);
  await settle();
  expect(node(store).Status.State).toBe('disconnected');
  clock.advance(1);
  await settle();
  expect(node(store).Status.State).toBe('down');
});

test('a copy of a node gets no session with another manager while the first machine is heard', async () => {
  const { store, clock, join, connect, managerOf } = setUp();
  const first = await join();
  const second = managerOf('other');
  const come = async () => {
    const copy = connect({}, second);
    copy.open('node1', undefined, 'another boot');
    await settle();
    return copy;
  };
  expect((await come()).closed).toContain('if it is a copy of another');
  expect([first.closed, node(store).Internal.Holder]).toEqual([undefined, 'manager']);
  clock.advance(3_000);
  await settle();
  expect((await come()).closed).toBeUndefined();
  expect(node(store).Internal.Holder).toBe('other');
});
