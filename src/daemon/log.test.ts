import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { LAST_LINES, LogWriter, MAX_WAITING_BYTES } from './log-writer.ts';

/** A reader that takes so many bytes, or nothing at all. */
function setUp() {
  const reader = { room: Number.POSITIVE_INFINITY, isBroken: false, text: '', pausedMs: 0 };
  const sink = {
    write: (bytes: Uint8Array) => {
      if (reader.isBroken) throw new Error('EPIPE');
      const taken = Math.min(bytes.length, reader.room);
      reader.room -= taken;
      reader.text += Buffer.from(bytes.subarray(0, taken)).toString();
      return taken;
    },
    pause: (ms: number) => {
      reader.pausedMs += ms;
    },
  };
  const clock = new ManualClock();
  const writer = new LogWriter(sink, clock, (lines) => `dropped ${lines}\n`);
  return { reader, clock, writer };
}

test('lines are out when the call returns, as long as somebody reads', () => {
  const { reader, writer } = setUp();
  writer.write('a\n');
  writer.write('b\n');
  expect(reader.text).toBe('a\nb\n');
});

test('what the reader does not take waits, in order and whole', () => {
  const { reader, clock, writer } = setUp();
  reader.room = 3;
  for (const line of ['one\n', 'two\n', 'three\n']) writer.write(line);
  expect(reader.text).toBe('one');
  reader.room = 5;
  clock.advance(10);
  expect(reader.text).toBe('one\ntwo\n');
  reader.room = 100;
  clock.advance(1_000);
  expect(reader.text).toBe('one\ntwo\nthree\n');
});

test('of the lines beyond the limit the last are kept, and the others counted in their place', () => {
  const { reader, clock, writer } = setUp();
  reader.room = 0;
  const line = `${'x'.repeat(1_023)}\n`;
  const fits = MAX_WAITING_BYTES / line.length;
  for (let number = 0; number < fits + LAST_LINES + 7; number++) writer.write(line);
  reader.room = Number.POSITIVE_INFINITY;
  clock.advance(1_000);
  writer.write('last\n');
  const after = reader.text.split('\n').slice(fits);
  expect([after[0], ...after.slice(-2)]).toEqual(['dropped 7', 'last', '']);
  expect(after).toHaveLength(1 + LAST_LINES + 2);
});

test('without a way at all lines are counted, and told of should there be one again', () => {
  const { reader, writer } = setUp();
  reader.isBroken = true;
  for (let number = 0; number < 3; number++) writer.write('lost\n');
  reader.isBroken = false;
  writer.write('last\n');
  expect(reader.text).toBe('dropped 3\nlast\n');
});

test('at the end what waits is written out, for no longer than the limit', () => {
  const { reader, writer } = setUp();
  reader.room = 0;
  writer.write('last\n');
  writer.flush(100);
  expect([reader.text, reader.pausedMs]).toEqual(['', 100]);
  reader.room = 100;
  writer.flush(100);
  expect([reader.text, reader.pausedMs]).toEqual(['last\n', 100]);
});

const LINES = 20_000;

/** Logs more than any pipe holds, says so on its standard output, and ends when it is told. */
function chatterbox(): ChildProcess {
  const module = JSON.stringify(join(import.meta.dirname, 'log.ts'));
  const code = `const { createLog } = await import(${module});
    const log = createLog('info');
    for (let n = 0; n < ${LINES}; n++) log.info({ n, text: 'x'.repeat(200) }, 'line');
    console.log('logged');
    process.stdin.once('data', () => { log.fatal({}, 'the end'); process.exit(1); });`;
  return spawn(process.execPath, ['--input-type=module', '-e', code], { stdio: ['pipe', 'pipe', 'pipe'] });
}

test('a standard error that nobody reads holds up neither the work nor the end of the process', async () => {
  const child = chatterbox();
  if (child.stdout === null || child.stdin === null) throw new Error('no pipes');
  await once(child.stdout, 'data');
  child.stdin.write('end\n');
  const [status] = await once(child, 'exit');
  expect(status).toBe(1);
});

test('who reads late gets what waited, the number of what was dropped, and the last line', async () => {
  const child = chatterbox();
  if (child.stdout === null || child.stdin === null || child.stderr === null) throw new Error('no pipes');
  await once(child.stdout, 'data');
  const all = text(child.stderr);
  child.stdin.write('end\n');
  const lines = (await all)
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const dropped = lines.filter(({ lines: count }) => count !== undefined).reduce((sum, one) => sum + one.lines, 0);
  const kept = lines.filter(({ msg }) => msg === 'line');
  expect(dropped).toBeGreaterThan(0);
  expect(kept.length + dropped).toBe(LINES);
  expect(lines.at(-1)).toMatchObject({ msg: 'the end' });
  expect(kept.at(-1)).toMatchObject({ n: LINES - 1 });
  expect(kept.map(({ n }) => n)).toEqual(kept.map(({ n }) => n).toSorted((a, b) => a - b));
});
