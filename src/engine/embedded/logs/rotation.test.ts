import { mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { eachRecord } from '../../../../test/support/engine/log-records.ts';
import { findLogEnd } from './files.ts';
import { readLog, readOutput } from './reader.ts';
import { LogRotator } from './rotator.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-logs-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const parseNumber = (bytes: Uint8Array | undefined) => Number(new TextDecoder().decode(bytes));

/** Creates a log with one line per file, and a follower. The rotator runs only when the test calls it. */
function createFollowedLog(maxFiles: number, options: { readonly compress?: true } = {}) {
  const rotator = new LogRotator(directory, { maxFiles, ...options }, (cause) => expect.unreachable(String(cause)));
  /** Rotates the log the way the monitor does. */
  const rotate = (line: number): void => {
    writeFileSync(join(directory, 'log.tmp'), `2026-01-02T03:04:05Z stdout F ${line}\n`);
    renameSync(join(directory, 'log.tmp'), join(directory, 'log'));
  };
  const ended = new AbortController();
  const onEnd = (wake: () => void) => {
    ended.signal.addEventListener('abort', wake);
    return () => ended.signal.removeEventListener('abort', wake);
  };
  const source = { directory, hasEnded: () => ended.signal.aborted, onEnd };
  const records = eachRecord(
    readLog(source, { stdout: true, stderr: true, follow: true }, new AbortController().signal),
  );
  return {
    rotator,
    source,
    rotate,
    write: (line: number) => {
      rotate(line);
      rotator.retainCurrent();
    },
    end: () => ended.abort(),
    next: async () => parseNumber((await records.next()).value?.bytes),
    readRemaining: () => Array.fromAsync(records, ({ bytes }) => parseNumber(bytes)),
  };
}

test('a follower reads every file exactly once, whenever a rotation happens', async () => {
  const lines = Array.from({ length: 60 }, (_, line) => line);
  const { rotator, rotate, end, readRemaining } = createFollowedLog(lines.length);
  const read = readRemaining();
  for (const line of lines) {
    // Run the rotator at the last possible moment.
    rotator.retainCurrent();
    rotate(line);
    await nextTick();
  }
  end();
  expect(await read).toEqual(lines);
});

test('a follower that read a file which was never linked continues with the next file, not the first', async () => {
  const { rotator, rotate, end, next, readRemaining } = createFollowedLog(5);
  rotate(0);
  rotator.retainCurrent();
  rotate(1);
  expect([await next(), await next()]).toEqual([0, 1]);
  rotate(2);
  rotator.retainCurrent();
  end();
  expect(await readRemaining()).toEqual([2]);
});

test('a follower that falls behind file deletion continues with the oldest remaining file', async () => {
  const { write, end, next, readRemaining } = createFollowedLog(2);
  write(0);
  write(1);
  expect(await next()).toBe(0);
  for (const line of [2, 3, 4]) write(line);
  end();
  expect(await readRemaining()).toEqual([3, 4]);
});

test('a reader whose start file was deleted gets all remaining files', async () => {
  const { source, write } = createFollowedLog(3);
  write(0);
  const after = await findLogEnd(directory);
  for (const line of [1, 2, 3, 4]) write(line);
  const frames = readOutput(source, { after, follow: false }, new AbortController().signal);
  expect(await Array.fromAsync(frames, ({ bytes }) => parseNumber(bytes))).toEqual([2, 3, 4]);
});

// File systems reuse the inode of a deleted file.
test.each([2, 3, 4, 5, 6, 7])('a reader without follow ignores %i files that were created later', async (later) => {
  const { source, write } = createFollowedLog(2);
  write(0);
  write(1);
  const read: number[] = [];
  const frames = readOutput(source, { after: undefined, follow: false }, new AbortController().signal);
  for await (const { bytes } of frames) {
    if (read.push(parseNumber(bytes)) === 1) for (let line = 2; line < 2 + later; line++) write(line);
  }
  expect(read).toEqual([0]);
});

test('compresses rotated files, and readers still get every retained line once', async () => {
  const { rotator, source, write, end, readRemaining } = createFollowedLog(30, { compress: true });
  const lines = Array.from({ length: 30 }, (_, line) => line);
  const compressed = () => readdirSync(directory).filter((name) => name.endsWith('.gz')).length;
  const read = (tail: number) =>
    Array.fromAsync(
      eachRecord(readLog(source, { stdout: true, stderr: true, follow: false, tail }, new AbortController().signal)),
      ({ bytes }) => parseNumber(bytes),
    );
  await rotator.start();
  try {
    const followed = readRemaining();
    for (const line of lines) {
      write(line);
      expect(await read(-1)).toEqual(lines.slice(0, line + 1));
    }
    await expect.poll(compressed, { timeout: 20_000 }).toBe(29);
    end();
    expect([await followed, await read(3)]).toEqual([lines, [27, 28, 29]]);
    write(30);
    expect((await read(-1)).at(0)).toBe(1);
    await expect.poll(() => readdirSync(directory).length, { timeout: 20_000 }).toBe(31);
  } finally {
    rotator.stop();
  }
});
