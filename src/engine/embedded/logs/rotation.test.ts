import { mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { logEnd } from './files.ts';
import { readLog, readOutput } from './reader.ts';
import { LogKeeper } from './rotator.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-logs-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

const numberOf = (bytes: Uint8Array | undefined) => Number(new TextDecoder().decode(bytes));

/** A log of one line a file, and who follows it. Its keeper looks only when it is told to. */
function followed(maxFiles: number) {
  const keeper = new LogKeeper(directory, maxFiles, (cause) => expect.unreachable(String(cause)));
  /** As the monitor does it. */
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
  const records = readLog(source, { stdout: true, stderr: true, follow: true }, new AbortController().signal);
  return {
    keeper,
    source,
    rotate,
    write: (line: number) => {
      rotate(line);
      keeper.keep();
    },
    end: () => ended.abort(),
    next: async () => numberOf((await records.next()).value?.bytes),
    rest: () => Array.fromAsync(records, ({ bytes }) => numberOf(bytes)),
  };
}

test('a follower gets every file once, whichever of its steps a rotation falls between', async () => {
  const lines = Array.from({ length: 60 }, (_, line) => line);
  const { keeper, rotate, end, rest } = followed(lines.length);
  const read = rest();
  for (const line of lines) {
    // The keeper comes as late as it may.
    keeper.keep();
    rotate(line);
    await turn();
  }
  end();
  expect(await read).toEqual(lines);
});

test('one that has read a file which was not kept goes on with the next, not with the first', async () => {
  const { keeper, rotate, end, next, rest } = followed(5);
  rotate(0);
  keeper.keep();
  rotate(1);
  expect([await next(), await next()]).toEqual([0, 1]);
  rotate(2);
  keeper.keep();
  end();
  expect(await rest()).toEqual([2]);
});

test('one that is slower than files are removed goes on with the oldest that is left', async () => {
  const { write, end, next, rest } = followed(2);
  write(0);
  write(1);
  expect(await next()).toBe(0);
  for (const line of [2, 3, 4]) write(line);
  end();
  expect(await rest()).toEqual([3, 4]);
});

test('who begins in a file that is removed meanwhile gets all that are left', async () => {
  const { source, write } = followed(3);
  write(0);
  const after = await logEnd(directory);
  for (const line of [1, 2, 3, 4]) write(line);
  const frames = readOutput(source, { after, follow: false }, new AbortController().signal);
  expect(await Array.fromAsync(frames, ({ bytes }) => numberOf(bytes))).toEqual([2, 3, 4]);
});

// File systems give the inode of a file that is gone to the next.
test.each([2, 3, 4, 5, 6, 7])('who does not follow gets nothing of %i files that came later', async (later) => {
  const { source, write } = followed(2);
  write(0);
  write(1);
  const read: number[] = [];
  const frames = readOutput(source, { after: undefined, follow: false }, new AbortController().signal);
  for await (const { bytes } of frames) {
    if (read.push(numberOf(bytes)) === 1) for (let line = 2; line < 2 + later; line++) write(line);
  }
  expect(read).toEqual([0]);
});
