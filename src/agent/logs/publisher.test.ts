import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { ContainerLogRecord } from '../../engine/index.ts';
import type { TaskId } from '../../model/index.ts';
import { type LogMessage, LogPublisher, type ReadTaskLogs } from './publisher.ts';

const taskId = 'task' as TaskId;
const options = { stdout: true, stderr: true, follow: true };

const record = (text: string): ContainerLogRecord => ({
  stream: 'stdout',
  at: '2026-01-02T03:04:05.000000006Z',
  bytes: Buffer.from(text),
});

/** Flushes enough microtasks for any promise chain in these tests to finish. */
async function settle(): Promise<void> {
  for (let i = 0; i < 100; i++) await undefined;
}

/** Creates a publisher with a log source that the test controls and that counts the records read. */
function setUp(read?: ReadTaskLogs) {
  const clock = new ManualClock();
  const sent: string[] = [];
  const source = {
    read: 0,
    aborted: false,
    waiting: [] as ContainerLogRecord[],
    isFinished: false,
    wake: (): void => undefined,
  };
  async function* readSource(_task: TaskId, _options: unknown, signal: AbortSignal) {
    signal.addEventListener('abort', () => {
      source.aborted = true;
      source.wake();
    });
    while (!signal.aborted) {
      for (let next = source.waiting.shift(); next !== undefined; next = source.waiting.shift()) {
        source.read++;
        yield [next];
      }
      if (source.isFinished) return;
      await new Promise<void>((resolve) => {
        source.wake = resolve;
      });
    }
  }
  const send = (message: LogMessage) => {
    if (message.kind === 'logs')
      sent.push(message.records.map(({ bytes }) => Buffer.from(bytes).toString().slice(0, 8)).join(' '));
    else sent.push(`end ${message.error ?? ''}`.trim());
  };
  const publisher = new LogPublisher({ clock, read: read ?? readSource, send });
  const emit = async (...texts: string[]) => {
    source.waiting.push(...texts.map(record));
    source.wake();
    await settle();
  };
  const finish = async () => {
    source.isFinished = true;
    source.wake();
    await settle();
  };
  const open = async (batches: number) => {
    publisher.open({ kind: 'openLogs', stream: 1, taskId, options, batches });
    await settle();
  };
  return { clock, sent, source, publisher, emit, finish, open };
}

test('batches records that arrive within the batch delay', async () => {
  const { clock, sent, emit, open } = setUp();
  await open(5);
  await emit('a');
  clock.advance(9);
  await emit('b');
  expect(sent).toEqual([]);
  clock.advance(1);
  expect(sent).toEqual(['a b']);
  await emit('c');
  clock.advance(10);
  expect(sent).toEqual(['a b', 'c']);
});

test('sends only the granted batches and reads at most one batch ahead', async () => {
  const { clock, sent, source, publisher, emit, open } = setUp();
  await open(1);
  const large = 'x'.repeat(40_000);
  await emit(large, large, large, large, large, large);
  clock.advance(1_000);
  expect(sent).toEqual(['xxxxxxxx xxxxxxxx']);
  expect(source.read).toBe(4);
  publisher.grant({ kind: 'moreLogs', stream: 1, batches: 1 });
  await settle();
  expect(sent).toHaveLength(2);
  expect(source.read).toBe(6);
});

test('splits a large read into batches, and waits for credit between them', async () => {
  const large = record('x'.repeat(70_000));
  const { sent, publisher, open } = setUp(async function* () {
    yield [large, large, record('a')];
  });
  await open(1);
  expect(sent).toEqual(['xxxxxxxx']);
  publisher.grant({ kind: 'moreLogs', stream: 1, batches: 2 });
  await settle();
  expect(sent).toEqual(['xxxxxxxx', 'xxxxxxxx', 'a', 'end']);
});

test('sends an overdue batch as soon as credit is granted', async () => {
  const { clock, sent, publisher, emit, open } = setUp();
  await open(0);
  await emit('a');
  clock.advance(10);
  expect(sent).toEqual([]);
  publisher.grant({ kind: 'moreLogs', stream: 1, batches: 1 });
  expect(sent).toEqual(['a']);
});

test('ends the stream only after all records are sent', async () => {
  const { sent, publisher, emit, finish, open } = setUp();
  await open(0);
  await emit('a');
  await finish();
  expect(sent).toEqual([]);
  publisher.grant({ kind: 'moreLogs', stream: 1, batches: 1 });
  await settle();
  expect(sent).toEqual(['a', 'end']);
});

test("sends the records read so far and then ends the stream with the engine's error", async () => {
  const { sent, open } = setUp(async function* () {
    yield [record('a')];
    throw new Error('the disk is gone');
  });
  await open(1);
  await settle();
  expect(sent).toEqual(['a', 'end the disk is gone']);
});

test.each(['close', 'closeAll'] as const)('stops reading and sending after %s', async (method) => {
  const { clock, sent, source, publisher, emit, open } = setUp();
  await open(1);
  await emit('a');
  if (method === 'close') publisher.close({ kind: 'closeLogs', stream: 1 });
  else publisher.closeAll();
  await settle();
  clock.advance(1_000);
  await emit('b');
  expect(source.aborted).toBe(true);
  expect(sent).toEqual([]);
  publisher.grant({ kind: 'moreLogs', stream: 1, batches: 1 });
  expect(sent).toEqual([]);
});
