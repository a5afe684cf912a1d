import { appendFileSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { eachRecord } from '../../../../test/support/engine/log-records.ts';
import { findLogEnd } from './files.ts';
import { readLog } from './reader.ts';

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'ruche-log-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

test('finds the end of the last complete record in the newest file, however long the partial record after it is', async () => {
  expect(await findLogEnd(directory)).toBeUndefined();
  const path = join(directory, 'log');
  const inode = () => statSync(path, { bigint: true }).ino;
  for (const [content, offset] of [
    ['', 0],
    ['half', 0],
    ['one\ntwo\n', 8],
    ['one\nhalf', 4],
    [`one\n${'x'.repeat(100_000)}`, 4],
  ] as const) {
    writeFileSync(path, content);
    expect(await findLogEnd(directory)).toEqual({ inode: inode(), sequence: 1, offset });
  }
  writeFileSync(join(directory, 'log.1'), 'older\n');
  expect(await findLogEnd(directory)).toEqual({ inode: inode(), sequence: 2, offset: 4 });
});

test('counts an unterminated line toward the tail, separately for each stream', async () => {
  const at = (second: number) => `2026-01-02T03:04:0${second}+00:00`;
  const lines = ['stdout F one', 'stderr F two', 'stdout P thr', 'stderr P err', 'stdout P ee'];
  writeFileSync(join(directory, 'log'), lines.map((line, index) => `${at(index)} ${line}\n`).join(''));
  const source = { directory, hasEnded: () => true, onEnd: () => () => undefined };
  const tail = async (count: number, streams: { stdout: boolean; stderr: boolean }): Promise<string[]> => {
    const output: string[] = [];
    for await (const { bytes } of eachRecord(
      readLog(source, { ...streams, follow: false, tail: count }, new AbortController().signal),
    ))
      output.push(Buffer.from(bytes).toString());
    return output.sort();
  };
  expect(await tail(1, { stdout: true, stderr: false })).toEqual(['three']);
  expect(await tail(2, { stdout: true, stderr: false })).toEqual(['one\n', 'three']);
  expect(await tail(2, { stdout: false, stderr: true })).toEqual(['err', 'two\n']);
});

test.each([
  ['the last line', { tail: 1 }, ['two\n']],
  ['the full log', {}, ['one\n', 'two\n']],
])(
  'reading %s returns only what existed at the start, even if the container keeps writing',
  async (_what, tailOption, expected) => {
    const path = join(directory, 'log');
    const line = (text: string) => `2026-01-02T03:04:05+00:00 stdout F ${text}\n`;
    writeFileSync(path, line('one') + line('two'));
    const source = { directory, hasEnded: () => false, onEnd: () => () => undefined };
    const options = { stdout: true, stderr: true, follow: false, ...tailOption };
    const output: string[] = [];
    for await (const { bytes } of eachRecord(readLog(source, options, new AbortController().signal))) {
      output.push(Buffer.from(bytes).toString());
      appendFileSync(path, line('three'));
      if (output.length > 9) break;
    }
    expect(output).toEqual(expected);
  },
);
