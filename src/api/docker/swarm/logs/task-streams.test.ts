import { expect, test } from 'vitest';
import type { ContainerLogRecord } from '../../../../engine/index.ts';
import type { Task } from '../../../../model/index.ts';
import { fixedNanoseconds, logFrames } from './log-frames.ts';
import { type TaskLogItem, TaskStreams } from './task-streams.ts';

const task = (id: string) => ({ ID: id, ServiceID: 'svc', NodeID: 'node' }) as unknown as Task; // Includes only the fields that logs use.
const record = (at: string, text: string): ContainerLogRecord => ({ stream: 'stdout', at, bytes: Buffer.from(text) });

async function* streamOf(...records: readonly ContainerLogRecord[]) {
  yield records;
}

async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

const texts = (batches: readonly (readonly TaskLogItem[])[]) =>
  batches
    .flat()
    .map((item) =>
      Buffer.from('record' in item ? item.record.bytes : `! ${'failure' in item && item.failure}`).toString(),
    );

async function* failing(reason: string): AsyncGenerator<ContainerLogRecord[]> {
  yield* [];
  throw new Error(reason);
}

test('reports a failed task once and continues with the others', async () => {
  const open = (one: Task) =>
    one.ID === 'bad' ? failing('node down') : streamOf(record('2026-01-01T00:00:01Z', 'good'));
  const streams = new TaskStreams(open, new AbortController().signal);
  for (const id of ['bad', 'ok']) streams.add(task(id));
  streams.complete();
  expect(texts(await collect(streams.items())).sort()).toEqual(['! node down', 'good']);
});

test('does not read ahead of the consumer', async () => {
  let pulled = 0;
  async function* endless() {
    for (;;) {
      pulled += 1;
      yield [record('2026-01-01T00:00:01Z', String(pulled))];
    }
  }
  const abort = new AbortController();
  const streams = new TaskStreams(endless, abort.signal);
  streams.add(task('a'));
  const items = streams.items();
  await items.next();
  await items.next();
  expect(pulled).toBeLessThanOrEqual(3);
  abort.abort();
  expect((await items.next()).done).toBe(true);
});

test('finishes after complete() once all task streams have closed', async () => {
  const streams = new TaskStreams(() => streamOf(record('2026-01-01T00:00:01Z', 'x')), new AbortController().signal);
  streams.add(task('a'));
  streams.add(task('b'));
  streams.complete();
  expect(texts(await collect(streams.items()))).toEqual(['x', 'x']);
});

/** Encodes an item with the options that the CLI uses, and returns each frame's stream number and text. */
async function encodeFrames(item: TaskLogItem, timestamps = true): Promise<[number | undefined, string][]> {
  async function* items() {
    yield [item];
  }
  const request = { options: { stdout: true, stderr: false, follow: false }, timestamps, details: true };
  const frames = await collect(logFrames(items(), { request, isRaw: false, now: () => 0 }));
  return frames.map((bytes) => {
    expect(Buffer.from(bytes).readUInt32BE(4)).toBe(bytes.length - 8);
    return [bytes[0], Buffer.from(bytes).toString('utf8', 8)];
  });
}

const details = 'com.docker.swarm.node.id=node,com.docker.swarm.service.id=svc,com.docker.swarm.task.id=t1';
const incomplete =
  'warning: incomplete log stream. some logs could not be retrieved for the following reasons: node node is not available';

test('prefixes framed lines with the timestamp and details', async () => {
  expect(await encodeFrames({ task: task('t1'), record: record('2026-01-01T00:00:01.5Z', 'hello\n') })).toEqual([
    [1, `2026-01-01T00:00:01.500000000Z ${details} hello\n`],
  ]);
});

test.each([
  [false, '\x01\0\0\0\0\0\0\x02a\n\x01\0\0\0\0\0\0\x03bc\n'],
  [true, 'a\nbc\n'],
])('writes a batch as one chunk (raw: %s)', async (isRaw, expected) => {
  const at = '2026-01-01T00:00:01Z';
  const streams = new TaskStreams(() => streamOf(record(at, 'a\n'), record(at, 'bc\n')), new AbortController().signal);
  streams.add(task('a'));
  streams.complete();
  const request = { options: { stdout: true, stderr: false, follow: true }, timestamps: false, details: false };
  const chunks = await collect(logFrames(streams.items(), { request, isRaw, now: () => 0 }));
  expect(chunks.map((chunk) => Buffer.from(chunk).toString())).toEqual([expected]);
});

test('encodes a task failure as a stderr line and a final failure as an error frame', async () => {
  const failure = 'node node is not available';
  expect(await encodeFrames({ task: task('t1'), failure })).toEqual([
    [
      2,
      `1970-01-01T00:00:00.000000000Z ${details},ruche.log.failure=true rpc error: code = Unknown desc = ${incomplete}\n`,
    ],
  ]);
  expect(await encodeFrames({ missing: [failure] })).toEqual([
    [3, `Error grabbing logs: rpc error: code = Unknown desc = ${incomplete}\n`],
  ]);
});

test.each([
  ['2026-01-01T00:00:01Z', '2026-01-01T00:00:01.000000000Z'],
  ['2026-01-01T00:00:01.123456789Z', '2026-01-01T00:00:01.123456789Z'],
  ['2026-01-01T00:00:01.12+02:00', '2026-01-01T00:00:01.120000000+02:00'],
])('formats %s with nine fractional digits as %s', (at, fixed) => {
  expect(fixedNanoseconds(at)).toBe(fixed);
});

test("a reader that leaves with a batch unread closes the task's stream", async () => {
  const closed = Promise.withResolvers<string>();
  async function* open() {
    try {
      for (;;) yield [record('2030-01-01T00:00:00Z', 'line')];
    } finally {
      closed.resolve('closed');
    }
  }
  const request = new AbortController();
  const streams = new TaskStreams(open, request.signal);
  streams.add(task('a'));
  const items = streams.items();
  await items.next();
  await items.return(undefined);
  request.abort();
  expect(await closed.promise).toBe('closed');
});
