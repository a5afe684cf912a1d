import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { ContainerLogRecord } from '../../engine/index.ts';
import type { TaskId } from '../../model/index.ts';
import { type LogNews, LogPublisher, type ReadTaskLogs } from './publisher.ts';

const taskId = 'task' as TaskId;
const options = { stdout: true, stderr: true, follow: true };

const record = (text: string): ContainerLogRecord => ({
  stream: 'stdout',
  at: '2026-01-02T03:04:05.000000006Z',
  bytes: Buffer.from(text),
});

/** So many turns of promises as any hand-over here takes. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 50; turn++) await undefined;
}

/** A publisher whose source says what the test tells it to, and how much of it was read. */
function setUp(read?: ReadTaskLogs) {
  const clock = new ManualClock();
  const sent: string[] = [];
  const source = {
    read: 0,
    aborted: false,
    waiting: [] as ContainerLogRecord[],
    isOver: false,
    wake: (): void => undefined,
  };
  async function* told(_task: TaskId, _options: unknown, signal: AbortSignal) {
    signal.addEventListener('abort', () => {
      source.aborted = true;
      source.wake();
    });
    while (!signal.aborted) {
      for (let next = source.waiting.shift(); next !== undefined; next = source.waiting.shift()) {
        source.read++;
        yield next;
      }
      if (source.isOver) return;
      await new Promise<void>((resolve) => {
        source.wake = resolve;
      });
    }
  }
  const send = (news: LogNews) => {
    if (news.kind === 'logs')
      sent.push(news.records.map(({ bytes }) => Buffer.from(bytes).toString().slice(0, 8)).join(' '));
    else sent.push(`end ${news.error ?? ''}`.trim());
  };
  const publisher = new LogPublisher({ clock, read: read ?? told, send });
  const say = async (...texts: string[]) => {
    source.waiting.push(...texts.map(record));
    source.wake();
    await settle();
  };
  const finish = async () => {
    source.isOver = true;
    source.wake();
    await settle();
  };
  const open = async (batches: number) => {
    publisher.open({ kind: 'openLogs', stream: 1, taskId, options, batches });
    await settle();
  };
  return { clock, sent, source, publisher, say, finish, open };
}

test('what comes within a moment travels together', async () => {
  const { clock, sent, say, open } = setUp();
  await open(5);
  await say('a');
  clock.advance(9);
  await say('b');
  expect(sent).toEqual([]);
  clock.advance(1);
  expect(sent).toEqual(['a b']);
  await say('c');
  clock.advance(10);
  expect(sent).toEqual(['a b', 'c']);
});

test('no more is sent than was granted, and hardly more is read', async () => {
  const { clock, sent, source, publisher, say, open } = setUp();
  await open(1);
  const large = 'x'.repeat(40_000);
  await say(large, large, large, large, large, large);
  clock.advance(1_000);
  expect(sent).toEqual(['xxxxxxxx xxxxxxxx']);
  expect(source.read).toBe(4);
  publisher.more({ kind: 'moreLogs', stream: 1, batches: 1 });
  await settle();
  expect(sent).toHaveLength(2);
  expect(source.read).toBe(6);
});

test('a batch whose time came while none was granted goes out with the next grant', async () => {
  const { clock, sent, publisher, say, open } = setUp();
  await open(0);
  await say('a');
  clock.advance(10);
  expect(sent).toEqual([]);
  publisher.more({ kind: 'moreLogs', stream: 1, batches: 1 });
  expect(sent).toEqual(['a']);
});

test('the end comes after all that was read, and only when that could be sent', async () => {
  const { sent, publisher, say, finish, open } = setUp();
  await open(0);
  await say('a');
  await finish();
  expect(sent).toEqual([]);
  publisher.more({ kind: 'moreLogs', stream: 1, batches: 1 });
  await settle();
  expect(sent).toEqual(['a', 'end']);
});

test('a failure of the engine ends the stream with its words, after what it gave', async () => {
  const { sent, open } = setUp(async function* () {
    yield record('a');
    throw new Error('the disk is gone');
  });
  await open(1);
  await settle();
  expect(sent).toEqual(['a', 'end the disk is gone']);
});

test.each(['close', 'end'] as const)('after %s nothing is read or sent any more', async (how) => {
  const { clock, sent, source, publisher, say, open } = setUp();
  await open(1);
  await say('a');
  if (how === 'close') publisher.close({ kind: 'closeLogs', stream: 1 });
  else publisher.end();
  await settle();
  clock.advance(1_000);
  await say('b');
  expect(source.aborted).toBe(true);
  expect(sent).toEqual([]);
  publisher.more({ kind: 'moreLogs', stream: 1, batches: 1 });
  expect(sent).toEqual([]);
});
