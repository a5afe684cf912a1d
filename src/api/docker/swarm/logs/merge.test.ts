import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../../../../test/support/base/manual-clock.ts';
import type { ContainerLogRecord } from '../../../../engine/index.ts';
import type { Task } from '../../../../model/index.ts';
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

async function collect(batches: AsyncIterable<readonly TaskLogItem[]>): Promise<string[]> {
  return (await Array.fromAsync(batches)).flat().map(textOf);
}

async function* streamOf(...records: readonly ContainerLogRecord[]) {
  yield records;
}

async function* failing(reason: string, ...records: readonly ContainerLogRecord[]) {
  yield records;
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

test('orders records by timestamp and then by task, however they are batched', async () => {
  const anyLog = fc.array(fc.array(fc.integer({ min: 0, max: 1 }), { minLength: 1, maxLength: 3 }), { maxLength: 3 });
  await fc.assert(
    fc.property(fc.array(anyLog, { maxLength: 6 }), async (steps) => {
      const logs = steps.map((batches, task) => {
        let second = 0;
        const advance = (step: number): number => {
          second += step;
          return second;
        };
        return batches.map((batch) => batch.map(advance).map((at) => record(String(at), `${at} ${task}`)));
      });
      async function* open({ ID }: Task) {
        yield* logs[Number(ID)] ?? [];
      }
      const merged = mergeByTime(tasks(...Object.keys(logs)), open, new ManualClock());
      expect(await collect(merged)).toEqual(
        logs
          .flat(2)
          .map(({ bytes }) => String(bytes))
          .sort(),
      );
    }),
  );
});

test('sets no timer while a followed task is silent', async () => {
  const clock = new ManualClock();
  async function* silent() {
    await new Promise(() => undefined);
    yield [];
  }
  void mergeByTime(tasks('a'), silent, clock).next();
  clock.advance(1000);
  const after = vi.spyOn(clock, 'after');
  clock.advance(60_000);
  expect(after).not.toHaveBeenCalled();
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
    yield [record('1', 'late')];
    yield [record('2', 'later')];
  }
  const open = ({ ID }: Task) => (ID === 'late' ? late() : streamOf(record('3', 'a'), record('4', 'b')));
  const items = mergeByTime(tasks('late', 'ok'), open, clock);
  const next = async () => {
    const { value } = await items.next();
    return value === undefined ? 'end' : value.map(textOf).join(' ');
  };
  const first = next();
  clock.advance(500);
  clock.advance(500);
  expect(await first).toBe('a b');
  const second = next();
  silent.resolve();
  expect([await second, await next(), await next()]).toEqual(['late', 'later', 'end']);
});

test('closes without waiting for a hung task', async () => {
  const clock = new ManualClock();
  async function* hanging() {
    await new Promise(() => undefined);
    yield [record('1', 'never')];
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
