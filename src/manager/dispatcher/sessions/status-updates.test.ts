import { expect, test } from 'vitest';
import { onNode1, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import type { TaskId, TaskState } from '../../../model/index.ts';

test('writes reports from all agents in one proposal and acknowledges them after the commit', async () => {
  const { store, join, proposer } = setUp({ ...onNode1 });
  const [one, two] = [await join('node1'), await join('node2')];
  proposer.entries.length = 0;
  proposer.mode = 'blocked';
  const send = (agent: typeof one, batch: number, taskId: string, State: TaskState) =>
    agent.send({
      kind: 'statuses',
      sessionId: agent.joinedSessionId,
      batch,
      statuses: [{ taskId: taskId as TaskId, status: { State, Message: 'm', Timestamp: '2026-01-01T00:00:00Z' } }],
    });
  send(one, 1, 'b', 'accepted');
  await settle();
  send(one, 2, 'b', 'preparing');
  send(one, 3, 'b', 'running');
  send(two, 1, 'd', 'complete');
  await settle();
  expect(one.take()).toEqual([]);
  proposer.release();
  await settle();
  expect(one.take()).toEqual(['ack 1']);
  expect(store.get('task', 'b')?.Status.State).toBe('accepted');
  proposer.release();
  await settle();
  expect(one.take()).toEqual(['ack 2', 'ack 3']);
  expect(two.take()).toEqual(['ack 1']);
  expect(store.get('task', 'b')?.Status.State).toBe('running');
  expect(store.get('task', 'd')?.Status.State).toBe('complete');
  expect(proposer.entries).toEqual([1, 2]);
});

test("acknowledges but ignores reports for another node's task, a deleted or unassigned task, or an earlier state", async () => {
  const { store, join, log } = setUp(onNode1);
  const agent = await join('node1');
  const before = store.index;
  agent.send({
    kind: 'statuses',
    sessionId: agent.joinedSessionId,
    batch: 1,
    statuses: [
      { taskId: 'd' as TaskId, status: { State: 'failed', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } },
      { taskId: 'c' as TaskId, status: { State: 'running', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } },
      { taskId: 'gone' as TaskId, status: { State: 'failed', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } },
      { taskId: 'a' as TaskId, status: { State: 'preparing', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } },
      { taskId: 'b' as TaskId, status: { State: 'orphaned', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } },
    ],
  });
  await settle();
  expect(agent.take()).toEqual(['ack 1']);
  expect([...store.list('task')].every(({ Internal }) => Internal.Revision <= before)).toBe(true);
  expect(log.events.filter((event) => event.includes('rejected'))).toEqual([
    'warn rejected task status: the task is assigned to another node',
  ]);
});

test('retries reports that cannot be written and acknowledges them only afterward', async () => {
  const { store, join, proposer, clock, log } = setUp(onNode1);
  const agent = await join('node1');
  proposer.mode = 'rejected';
  agent.send({
    kind: 'statuses',
    sessionId: agent.joinedSessionId,
    batch: 1,
    statuses: [{ taskId: 'a' as TaskId, status: { State: 'failed', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } }],
  });
  await settle();
  expect(agent.take()).toEqual([]);
  expect(log.events).toContain('warn failed to write task statuses');
  proposer.mode = 'normal';
  clock.advance(1_000);
  await settle();
  expect(agent.take()).toEqual(['ack 1']);
  expect(store.get('task', 'a')).toMatchObject({ Status: { State: 'failed' }, Internal: { AppliedAt: 1_000 } });
});

test('drops queued reports of closed sessions while writes fail', async () => {
  const { store, join, proposer, clock } = setUp(onNode1);
  const send = (agent: Awaited<ReturnType<typeof join>>, batch: number, taskId: string) =>
    agent.send({
      kind: 'statuses',
      sessionId: agent.joinedSessionId,
      batch,
      statuses: [
        { taskId: taskId as TaskId, status: { State: 'failed', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } },
      ],
    });
  const first = await join('node1');
  proposer.mode = 'rejected';
  send(first, 1, 'a');
  await settle();
  send(first, 2, 'b');
  await settle();
  const second = await join('node1');
  proposer.mode = 'normal';
  clock.advance(1_000);
  await settle();
  expect(store.get('task', 'a')?.Status.State).toBe('failed');
  expect(store.get('task', 'b')?.Status.State).toBe('assigned');
  send(second, 1, 'b');
  await settle();
  expect(second.take()).toContain('ack 1');
  expect(store.get('task', 'b')?.Status.State).toBe('failed');
});

test('updates AppliedAt only when the task changes state', async () => {
  const { store, join, clock } = setUp(onNode1);
  const agent = await join('node1');
  const report = async (batch: number, State: TaskState, Message: string) => {
    agent.send({
      kind: 'statuses',
      sessionId: agent.joinedSessionId,
      batch,
      statuses: [{ taskId: 'b' as TaskId, status: { State, Message, Timestamp: '2026-01-02T03:04:05Z' } }],
    });
    await settle();
    return store.get('task', 'b');
  };
  clock.advance(1_000);
  expect(await report(1, 'running', 'started')).toMatchObject({ Internal: { AppliedAt: 1_000 } });
  clock.advance(1_000);
  expect(await report(2, 'running', 'healthy')).toMatchObject({
    Status: { Message: 'healthy' },
    Internal: { AppliedAt: 1_000 },
  });
  expect(await report(3, 'failed', 'exited')).toMatchObject({ Internal: { AppliedAt: 2_000 } });
});

test('disconnects an agent that sends too many statuses', async () => {
  const { join, proposer } = setUp(onNode1);
  const agent = await join('node1');
  proposer.mode = 'blocked';
  const status = { State: 'running', Message: 'm', Timestamp: '2026-01-02T03:04:05Z' } as const;
  const statuses = [{ taskId: 'b' as TaskId, status }];
  for (let batch = 1; batch <= 17; batch++)
    agent.send({ kind: 'statuses', sessionId: agent.joinedSessionId, batch, statuses });
  const last = () => agent.received.at(-1);
  await settle(40);
  expect(last()).toMatchObject({ kind: 'sessionEnded', reason: 'the agent sent too many task statuses' });
});

test.each([
  ['its own task with a primary probe', 'a', ['ruche.probe.primary'], 'passing'],
  ['its own task without one', 'a', [], undefined],
  ["another node's task", 'd', ['ruche.probe.primary'], undefined],
] as const)('a node claims the primary role for %s', async (_name, taskId, labels, stored) => {
  const ContainerSpec = { Image: 'db', Labels: { 'ruche.probe.primary': 'tcp://:80' }, EnabledLabels: [...labels] };
  const { store, join } = setUp({ ...onNode1, service: { spec: { TaskTemplate: { ContainerSpec } } } });
  const agent = await join('node1');
  const Probes = { Primary: { State: 'passing', Message: 'm' } } as const;
  const status = { State: 'running', Message: 'm', Timestamp: '2026-01-01T00:00:00Z', Probes } as const;
  const statuses = [{ taskId: taskId as TaskId, status }];
  agent.send({ kind: 'statuses', sessionId: agent.joinedSessionId, batch: 1, statuses });
  await settle();
  expect(agent.take()).toEqual(['ack 1']);
  expect(store.get('task', taskId)?.Status.Probes?.Primary?.State).toBe(stored);
});

test('stores no more ports than the task can have', async () => {
  const port = { Protocol: 'tcp', TargetPort: 80, PublishMode: 'host' } as const;
  const { store, join } = setUp({ ...onNode1, service: { spec: { EndpointSpec: { Ports: [port] } } } });
  const agent = await join('node1');
  const Ports = Array.from({ length: 1000 }, (_, index) => ({ ...port, PublishedPort: 30_000 + index }));
  const status = { State: 'running', Message: 'm', Timestamp: '2026-01-01T00:00:00Z', PortStatus: { Ports } } as const;
  agent.send({
    kind: 'statuses',
    sessionId: agent.joinedSessionId,
    batch: 1,
    statuses: [{ taskId: 'a' as TaskId, status }],
  });
  await settle();
  expect(store.get('task', 'a')?.Status.PortStatus?.Ports).toEqual(Ports.slice(0, 2));
});
