import { expect, test } from 'vitest';
import { change, node, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { put, write } from '../../../../test/support/store/fixtures.ts';
import type { NetworkId, NodeId } from '../../../model/index.ts';

const demo = 'demo' as NetworkId;
const TIMEOUT_WARNING = 'warn timed out waiting for nodes to acknowledge a network change';

/** Sets up a real dispatcher, a task on node2, and a connected node1 that is on the task's network. */
async function world() {
  const fixture = setUp({ nodes: 2, service: {}, tasks: [{ id: 'a', node: 'node2', state: 'running' }] });
  const { store, clock, dispatcher, log } = fixture;
  const metadata = { Version: { Index: 0 }, CreatedAt: '2026-01-01T00:00:00Z', UpdatedAt: '2026-01-01T00:00:00Z' };
  const Allocated = { IPAM: { Config: [{ Subnet: '10.0.1.0/24' }] }, Options: {} };
  const object = { ...metadata, ID: demo, Spec: { Name: 'demo' }, Allocated, Internal: { Revision: 0 } };
  write(store, [{ kind: 'put', table: 'network', object }]);
  const Attachments = [{ Network: demo, Addresses: ['10.0.1.1/24'] }];
  write(store, [put('node', { ...node(store), Internal: { ...node(store).Internal, Attachments } })]);
  const agent = await fixture.join('node1');
  const sessionId = agent.joinedSessionId;
  const acknowledge = async (index: number) => {
    agent.send({ kind: 'applied', sessionId, fence: { epoch: 1, term: 7, index } });
    await settle();
  };
  await acknowledge(store.index);
  /** Changes the task's endpoint, and returns the index of the update that node1 receives. */
  const changeEndpoint = async () => {
    change(store, 'a', { NetworksAttachments: [{ Network: demo, Addresses: [`10.0.1.${store.index}/24`] }] });
    await settle();
    return store.index;
  };
  /** Lets time pass while node1 keeps sending heartbeats. */
  const advance = async (seconds: number) => {
    for (let passed = 0; passed < seconds; passed++) {
      agent.send({ kind: 'heartbeat', sessionId });
      await settle();
      clock.advance(1_000);
    }
    await settle();
  };
  const waitFor = (index: number) => {
    const wait = { isOver: false };
    void dispatcher.drainer.waitForAcks({ index, networks: [demo] }).then(() => {
      wait.isOver = true;
    });
    return wait;
  };
  const timeouts = () => log.events.filter((event) => event === TIMEOUT_WARNING).length;
  return { ...fixture, agent, acknowledge, changeEndpoint, advance, waitFor, timeouts };
}

test('gives up on a node after 10 silent seconds, although it sends heartbeats and repeats an acknowledgment', async () => {
  const { store, acknowledge, changeEndpoint, advance, waitFor, timeouts } = await world();
  const earlier = store.index;
  const wait = waitFor(await changeEndpoint());
  await advance(9);
  await acknowledge(earlier);
  expect(wait.isOver).toBe(false);
  await advance(1);
  expect([wait.isOver, timeouts()]).toEqual([true, 1]);
});

test('does not count the time that the manager takes to apply and send a change against the node', async () => {
  const { store, acknowledge, changeEndpoint, advance, waitFor, timeouts } = await world();
  const wait = waitFor(store.index + 1);
  await advance(8);
  const index = await changeEndpoint();
  await advance(9);
  expect(wait.isOver).toBe(false);
  await acknowledge(index);
  expect([wait.isOver, timeouts()]).toEqual([true, 0]);
});

test('keeps waiting for a node that is working through earlier updates', async () => {
  const { acknowledge, changeEndpoint, advance, waitFor, timeouts } = await world();
  const indexes = [await changeEndpoint(), await changeEndpoint(), await changeEndpoint()];
  const wait = waitFor(Math.max(...indexes));
  for (const index of indexes) {
    await advance(7);
    expect(wait.isOver).toBe(false);
    await acknowledge(index);
  }
  expect([wait.isOver, timeouts()]).toEqual([true, 0]);
});

test('gives up after 28 seconds on a node that never catches up, and then skips it', async () => {
  const { acknowledge, changeEndpoint, advance, waitFor, timeouts } = await world();
  const indexes = [await changeEndpoint(), await changeEndpoint(), await changeEndpoint(), await changeEndpoint()];
  const first = waitFor(await changeEndpoint());
  for (const index of indexes) {
    expect(first.isOver).toBe(false);
    await advance(7);
    await acknowledge(index);
  }
  const second = waitFor(await changeEndpoint());
  await settle();
  expect([first.isOver, second.isOver, timeouts()]).toEqual([true, true, 1]);
});

test('keeps waiting for a node that has lost its connection, because its containers still run', async () => {
  const { agent, changeEndpoint, advance, waitFor } = await world();
  agent.disconnect('test');
  await settle();
  const wait = waitFor(await changeEndpoint());
  await advance(2);
  expect(wait.isOver).toBe(false);
});

test('does not wait for a node that left for another manager before its session was recorded', async () => {
  const { store, proposer, connect, agent, changeEndpoint, waitFor, timeouts } = await world();
  const moveToOtherManager = async (SessionID: string) => {
    const Internal = { ...node(store).Internal, SessionID, SessionOwner: 'other' as NodeId };
    write(store, [put('node', { ...node(store), Internal })]);
    await settle();
  };
  await moveToOtherManager('first');
  expect(agent.closed).toBeDefined();
  // The node tries this manager again, but gives up because the cluster is slow.
  proposer.mode = 'blocked';
  const attempt = connect();
  attempt.open('node1');
  await settle();
  await moveToOtherManager('second');
  const during = waitFor(await changeEndpoint());
  attempt.disconnect('opening the session took too long');
  await settle();
  const afterward = waitFor(await changeEndpoint());
  await settle();
  expect([during.isOver, afterward.isOver, timeouts()]).toEqual([true, true, 0]);
});
