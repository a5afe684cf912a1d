import fs, { mkdtempSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { eachRecord } from '../../../../test/support/engine/log-records.ts';
import { gateOnly } from '../../../../test/support/skip.ts';
import { findLogEnd, type LogFile } from './files.ts';
import { readLog, readOutput } from './reader.ts';
import { LogRotator } from './rotator.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-logs-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

/** Returns the number of a line, or `skipped` for the notice about a gap. */
function parseNumber(bytes: Uint8Array | undefined): number | 'skipped' {
  const text = new TextDecoder().decode(bytes);
  return text.includes('log lines were skipped') ? 'skipped' : Number(text);
}

/** Creates a log with one line per file, and a follower. The rotator runs only when the test calls it. */
function createFollowedLog(maxFiles: number, options: { readonly compress?: true } = {}) {
  let newestSequence = 0;
  const onRotate = (_older: LogFile, newer: LogFile) => (newestSequence = newer.sequence);
  const retention = { maxFiles, onRotate, ...options };
  const rotator = new LogRotator(directory, retention, (cause) => expect.unreachable(String(cause)));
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
  const source = { directory, hasEnded: () => ended.signal.aborted, onEnd, newestSequence: () => newestSequence };
  const records = eachRecord(
    readLog(source, { stdout: true, stderr: true, follow: true }, new AbortController().signal),
  );
  return {
    rotator,
    source,
    rotate,
    write: async (line: number) => {
      rotate(line);
      await rotator.retainCurrent();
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
    await rotator.retainCurrent();
    rotate(line);
    await nextTick();
  }
  end();
  expect(await read).toEqual(lines);
});

test('a follower that read a file which was never linked continues with the next file, not the first', async () => {
  const { rotator, rotate, end, next, readRemaining } = createFollowedLog(5);
  rotate(0);
  await rotator.retainCurrent();
  rotate(1);
  expect([await next(), await next()]).toEqual([0, 1]);
  rotate(2);
  await rotator.retainCurrent();
  end();
  expect(await readRemaining()).toEqual([2]);
});

test('a follower that falls behind file deletion says so and continues with the oldest remaining file', async () => {
  const { write, end, next, readRemaining } = createFollowedLog(2);
  await write(0);
  await write(1);
  expect(await next()).toBe(0);
  for (const line of [2, 3, 4]) await write(line);
  end();
  expect(await readRemaining()).toEqual(['skipped', 3, 4]);
});

test('a follower reports files that were replaced before the rotator saw them', async () => {
  const { write, rotate, end, next, readRemaining } = createFollowedLog(1);
  await write(0);
  expect(await next()).toBe(0);
  rotate(1);
  // File times advance in ticks, and the gap is visible only if one has passed.
  const replacedAt = statSync(join(directory, 'log.1'), { bigint: true }).ctimeNs;
  while (statSync(join(directory, 'log'), { bigint: true }).birthtimeNs <= replacedAt) rotate(1);
  await write(2);
  end();
  expect(await readRemaining()).toEqual(['skipped', 2]);
});

test('a follower reports files that were removed with their container', async () => {
  const { write, end, next, readRemaining } = createFollowedLog(5);
  await write(0);
  await write(1);
  expect(await next()).toBe(0);
  for (const name of readdirSync(directory)) rmSync(join(directory, name));
  end();
  expect(await readRemaining()).toEqual(['skipped']);
});

test('a rotation changes no file on the calling thread, and is complete when the rotator has stopped', async () => {
  const { rotator, write, rotate } = createFollowedLog(1);
  await write(0);
  rotate(1);
  const synchronous = (['linkSync', 'renameSync', 'rmSync', 'unlinkSync', 'writeFileSync'] as const).map((name) =>
    vi.spyOn(fs, name),
  );
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });
  syncBuiltinESMExports();
  void rotator.retainCurrent();
  await rotator.stop();
  expect(readdirSync(directory)).toEqual(['log', 'log.2']);
  for (const call of synchronous) expect(call).not.toHaveBeenCalled();
});

// File systems reuse the inode of a deleted file.
test.each([2, 3, 4, 5, 6, 7])('raw output fails if %i later files have displaced its end', async (later) => {
  const { source, write } = createFollowedLog(2);
  await write(0);
  await write(1);
  const frames = readOutput(source, await findLogEnd(directory), new AbortController().signal);
  expect(parseNumber((await frames.next()).value?.bytes)).toBe(0);
  for (let line = 2; line < 2 + later; line++) await write(line);
  await expect(frames.next()).rejects.toThrow('the output is incomplete');
});

test('compresses rotated files, and readers still get every retained line once', gateOnly, async () => {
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
      await write(line);
      expect(await read(-1)).toEqual(lines.slice(0, line + 1));
    }
    await expect.poll(compressed, { timeout: 20_000 }).toBe(29);
    end();
    expect([await followed, await read(3)]).toEqual([lines, [27, 28, 29]]);
    await write(30);
    expect((await read(-1)).at(0)).toBe(1);
    await expect.poll(() => readdirSync(directory).length, { timeout: 20_000 }).toBe(31);
  } finally {
    await rotator.stop();
  }
});
