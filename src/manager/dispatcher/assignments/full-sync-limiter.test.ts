import { expect, test } from 'vitest';
import { onNode1, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';

const all = 'complete a=running b=running +service1(one)';

test('a complete set is sent once for a request that comes twice, and has the next number', async () => {
  const { clock, join } = setUp(onNode1);
  const agent = await join();
  const ask = (request: number) => agent.send({ kind: 'needComplete', sessionId: agent.joined, request });
  ask(1);
  ask(1);
  await settle();
  expect(agent.heard[0]).toMatchObject({ assignments: { set: 2 } });
  expect(agent.take()).toEqual([all]);
  clock.advance(2_000);
  ask(1);
  await settle();
  expect(agent.take()).toEqual([]);
});

test('requests that follow each other closely share the answer after a pause', async () => {
  const { clock, join } = setUp(onNode1);
  const agent = await join();
  for (let request = 1; request <= 100; request++)
    agent.send({ kind: 'needComplete', sessionId: agent.joined, request });
  await settle();
  expect(agent.take()).toEqual([all]);
  clock.advance(1_000);
  await settle();
  expect(agent.heard[0]).toMatchObject({ assignments: { set: 3 } });
  expect(agent.take()).toEqual([all]);
  clock.advance(1_500);
  await settle();
  expect(agent.take()).toEqual([]);
});

test('a session that is over is owed nothing', async () => {
  const { clock, join, dispatcher, leader } = setUp(onNode1);
  leader.stop();
  const agent = await join();
  for (const request of [1, 2]) agent.send({ kind: 'needComplete', sessionId: agent.joined, request });
  await settle();
  agent.take();
  dispatcher.stop('over');
  clock.advance(5_000);
  await settle();
  expect(agent.take()).toEqual(['ended over']);
  expect(clock.nextAlarm()).toBeUndefined();
});
