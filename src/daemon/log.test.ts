// @slow

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { LogWriter, MAX_QUEUED_BYTES, TAIL_LINES } from './log-writer.ts';

/** Creates a writer whose reader accepts `capacity` bytes or is broken. */
function setUp() {
  const reader = { capacity: Number.POSITIVE_INFINITY, isBroken: false, text: '', pausedMs: 0 };
  const sink = {
    write: (bytes: Uint8Array) => {
      if (reader.isBroken) throw new Error('EPIPE');
      const written = Math.min(bytes.length, reader.capacity);
      reader.capacity -= written;
      reader.text += Buffer.from(bytes.subarray(0, written)).toString();
      return written;
    },
    pause: (ms: number) => {
      reader.pausedMs += ms;
    },
  };
  const clock = new ManualClock();
  const writer = new LogWriter(sink, clock, (lines) => `dropped ${lines}\n`);
  return { reader, clock, writer };
}

test('writes lines synchronously while the reader keeps up', () => {
  const { reader, writer } = setUp();
  writer.write('a\n');
  writer.write('b\n');
  expect(reader.text).toBe('a\nb\n');
});

test('queues what the reader does not accept and writes it later in order', () => {
  const { reader, clock, writer } = setUp();
  reader.capacity = 3;
  for (const line of ['one\n', 'two\n', 'three\n']) writer.write(line);
  expect(reader.text).toBe('one');
  reader.capacity = 5;
  clock.advance(10);
  expect(reader.text).toBe('one\ntwo\n');
  reader.capacity = 100;
  clock.advance(1_000);
  expect(reader.text).toBe('one\ntwo\nthree\n');
});

test('keeps the newest lines when the queue is full and reports how many were dropped', () => {
  const { reader, clock, writer } = setUp();
  reader.capacity = 0;
  const line = `${'x'.repeat(1_023)}\n`;
  const fits = MAX_QUEUED_BYTES / line.length;
  for (let number = 0; number < fits + TAIL_LINES + 7; number++) writer.write(line);
  reader.capacity = Number.POSITIVE_INFINITY;
  clock.advance(1_000);
  writer.write('last\n');
  const after = reader.text.split('\n').slice(fits);
  expect([after[0], ...after.slice(-2)]).toEqual(['dropped 7', 'last', '']);
  expect(after).toHaveLength(1 + TAIL_LINES + 2);
});

test('counts lines while the sink is broken and reports the count when it recovers', () => {
  const { reader, writer } = setUp();
  reader.isBroken = true;
  for (let number = 0; number < 3; number++) writer.write('lost\n');
  reader.isBroken = false;
  writer.write('last\n');
  expect(reader.text).toBe('dropped 3\nlast\n');
});

test('flush writes the queued lines and blocks no longer than its timeout', () => {
  const { reader, writer } = setUp();
  reader.capacity = 0;
  writer.write('last\n');
  writer.flush(100);
  expect([reader.text, reader.pausedMs]).toEqual(['', 100]);
  reader.capacity = 100;
  writer.flush(100);
  expect([reader.text, reader.pausedMs]).toEqual(['last\n', 100]);
});

const LINES = 20_000;

/** Spawns a process that logs more than a pipe can buffer, prints `logged`, and exits when it receives input. */
function spawnNoisyProcess(): ChildProcess {
  const module = JSON.stringify(join(import.meta.dirname, 'log.ts'));
  const code = `const { createLog } = await import(${module});
    const log = createLog('info');
    for (let n = 0; n < ${LINES}; n++) log.info({ n, text: 'x'.repeat(200) }, 'line');
    console.log('logged');
    process.stdin.once('data', () => { log.fatal({}, 'the end'); process.exit(1); });`;
  return spawn(process.execPath, ['--input-type=module', '-e', code], { stdio: ['pipe', 'pipe', 'pipe'] });
}

test('an unread standard error blocks neither the work nor the exit of the process', async () => {
  const child = spawnNoisyProcess();
  if (child.stdout === null || child.stdin === null) throw new Error('the child process has no pipes');
  await once(child.stdout, 'data');
  child.stdin.write('end\n');
  const [status] = await once(child, 'exit');
  expect(status).toBe(1);
});

test('a late reader receives the queued lines, the count of dropped lines, and the last line', async () => {
  const child = spawnNoisyProcess();
  if (child.stdout === null || child.stdin === null || child.stderr === null)
    throw new Error('the child process has no pipes');
  await once(child.stdout, 'data');
  const output = text(child.stderr);
  child.stdin.write('end\n');
  const lines = (await output)
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const dropped = lines
    .filter(({ lines: count }) => count !== undefined)
    .reduce((sum, notice) => sum + notice.lines, 0);
  const received = lines.filter(({ msg }) => msg === 'line');
  expect(dropped).toBeGreaterThan(0);
  expect(received.length + dropped).toBe(LINES);
  expect(lines.at(-1)).toMatchObject({ msg: 'the end' });
  expect(received.at(-1)).toMatchObject({ n: LINES - 1 });
  expect(received.map(({ n }) => n)).toEqual(received.map(({ n }) => n).toSorted((a, b) => a - b));
});
