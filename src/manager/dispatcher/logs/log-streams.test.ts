import { expect, test } from 'vitest';
import { eachRecord } from '../../../../test/support/engine/log-records.ts';
import { onNode1, setUp } from '../../../../test/support/manager/dispatcher.ts';
import { settle } from '../../../../test/support/replication/fixtures.ts';
import type { NodeId, TaskId } from '../../../model/index.ts';
import type { LogRecord } from '../../../rpc/index.ts';

const options = { stdout: true, stderr: true, follow: false };
const node1 = 'node1' as NodeId;
const task = 'a' as TaskId;

const record = (text: string): LogRecord => ({
  stream: 'stdout',
  at: '2026-01-02T03:04:05Z',
  bytes: Buffer.from(text),
});

async function startReading(signal = new AbortController().signal, logOptions = options) {
  const { dispatcher, join, connect, clock } = setUp(onNode1);
  const agent = await join();
  const records = eachRecord(dispatcher.taskLogs(node1, task, logOptions, signal))[Symbol.asyncIterator]();
  const next = async () => {
    const { value, done } = await records.next();
    return done === true ? 'end' : Buffer.from((value as LogRecord).bytes).toString();
  };
  const send = (...texts: string[]) =>
    agent.send({ kind: 'logs', sessionId: agent.joinedSessionId, stream: 1, records: texts.map(record) });
  return { agent, dispatcher, next, send, records, connect, clock };
}

test('streams task logs from the agent and grants one batch for each batch read', async () => {
  const { agent, next, send } = await startReading();
  const first = next();
  await settle();
  expect(agent.received.splice(0)).toEqual([{ kind: 'openLogs', stream: 1, taskId: task, options, batches: 2 }]);
  send('a', 'b');
  send('c');
  expect(await first).toBe('a');
  expect(await next()).toBe('b');
  await settle();
  expect(agent.received.splice(0)).toEqual([]);
  expect(await next()).toBe('c');
  await settle();
  expect(agent.received.splice(0)).toEqual([{ kind: 'moreLogs', stream: 1, batches: 1 }]);
  const last = next();
  agent.send({ kind: 'logsEnded', sessionId: agent.joinedSessionId, stream: 1 });
  expect(await last).toBe('end');
  await settle();
  expect(agent.received.filter(({ kind }) => kind === 'closeLogs')).toEqual([]);
});

test('reports an agent error after the records that preceded it', async () => {
  const { agent, next, send } = await startReading();
  const first = next();
  await settle();
  send('a');
  agent.send({ kind: 'logsEnded', sessionId: agent.joinedSessionId, stream: 1, error: 'no disk' });
  expect(await first).toBe('a');
  await expect(next()).rejects.toThrow('node node1: no disk');
});

test("closes the agent's stream when the reader aborts", async () => {
  const controller = new AbortController();
  const { agent, next, records } = await startReading(controller.signal);
  const first = next();
  await settle();
  controller.abort();
  expect(await first).toBe('end');
  await settle();
  expect(agent.received.map(({ kind }) => kind)).toEqual(['openLogs', 'closeLogs']);
  await records.return?.(undefined);
  expect(agent.received).toHaveLength(2);
});

test('reports a node as unavailable if its session closes or it has none', async () => {
  const { agent, dispatcher, next } = await startReading();
  const first = next();
  await settle();
  agent.send({ kind: 'heartbeat', sessionId: 'another' });
  await expect(first).rejects.toThrow('node node1 is not available');
  const reconnected = dispatcher.taskLogs(node1, task, options, new AbortController().signal);
  await expect(reconnected.next()).rejects.toThrow('node node1 is not available');
});

test('disconnects an agent that exceeds its log credit', async () => {
  const { agent, next, send } = await startReading();
  const first = next();
  await settle();
  for (let batch = 0; batch < 3; batch++) send('x');
  expect(await first).toBe('x');
  await settle();
  expect(agent.closed).toBe('the agent sent more log batches than requested');
});

const follow = { ...options, follow: true, tail: 5 };
const at = (second: number, text: string): LogRecord => ({ ...record(text), at: `2026-01-02T03:04:0${second}Z` });

test('resumes a followed log at the same position after the agent reconnects', async () => {
  const { agent, next, connect } = await startReading(undefined, follow);
  const first = next();
  await settle();
  const records = [at(1, 'a'), at(2, 'b'), at(2, 'c')];
  agent.send({ kind: 'logs', sessionId: agent.joinedSessionId, stream: 1, records });
  expect([await first, await next(), await next()]).toEqual(['a', 'b', 'c']);
  const fourth = next();
  agent.send({ kind: 'heartbeat', sessionId: 'another' });
  await settle();
  const reconnected = connect();
  reconnected.open();
  await settle();
  const { tail: _tail, ...rest } = follow;
  expect(reconnected.received.at(-1)).toMatchObject({
    kind: 'openLogs',
    options: { ...rest, since: '2026-01-02T03:04:02Z' },
  });
  expect(reconnected.received.at(-1)).not.toMatchObject({ options: { tail: 5 } });
  reconnected.send({
    kind: 'logs',
    sessionId: reconnected.sessionId,
    stream: 1,
    records: [at(2, 'b'), at(2, 'c'), at(2, 'd'), at(3, 'e')],
  });
  expect([await fourth, await next()]).toEqual(['d', 'e']);
});

test.each([
  ['stopped responding', { kind: 'heartbeat', sessionId: () => 'another' } as const, 3_000],
  ['was stopped', { kind: 'stopping', sessionId: (own: string) => own } as const, 15_000],
])('fails a followed log once a node that %s is marked down', async (_how, { kind, sessionId }, afterMs) => {
  const { agent, next, clock } = await startReading(undefined, follow);
  let errorMessage: string | undefined;
  const first = next().catch((error: unknown) => {
    errorMessage = String(error);
  });
  await settle();
  agent.send({ kind, sessionId: sessionId(agent.joinedSessionId) });
  await settle();
  clock.advance(afterMs - 1);
  await settle();
  expect(errorMessage).toBeUndefined();
  clock.advance(1);
  await first;
  expect(errorMessage).toContain('node node1 is not available');
});

test('stops waiting for a node when the reader aborts', async () => {
  const controller = new AbortController();
  const { agent, next } = await startReading(controller.signal, follow);
  const first = next();
  await settle();
  agent.send({ kind: 'heartbeat', sessionId: 'another' });
  await settle();
  controller.abort(new Error('enough'));
  await expect(first).rejects.toThrow('enough');
});

test('waits for a briefly disconnected agent when following, but not for a node that is down', async () => {
  const { dispatcher, connect, clock } = setUp({ ...onNode1, nodes: [{}, { state: 'down' }] });
  const { signal } = new AbortController();
  const down = dispatcher.taskLogs('node2' as NodeId, 'd' as TaskId, follow, signal);
  await expect(down.next()).rejects.toThrow('node node2 is not available');
  const first = dispatcher.taskLogs(node1, task, follow, signal).next();
  await settle();
  clock.advance(2_000);
  const agent = connect();
  agent.open();
  await settle();
  expect(agent.received.at(-1)).toMatchObject({ kind: 'openLogs', options: { tail: 5 } });
  agent.send({ kind: 'logsEnded', sessionId: agent.sessionId, stream: 1 });
  expect(await first).toMatchObject({ done: true });
});
