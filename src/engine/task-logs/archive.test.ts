import { link, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { TaskLog } from '../interface/task-logs.ts';
import { LogArchive } from './archive.ts';

const HOUR_MS = 3_600_000;

/** The container IDs of these tests have the form `SERVICE-NUMBER` or `STACK_SERVICE-NUMBER`. */
function logOf(containerId: string): TaskLog {
  const [serviceName = ''] = containerId.split('-');
  const signature = `signed:${/^(\w+)_/.exec(serviceName)?.[1] ?? ''}`;
  return { containerId, taskId: 'task', slot: 1, serviceId: serviceName, serviceName, createdAt: '', signature };
}

async function setUp(maxBytes = 1_000) {
  const root = await mkdtemp(join(tmpdir(), 'ruche-archive-'));
  const [directory, clock] = [join(root, 'archive'), new ManualClock()];
  const log = { info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const open = () => new LogArchive({ directory, maxBytes, maxAgeMs: 2 * HOUR_MS, clock, log });
  const archive = open();
  onTestFinished(() => archive.close().then(() => rm(root, { recursive: true })));
  const writeLog = async (id: string, bytes: number) => {
    await mkdir(join(root, id));
    await writeFile(join(root, id, 'log'), 'x'.repeat(bytes));
    await link(join(root, id, 'log'), join(root, id, 'log.1'));
    return join(root, id);
  };
  const add = async (id: string, bytes: number) => archive.move(logOf(id), await writeLog(id, bytes));
  const ids = async (from = archive) => (await from.list()).map(({ containerId }) => containerId);
  return { archive, directory, clock, log, open, writeLog, add, ids };
}

test('keeps logs across a restart, and deletes those that a crash left incomplete', async () => {
  const { archive, directory, open, add, ids } = await setUp();
  await add('web-1', 10);
  await add('web-2', 20);
  expect(archive.usage).toEqual({ logs: 2, bytes: 30 });
  await writeFile(join(directory, 'web-2', 'task.json'), '{"vers');
  await mkdir(join(directory, 'web-3.new'));
  expect(await ids(open())).toEqual(['web-1']);
  expect(await readdir(directory)).toEqual(['web-1']);
});

test('deletes the oldest logs of the largest service when it is full', async () => {
  const { directory, add, ids } = await setUp();
  await add('db-1', 200);
  for (const number of [1, 2, 3, 4]) await add(`web-${number}`, 300);
  expect(await ids()).toEqual(['db-1', 'web-3', 'web-4']);
  expect(await readdir(directory)).toEqual(['db-1', 'lost.json', 'web-3', 'web-4']);
});

test("does not let a stack with many small services displace another stack's log", async () => {
  const { add, ids } = await setUp();
  await add('blog_db-1', 300);
  for (let number = 1; number <= 12; number++) await add(`shop_s${number}-1`, 100);
  expect(await ids()).toContain('blog_db-1');
  expect(await ids()).toHaveLength(8);
});

test('remembers the newest lost log of each replica, across a restart and until the age limit', async () => {
  const { archive, directory, clock, open, add } = await setUp();
  const losses = async (from: LogArchive) => {
    await from.list();
    return from.listLost().map(({ containerId, loss }) => `${containerId} ${loss}`);
  };
  for (const number of [1, 2, 3]) await add(`web-${number}`, 600);
  await add('db-1', 10);
  expect(await losses(archive)).toEqual(['web-2 size-limit']);
  await archive.reclaim(async () => archive.usage.logs > 1);
  await archive.close();
  const restarted = open();
  expect(await losses(restarted)).toEqual(['web-3 disk-pressure']);
  await clock.advance(2 * HOUR_MS);
  expect(await losses(restarted)).toEqual([]);
  await restarted.clear();
  await restarted.close();
  expect(await readdir(directory)).toEqual([]);
});

test('reports a directory that it cannot read, and recovers without a restart', async () => {
  const { archive, directory, open, ids } = await setUp();
  await archive.close();
  await writeFile(directory, '');
  const broken = open();
  await expect(broken.list()).rejects.toThrow('ENOTDIR');
  expect(broken.error).toBe('ENOTDIR: not a directory');
  await rm(directory);
  await mkdir(directory);
  await writeFile(join(directory, 'stray file'), '');
  expect(await ids(broken)).toEqual([]);
  expect(broken.error).toBeUndefined();
});

test('deletes a log when it reaches the age limit', async () => {
  const { clock, add, ids } = await setUp();
  await add('web-1', 1);
  await clock.advance(HOUR_MS);
  await add('web-2', 1);
  await clock.advance(HOUR_MS);
  await expect.poll(() => ids()).toEqual(['web-2']);
});

test('frees space only for as long as it is needed', async () => {
  const { archive, add, ids } = await setUp();
  for (const number of [1, 2, 3]) await add(`web-${number}`, 100);
  expect(await archive.reclaim(async () => archive.usage.bytes > 100)).toBe(200);
  expect(await ids()).toEqual(['web-3']);
});

test('can leave the files in place for a shipper', async () => {
  const { archive, writeLog } = await setUp();
  const source = await writeLog('web-1', 3);
  await archive.link(logOf('web-1'), source);
  expect(await readdir(source)).toEqual(['log', 'log.1']);
  await rm(source, { recursive: true });
  expect(await readFile(join(archive.directoryOf('web-1'), 'log'), 'utf8')).toBe('xxx');
});

test('keeps nothing without a signature, or with a limit of zero', async () => {
  const [normal, disabled] = [await setUp(), await setUp(0)];
  const { signature: _, ...unsigned } = logOf('web-1');
  await normal.archive.move(unsigned, await normal.writeLog('web-1', 1));
  await disabled.add('web-1', 0);
  expect([await normal.ids(), await disabled.ids()]).toEqual([[], []]);
});

test('reports a failure instead of failing the removal, until a log is kept again', async () => {
  const { archive, directory, log, add } = await setUp();
  await archive.create(logOf('web-1'), () => Promise.reject(new Error('no space left')));
  expect(log.warn).toHaveBeenCalledWith(expect.objectContaining({ reason: 'no space left' }), expect.any(String));
  expect(await readdir(directory)).toEqual(['lost.json']);
  expect(archive.error).toBe('no space left');
  await add('web-2', 1);
  expect(archive.error).toBeUndefined();
  expect(archive.listLost()).toMatchObject([{ containerId: 'web-1', loss: 'failure' }]);
});
