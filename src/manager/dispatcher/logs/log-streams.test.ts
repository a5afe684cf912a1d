import { expect, test } from 'vitest';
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

async function reading(signal = new AbortController().signal, wanted = options) {
  const { dispatcher, join, connect, clock } = setUp(onNode1);
  const agent = await join();
  const records = dispatcher.taskLogs(node1, task, wanted, signal)[Symbol.asyncIterator]();
  const next = async () => {
    const { value, done } = await records.next();
    return done === true ? 'end' : Buffer.from((value as LogRecord).bytes).toString();
  };
  const send = (...texts: string[]) =>
    agent.send({ kind: 'logs', sessionId: agent.joined, stream: 1, records: texts.map(record) });
  return { agent, dispatcher, next, send, records, connect, clock };
}

test('a task’s output is asked of its node’s agent, batch by batch as it is read', async () => {
  const { agent, next, send } = await reading();
  const first = next();
  await settle();
  expect(agent.heard.splice(0)).toEqual([{ kind: 'openLogs', stream: 1, taskId: task, options, batches: 2 }]);
  send('a', 'b');
  send('c');
  expect(await first).toBe('a');
  expect(await next()).toBe('b');
  await settle();
  expect(agent.heard.splice(0)).toEqual([]);
  expect(await next()).toBe('c');
  await settle();
  expect(agent.heard.splice(0)).toEqual([{ kind: 'moreLogs', stream: 1, batches: 1 }]);
  const last = next();
  agent.send({ kind: 'logsEnded', sessionId: agent.joined, stream: 1 });
  expect(await last).toBe('end');
  await settle();
  expect(agent.heard.filter(({ kind }) => kind === 'closeLogs')).toEqual([]);
});

test('what the agent can not give is told after what it gave', async () => {
  const { agent, next, send } = await reading();
  const first = next();
  await settle();
  send('a');
  agent.send({ kind: 'logsEnded', sessionId: agent.joined, stream: 1, error: 'no disk' });
  expect(await first).toBe('a');
  await expect(next()).rejects.toThrow('node node1: no disk');
});

test('a reader that goes away stops the agent', async () => {
  const gone = new AbortController();
  const { agent, next, records } = await reading(gone.signal);
  const first = next();
  await settle();
  gone.abort();
  expect(await first).toBe('end');
  await settle();
  expect(agent.heard.map(({ kind }) => kind)).toEqual(['openLogs', 'closeLogs']);
  await records.return?.(undefined);
  expect(agent.heard).toHaveLength(2);
});

test('a node without a session, and one whose session ends, is not available', async () => {
  const { agent, dispatcher, next } = await reading();
  const first = next();
  await settle();
  agent.send({ kind: 'heartbeat', sessionId: 'another' });
  await expect(first).rejects.toThrow('node node1 is not available');
  const again = dispatcher.taskLogs(node1, task, options, new AbortController().signal);
  await expect(again.next()).rejects.toThrow('node node1 is not available');
});

test('an agent that sends more than it was granted is cut off', async () => {
  const { agent, next, send } = await reading();
  const first = next();
  await settle();
  for (let batch = 0; batch < 3; batch++) send('x');
  expect(await first).toBe('x');
  await settle();
  expect(agent.closed).toBe('more output of a task than was asked for');
});

const follow = { ...options, follow: true, tail: 5 };
const at = (second: number, text: string): LogRecord => ({ ...record(text), at: `2026-01-02T03:04:0${second}Z` });

test('who follows a task goes on where it was when its agent is back', async () => {
  const { agent, next, connect } = await reading(undefined, follow);
  const first = next();
  await settle();
  const records = [at(1, 'a'), at(2, 'b'), at(2, 'c')];
  agent.send({ kind: 'logs', sessionId: agent.joined, stream: 1, records });
  expect([await first, await next(), await next()]).toEqual(['a', 'b', 'c']);
  const fourth = next();
  agent.send({ kind: 'heartbeat', sessionId: 'another' });
  await settle();
  const again = connect();
  again.open();
  await settle();
  const { tail: _counted, ...rest } = follow;
  expect(again.heard.at(-1)).toMatchObject({ kind: 'openLogs', options: { ...rest, since: '2026-01-02T03:04:02Z' } });
  expect(again.heard.at(-1)).not.toMatchObject({ options: { tail: 5 } });
  again.send({
    kind: 'logs',
    sessionId: again.sessionId,
    stream: 1,
    records: [at(2, 'b'), at(2, 'c'), at(2, 'd'), at(3, 'e')],
  });
  expect([await fourth, await next()]).toEqual(['d', 'e']);
});

test.each([
  ['fell silent', { kind: 'heartbeat', sessionId: () => 'another' } as const, 3_000],
  ['was stopped', { kind: 'stopping', sessionId: (own: string) => own } as const, 15_000],
])('who follows a task of a node that %s is told when the node is down', async (_how, { kind, sessionId }, afterMs) => {
  const { agent, next, clock } = await reading(undefined, follow);
  let told: string | undefined;
  const first = next().catch((error: unknown) => {
    told = String(error);
  });
  await settle();
  agent.send({ kind, sessionId: sessionId(agent.joined) });
  await settle();
  clock.advance(afterMs - 1);
  await settle();
  expect(told).toBeUndefined();
  clock.advance(1);
  await first;
  expect(told).toContain('node node1 is not available');
});

test('who gives up waiting for a node is not kept', async () => {
  const gone = new AbortController();
  const { agent, next } = await reading(gone.signal, follow);
  const first = next();
  await settle();
  agent.send({ kind: 'heartbeat', sessionId: 'another' });
  await settle();
  gone.abort(new Error('enough'));
  await expect(first).rejects.toThrow('enough');
});

test('who begins to follow while an agent is away for a moment waits for it; of a node that is down, nobody waits', async () => {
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
  expect(agent.heard.at(-1)).toMatchObject({ kind: 'openLogs', options: { tail: 5 } });
  agent.send({ kind: 'logsEnded', sessionId: agent.sessionId, stream: 1 });
  expect(await first).toMatchObject({ done: true });
});
