import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { ContainerLogRecord } from '../../../engine/index.ts';
import type { Task } from '../../../model/index.ts';
import { mergeByTime } from './merge.ts';
import type { TaskLogItem } from './task-streams.ts';

const tasks = (...ids: readonly string[]) => ids.map((ID) => ({ ID }) as unknown as Task); // The merge reads only the ID.
const record = (second: string, text: string): ContainerLogRecord => ({
  stream: 'stdout',
  at: `2026-01-01T00:00:0${second}Z`,
  bytes: Buffer.from(text),
});
const textOf = (item: TaskLogItem): string =>
  'missing' in item
    ? `missing: ${item.missing.join(', ')}`
    : Buffer.from('record' in item ? item.record.bytes : []).toString();

async function collect(items: AsyncIterable<TaskLogItem>): Promise<string[]> {
  const texts: string[] = [];
  for await (const item of items) texts.push(textOf(item));
  return texts;
}

async function* streamOf(...records: readonly ContainerLogRecord[]) {
  yield* records;
}

async function* failing(reason: string, ...records: readonly ContainerLogRecord[]) {
  yield* records;
  throw new Error(reason);
}

test('merges several tasks by timestamp', async () => {
  const logs: Record<string, readonly ContainerLogRecord[]> = {
    a: [record('1', 'a1'), record('2.345', 'a3')],
    b: [record('2.3', 'b2'), record('4', 'b4')],
  };
  const merged = mergeByTime(tasks('a', 'b'), ({ ID }) => streamOf(...(logs[ID] ?? [])), new ManualClock());
  expect(await collect(merged)).toEqual(['a1', 'b2', 'a3', 'b4']);
});

test('reports failures at the end, once per reason', async () => {
  const open = ({ ID }: Task) => (ID === 'ok' ? streamOf(record('3', 'good')) : failing('node down', record('1', ID)));
  const merged = mergeByTime(tasks('a', 'b', 'ok'), open, new ManualClock());
  expect(await collect(merged)).toEqual(['a', 'b', 'good', 'missing: node down']);
});

test('stops waiting for a stalled task and emits its output when it arrives', async () => {
  const clock = new ManualClock();
  const silent = Promise.withResolvers<void>();
  async function* late() {
    await silent.promise;
    yield record('1', 'late');
    yield record('2', 'later');
  }
  const open = ({ ID }: Task) => (ID === 'late' ? late() : streamOf(record('3', 'a'), record('4', 'b')));
  const items = mergeByTime(tasks('late', 'ok'), open, clock);
  const next = async () => {
    const { value } = await items.next();
    return value === undefined ? 'end' : textOf(value);
  };
  const first = next();
  clock.advance(500);
  clock.advance(500);
  expect([await first, await next()]).toEqual(['a', 'b']);
  const third = next();
  silent.resolve();
  expect([await third, await next(), await next()]).toEqual(['late', 'later', 'end']);
});

test('closes without waiting for a hung task', async () => {
  const clock = new ManualClock();
  async function* hanging() {
    await new Promise(() => undefined);
    yield record('1', 'never');
  }
  const items = mergeByTime(
    tasks('hangs', 'ok'),
    ({ ID }) => (ID === 'ok' ? streamOf(record('1', 'a')) : hanging()),
    clock,
  );
  const first = items.next();
  clock.advance(500);
  clock.advance(500);
  await first;
  expect(await items.return(undefined)).toEqual({ done: true, value: undefined });
});
