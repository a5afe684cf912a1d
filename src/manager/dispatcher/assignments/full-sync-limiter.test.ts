import { expect, test } from 'vitest';
import { onNode1, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';

const completeSet = 'complete a=running b=running +service1(one)';

test('sends one complete set, with the next set number, for a duplicated request', async () => {
  const { clock, join } = setUp(onNode1);
  const agent = await join();
  const requestFullSync = (request: number) =>
    agent.send({ kind: 'needComplete', sessionId: agent.joinedSessionId, request });
  requestFullSync(1);
  requestFullSync(1);
  await settle();
  expect(agent.received[0]).toMatchObject({ assignments: { set: 2 } });
  expect(agent.take()).toEqual([completeSet]);
  clock.advance(2_000);
  requestFullSync(1);
  await settle();
  expect(agent.take()).toEqual([]);
});

test('coalesces rapid requests into one response after the cooldown', async () => {
  const { clock, join } = setUp(onNode1);
  const agent = await join();
  for (let request = 1; request <= 100; request++)
    agent.send({ kind: 'needComplete', sessionId: agent.joinedSessionId, request });
  await settle();
  expect(agent.take()).toEqual([completeSet]);
  clock.advance(1_000);
  await settle();
  expect(agent.received[0]).toMatchObject({ assignments: { set: 3 } });
  expect(agent.take()).toEqual([completeSet]);
  clock.advance(1_500);
  await settle();
  expect(agent.take()).toEqual([]);
});

test('drops a pending request when its session ends', async () => {
  const { clock, join, dispatcher, leader } = setUp(onNode1);
  leader.stop();
  const agent = await join();
  for (const request of [1, 2]) agent.send({ kind: 'needComplete', sessionId: agent.joinedSessionId, request });
  await settle();
  agent.take();
  dispatcher.stop('over');
  clock.advance(5_000);
  await settle();
  expect(agent.take()).toEqual(['ended over']);
  expect(clock.nextTimer()).toBeUndefined();
});
