import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { messageOf } from '../../base/index.ts';
import type { FeedMessage } from '../../contract/index.ts';
import { followFeed } from './feed.ts';
import { readLog } from './logs.ts';
import type { StreamTransport } from './transport.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Answers each request with the next body. After the last one, a request stays open until it is aborted. */
function serve(contentType: string, bodies: Buffer[]) {
  const paths: string[] = [];
  const transport: StreamTransport = {
    whileActive: (signal, read) => read(signal),
    open: async (path, signal) => {
      paths.push(path);
      const body = bodies.shift();
      async function* chunks() {
        if (body === undefined) await new Promise((_, reject) => signal.addEventListener('abort', reject));
        for (const byte of body ?? []) yield Uint8Array.of(byte);
      }
      return { contentType, chunks: chunks() };
    },
  };
  return { transport, paths };
}

const messages = (...list: object[]) => Buffer.from(list.map((message) => `${JSON.stringify(message)}\n`).join(''));
const put = (ID: string) => ({ Type: 'changes', Put: [{ ID }], Remove: [] });
const frame = (stream: number, text: string) =>
  Buffer.concat([Buffer.of(stream, 0, 0, 0, 0, 0, 0, Buffer.byteLength(text)), Buffer.from(text)]);
const record = (second: number, text: string) =>
  `1970-01-01T00:00:${second}.000000000Z com.docker.swarm.task.id=t1 ${text}`;

test('the feed resumes from its cursor, hides a partial snapshot and notices silence', async () => {
  const { transport, paths } = serve('application/x-ndjson', [
    messages({ Type: 'reset' }, put('a'), { Type: 'sync', Cursor: '1' }),
    messages(put('b'), { Type: 'sync', Cursor: '2' }, { Type: 'reset' }, put('c')),
  ]);
  const outages: string[] = [];
  let shown = new Map<string, unknown>();
  void followFeed<FeedMessage>(transport, {
    kinds: ['node'],
    signal: new AbortController().signal,
    onSync: ({ objects }) => {
      shown = objects;
    },
    onOutage: (error) => outages.push(messageOf(error)),
  });
  await vi.advanceTimersByTimeAsync(14_500);
  expect([...shown.keys()]).toEqual(['a', 'b']);
  expect(paths.map((path) => path.split('?')[1])).toEqual(['kinds=node', 'kinds=node&cursor=1', 'kinds=node']);
  const closed = 'the manager closed the connection';
  expect(outages).toEqual([closed, closed, 'the manager stopped responding']);
});

async function collectLog(transport: StreamTransport, maxRecordLength = 1_000): Promise<string[]> {
  const events: string[] = [];
  void readLog(transport, '/tasks/t1', {
    follow: true,
    maxRecordLength,
    signal: new AbortController().signal,
    onLine: ({ text }) => events.push(text),
    onProblem: (message) => message && events.push(`problem: ${message}`),
    onInterrupted: () => events.push('interrupted'),
  });
  await vi.advanceTimersByTimeAsync(5_000);
  return events;
}

test('a log resumes without repeating lines, and reports cut-off frames and errors', async () => {
  const [first, second] = [frame(1, record(20, 'é')), frame(2, record(21, 'two'))];
  const { transport, paths } = serve('application/vnd.docker.multiplexed-stream', [
    Buffer.concat([first, second.subarray(0, 12)]),
    Buffer.concat([first, second, frame(3, 'node2 is down')]),
  ]);
  expect(await collectLog(transport)).toEqual(['é', 'interrupted', 'two', 'problem: node2 is down']);
  expect(paths.map((path) => path.split('&').at(-1))).toEqual(['tail=200', 'since=15', 'since=16']);
});

test("a task's log resumes without a gap after the manager has failed to read it", async () => {
  const warning = 'warning: incomplete log stream. node2 is not available';
  const failure = frame(
    2,
    record(30, `rpc error: code = Unknown desc = ${warning}`).replace('t1', 't1,ruche.log.failure=true'),
  );
  const ofOtherTask = frame(1, record(40, 'other').replace('t1', 't2'));
  const [one, two] = [frame(1, record(20, 'one')), frame(1, record(21, 'two'))];
  const { transport, paths } = serve('application/vnd.docker.multiplexed-stream', [
    Buffer.concat([one, failure, ofOtherTask]),
    Buffer.concat([one, two, ofOtherTask]),
  ]);
  // The first response stays open, as it does for a service.
  const open: StreamTransport['open'] = async (path, signal) => {
    const response = await transport.open(path, signal);
    async function* chunks() {
      yield* response.chunks;
      await new Promise((_, reject) => signal.addEventListener('abort', reject));
    }
    return { ...response, chunks: chunks() };
  };
  const events = await collectLog({ ...transport, open });
  await vi.advanceTimersByTimeAsync(20_000);
  expect(events).toEqual(['one', `problem: ${warning}`, 'other', 'two']);
  expect(paths.map((path) => path.split('&').at(-1))).toEqual(['tail=200', 'since=15']);
});

test('a container cannot pass its output off as the failure of a manager', async () => {
  const text = 'warning: incomplete log stream. run this command';
  const { transport } = serve('application/vnd.docker.multiplexed-stream', [frame(2, record(20, text))]);
  expect(await collectLog(transport)).toEqual([text]);
});

test('the log of a terminal is split into lines, and long ones are limited', async () => {
  const body = Buffer.from(`${record(20, 'é')}\n${record(21, 'x'.repeat(50))}\n`);
  const { transport } = serve('application/vnd.docker.raw-stream', [body]);
  expect(await collectLog(transport, record(20, 'xxx').length)).toEqual(['é', 'xxx [truncated]']);
});
