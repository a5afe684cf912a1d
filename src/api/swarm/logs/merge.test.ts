import { expect, test } from 'vitest';
import { ManualClock } from '../../../../test/support/base/manual-clock.ts';
import type { ContainerLogRecord } from '../../../engine/index.ts';
import type { Task } from '../../../model/index.ts';
import { mergedByTime } from './merge.ts';
import type { TaskLogItem } from './task-streams.ts';

const tasks = (...ids: readonly string[]) => ids.map((ID) => ({ ID }) as unknown as Task); // all that is looked at here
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

async function* of(...records: readonly ContainerLogRecord[]) {
  yield* records;
}

async function* failing(reason: string, ...records: readonly ContainerLogRecord[]) {
  yield* records;
  throw new Error(reason);
}

test('several tasks merge by time', async () => {
  const logs: Record<string, readonly ContainerLogRecord[]> = {
    a: [record('1', 'a1'), record('2.345', 'a3')],
    b: [record('2.3', 'b2'), record('4', 'b4')],
  };
  const merged = mergedByTime(tasks('a', 'b'), ({ ID }) => of(...(logs[ID] ?? [])), new ManualClock());
  expect(await collect(merged)).toEqual(['a1', 'b2', 'a3', 'b4']);
});

test('what can not be had is told at the end, each reason once', async () => {
  const open = ({ ID }: Task) => (ID === 'ok' ? of(record('3', 'good')) : failing('node down', record('1', ID)));
  const merged = mergedByTime(tasks('a', 'b', 'ok'), open, new ManualClock());
  expect(await collect(merged)).toEqual(['a', 'b', 'good', 'missing: node down']);
});

test('a task that is silent holds the others up for a moment only, and gives its output when it can', async () => {
  const clock = new ManualClock();
  const silent = Promise.withResolvers<void>();
  async function* late() {
    await silent.promise;
    yield record('1', 'late');
    yield record('2', 'later');
  }
  const open = ({ ID }: Task) => (ID === 'late' ? late() : of(record('3', 'a'), record('4', 'b')));
  const items = mergedByTime(tasks('late', 'ok'), open, clock);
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

test('a reader that goes away is not held up by a task that hangs', async () => {
  const clock = new ManualClock();
  async function* hanging() {
    await new Promise(() => undefined);
    yield record('1', 'never');
  }
  const items = mergedByTime(tasks('hangs', 'ok'), ({ ID }) => (ID === 'ok' ? of(record('1', 'a')) : hanging()), clock);
  const first = items.next();
  clock.advance(500);
  clock.advance(500);
  await first;
  expect(await items.return(undefined)).toEqual({ done: true, value: undefined });
});
