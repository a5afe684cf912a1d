import { renameSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { gateOnly } from '../../../test/support/skip.ts';
import type { ScanMessage } from '../interface/task-logs.ts';
import { runScan, type ScanJob } from './scan.ts';

let root: string;
let count = 0;
beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'ruche-scan-'));
});
afterAll(() => rm(root, { recursive: true }));

const timeOf = (second: number) => new Date(second * 1_000).toISOString().replace('Z', '000000Z');
const record = (second: number, text: string | Buffer, tag = 'stdout F') =>
  Buffer.concat([timeOf(second).replace('Z', `+00:00 ${tag} `), text, '\n'].map((part) => Buffer.from(part)));

async function writeLog(files: Readonly<Record<string, readonly Buffer[]>>) {
  const directory = join(root, String(count++));
  await mkdir(directory);
  // A file that is created after the last change of its predecessor would indicate a gap.
  for (const [name, records] of Object.entries(files).reverse())
    await writeFile(join(directory, name), Buffer.concat(records));
  return { location: { kind: 'files', directories: [directory] }, createdAt: timeOf(0), isRunning: false } as const;
}

/** Returns the text of each line, and other messages as they are. */
async function scan(job: ScanJob, onSend?: () => void) {
  const found: Array<string | ScanMessage> = [];
  await runScan(job, (messages) => {
    onSend?.();
    for (const message of messages) found.push('kind' in message ? message : message[3]);
  });
  return found;
}

test('finds exactly the matching lines, however they are split into fragments and files', async () => {
  const text = fc.string({ unit: fc.constantFrom('a', 'B', 'é', ' ', '0'), maxLength: 5 });
  const line = fc.record({ text, cut: fc.nat(8), stream: fc.constantFrom('stdout', 'stderr'), hasCr: fc.boolean() });
  const patterns = fc.constantFrom('a', '^a', 'a$', 'aé', '^$', '^.{3}$', 'b', '00', 'stdout', ' F ', '[^a]0');
  const inputs = [fc.array(line, { maxLength: 30 }), patterns, fc.boolean(), fc.nat(40), fc.nat(5)] as const;
  const property = fc.property(...inputs, async (lines, pattern, ignoreCase, rotateAt, since) => {
    const records = lines.flatMap(({ text, cut, stream, hasCr }, second) => {
      const bytes = Buffer.from(hasCr ? `${text}\r` : text);
      if (cut >= bytes.length) return [record(second, bytes, `${stream} F`)];
      return [
        record(second, bytes.subarray(0, cut), `${stream} P`),
        record(second, bytes.subarray(cut), `${stream} F`),
      ];
    });
    const log = await writeLog({ 'log.1': records.slice(0, rotateAt), log: records.slice(rotateAt) });
    const found = await scan({ logs: [{ ...log, since: timeOf(since) }], until: timeOf(20), pattern, ignoreCase });
    const expression = new RegExp(pattern, ignoreCase ? 'i' : '');
    const expected = lines.slice(since, 20).map(({ text }) => text);
    expect(found).toEqual(expected.filter((each) => expression.test(each)));
  });
  await fc.assert(property, { seed: 1, numRuns: 50 });
});

test('finds every match in a file of many chunks, and in a line that is longer than a chunk', gateOnly, async () => {
  const texts = Array.from({ length: 20_000 }, (_, at) => `${at === 9_007 ? 'x'.repeat(1_040_000) : ''}line ${at}`);
  const logs = [await writeLog({ log: texts.map((text) => record(1, text)) })];
  const found = await scan({ logs, pattern: '[1-9]$' });
  expect(found.join() === texts.filter((text) => !text.endsWith('0')).join()).toBe(true);
});

test('merges logs by time, including compressed files, and applies the tail after the pattern', async () => {
  const logs = [
    await writeLog({ 'log.1.7.gz': [gzipSync(record(1, 'error 1'))], log: [record(4, 'error 4'), record(5, 'ok 5')] }),
    await writeLog({ log: [record(2, 'ok 2'), record(3, 'error 3', 'stderr P')] }),
  ];
  expect(await scan({ logs })).toEqual(['error 1', 'ok 2', 'error 3', 'error 4', 'ok 5']);
  expect(await scan({ logs, tail: 2 })).toEqual(['error 4', 'ok 5']);
  expect(await scan({ logs, tail: 2, pattern: 'error' })).toEqual(['error 3', 'error 4']);
});

test('reads a log to its end if it moves to the archive meanwhile', async () => {
  const log = await writeLog({ 'log.1.7.gz': [gzipSync(record(1, 'first'))], log: [record(2, 'second')] });
  let [directory] = log.location.directories;
  const move = () => {
    renameSync(directory, `${directory}+`);
    directory = `${directory}+`;
  };
  expect(await scan({ logs: [log] }, move)).toEqual(['first', 'second']);
});

test('reports the logs that it cannot read, and continues with the others', async () => {
  const readable = await writeLog({ log: [record(1, 'line')] });
  const deleted = { ...readable, location: { kind: 'files', directories: [join(root, 'absent')] } } as const;
  const found = await scan({ logs: [deleted, { ...readable, location: { kind: 'none' } }, readable] });
  expect(found).toContain('line');
  expect(found).toContainEqual({ kind: 'problem', log: 0, reason: 'it was deleted during the search' });
  expect(found).toContainEqual({ kind: 'problem', log: 1, reason: 'its log driver is none' });
});

test('says where a rotated log starts, if the search needs earlier lines', async () => {
  const log = await writeLog({ 'log.2': [record(5, 'oldest'), record(6, 'error')], log: [record(7, 'newest')] });
  const cut = { kind: 'cut', log: 0, before: timeOf(5) };
  expect(await scan({ logs: [log], pattern: 'error' })).toEqual([cut, 'error']);
  expect(await scan({ logs: [log], until: timeOf(3) })).toEqual([cut]);
  expect(await scan({ logs: [log], tail: 4 })).toEqual([cut, 'oldest', 'error', 'newest']);
  expect(await scan({ logs: [log], tail: 1 })).toEqual(['newest']);
  expect(await scan({ logs: [{ ...log, since: timeOf(5) }] })).toEqual(['oldest', 'error', 'newest']);
});

test('holds fewer lines of each log if it merges many', async () => {
  const records = Array.from({ length: 1_000 }, () => record(1, 'x'.repeat(150)));
  const [log, empty] = [await writeLog({ log: records }), await writeLog({})];
  let largestBatch = 0;
  await runScan({ logs: [log, ...Array.from({ length: 127 }, () => empty)] }, (messages) => {
    largestBatch = Math.max(largestBatch, messages.length);
  });
  expect(largestBatch).toBeGreaterThan(0);
  expect(largestBatch).toBeLessThan(records.length / 2);
});
