import { mkdtemp, readdir, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { accessLogId } from '../interface/access-log-id.ts';
import { AccessLogs, GAP_TEXT } from './access-logs.ts';
import { runScan } from './scan.ts';

const TIME = '2030-01-01T00:00:00.000000000Z';
const MAX_BYTES = 10_000;

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-access-logs-'));
});
afterEach(() => rm(directory, { recursive: true, force: true }));

function start(maxBytes = MAX_BYTES): AccessLogs {
  const clock = { now: Date.now, after: () => () => undefined };
  return new AccessLogs({ directory, maxBytes, maxAgeMs: 86_400_000, clock, log: { warn: () => undefined } });
}

/** Returns the text of each line, and the kind of each other message. */
async function read(logs: AccessLogs, service: string, stack: string): Promise<string[]> {
  const location = { kind: 'files', directories: [await logs.open(accessLogId(service, stack))] } as const;
  const found: string[] = [];
  await runScan({ logs: [{ location, createdAt: '', isRunning: true }] }, (messages) => {
    found.push(...messages.map((message) => ('kind' in message ? message.kind : message[3])));
  });
  return found;
}

const allPaths = async () => (await readdir(directory, { recursive: true })).map((name) => join(directory, name));

async function storedBytes(): Promise<number> {
  const entries = await Promise.all((await allPaths()).map((path) => stat(path)));
  return entries.reduce((total, entry) => total + (entry.isFile() ? entry.size : 0), 0);
}

test('a flood stays within the limit across restarts, and displaces only its own oldest lines', async () => {
  let logs = start();
  logs.append('site', 'blog', TIME, 'quiet');
  const lines = Array.from({ length: 20 }, (_, index) => String(index).padEnd(1_000, '.'));
  for (const [index, line] of lines.entries()) {
    if (index === 15) logs = start();
    logs.append('web', 'shop', TIME, line);
    await logs.flush();
    expect(await storedBytes()).toBeLessThanOrEqual(MAX_BYTES);
  }
  expect(await read(logs, 'site', 'blog')).toEqual(['quiet']);
  expect(await read(logs, 'web', 'shop')).toEqual(['cut', ...lines.slice(-9)]);
  expect(await read(logs, 'web', 'blog')).toEqual([]);
  await start(0).flush();
  expect(await storedBytes()).toBe(0);
});

test('deletes a log at its age limit', async () => {
  const logs = start();
  logs.append('web', 'shop', TIME, 'old');
  await logs.close();
  for (const path of await allPaths()) await utimes(path, 1, 1);
  await start().flush();
  expect(await allPaths()).toEqual([]);
});

test('reports a failed write, and marks the gap once writes succeed again', async () => {
  const logs = start();
  await rm(directory, { recursive: true });
  await writeFile(directory, '');
  logs.append('web', 'shop', TIME, 'lost');
  await logs.flush();
  expect(logs.error).toContain('ENOTDIR');
  await rm(directory);
  for (const text of ['first', 'second']) logs.append('web', 'shop', TIME, text);
  expect(await read(logs, 'web', 'shop')).toEqual([GAP_TEXT, 'first', 'second']);
  expect(logs.error).toBeUndefined();
});

test('opens no directory other than that of a log', async () => {
  await expect(start().open('../task-logs')).rejects.toThrow('hash');
});
