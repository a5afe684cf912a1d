import { expect, test } from 'vitest';
import { setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import { MAX_OPENING_SESSIONS, MAX_QUEUE_WAIT_MS } from './admission-queue.ts';

test('defers the nodes beyond the limit, and expects them until any manager registers them', async () => {
  const nodes = MAX_OPENING_SESSIONS + 1;
  const { clock, connect, join, startDispatcher } = setUp({ nodes, service: {} });
  const slow = startDispatcher('other', () => new Promise(() => undefined));
  const agents = Array.from({ length: nodes }, () => connect({}, slow));
  for (const [index, agent] of agents.entries()) agent.open(`node${index + 1}`);
  await settle();
  clock.advance(MAX_QUEUE_WAIT_MS);
  await settle();
  expect(agents.flatMap(({ received }) => received)).toMatchObject([
    { kind: 'sessionEnded', removed: false, retry: { manager: 'other', afterMs: expect.any(Number) } },
  ]);
  expect(slow.sessionLoad.deferredNodes).toBe(1);
  await join(`node${nodes}`);
  expect(slow.sessionLoad.deferredNodes).toBe(0);
});

test('admits no more sessions while their registrations are not committed', async () => {
  const nodes = 2 * MAX_OPENING_SESSIONS;
  const { connect, dispatcher, proposer } = setUp({ nodes, service: {} });
  await settle();
  proposer.mode = 'blocked';
  for (let number = 1; number <= nodes; number++) connect().open(`node${number}`);
  await settle(20);
  expect(dispatcher.sessionCount).toBe(MAX_OPENING_SESSIONS);
});

test('one node cannot take all places', async () => {
  const { clock, connect, startDispatcher } = setUp();
  const slow = startDispatcher('other', () => new Promise(() => undefined));
  for (let request = 0; request < MAX_OPENING_SESSIONS; request++) connect({}, slow).open('node1');
  connect({}, slow).open('node2');
  await settle();
  clock.advance(MAX_QUEUE_WAIT_MS);
  await settle();
  expect(slow.sessionLoad.deferredNodes).toBe(0);
});
