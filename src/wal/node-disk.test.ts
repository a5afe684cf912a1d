import { execFileSync } from 'node:child_process';
import { closeSync, constants, openSync } from 'node:fs';
import { mkdtemp, open, readdir, readFile, readlink, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { HelperSupervisor } from '../os/index.ts';
import { openNodeDisk } from './node-disk.ts';

let directory: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-disk-'));
});
afterEach(async () => {
  await rm(directory, { recursive: true });
});

test('a sync fails if the file has been unlinked', async () => {
  const disk = await openNodeDisk(directory);
  const file = await disk.open('log', { create: true });
  await file.write(0, Buffer.from('kept'));
  await file.sync('batch');
  await rm(join(directory, 'log'));
  await file.write(4, Buffer.from('lost'));
  await expect(file.sync('batch')).rejects.toThrow(
    `${join(directory, 'log')} was removed while the daemon was running`,
  );
  await file.close();
});

test('a synced write fails if the file has been unlinked', async () => {
  const disk = await openNodeDisk(directory);
  const file = await disk.open('log', { create: true, syncWrites: 'batch' });
  await file.write(0, Buffer.from('kept'));
  await rm(join(directory, 'log'));
  await expect(file.write(4, Buffer.from('lost'))).rejects.toThrow('was removed while the daemon was running');
  await file.close();
});

test('opens a file with O_DSYNC only when syncWrites is set', async () => {
  const disk = await openNodeDisk(directory);
  const unsynced = await disk.open('common', { create: true });
  const synced = await disk.open('synced', { create: true, syncWrites: 'batch' });
  await synced.write(0, Buffer.from('first'));
  await synced.write(5, Buffer.from(' second'));
  expect(await readFile(join(directory, 'synced'), 'utf8')).toBe('first second');
  expect((await openFlags(join(directory, 'common'))) & constants.O_DSYNC).toBe(0);
  expect((await openFlags(join(directory, 'synced'))) & constants.O_DSYNC).toBe(constants.O_DSYNC);
  await unsynced.close();
  await synced.close();
});

/** Returns the flags with which this process opened the file. */
async function openFlags(path: string): Promise<number> {
  for (const descriptor of await readdir('/proc/self/fd')) {
    const target = await readlink(`/proc/self/fd/${descriptor}`).catch(() => undefined);
    if (target !== path) continue;
    const text = await readFile(`/proc/self/fdinfo/${descriptor}`, 'utf8');
    return Number.parseInt(/^flags:\s+(\d+)/m.exec(text)?.[1] ?? '', 8);
  }
  throw new Error(`${path} is not open`);
}

test('only small writes block the thread, and they still detect an unlinked file', async () => {
  const mayBlockCalls: string[] = [];
  const disk = await openNodeDisk(directory, () => mayBlockCalls.push('mayBlock') > 0);
  const file = await disk.open('log', { create: true, syncWrites: 'batch' });
  mayBlockCalls.length = 0;
  const large = Buffer.alloc(100_000, 'l');
  await file.write(0, Buffer.from('small'));
  await file.write(5, large);
  expect(mayBlockCalls).toHaveLength(1);
  expect(await readFile(join(directory, 'log'), 'utf8')).toBe(`small${large}`);
  await rm(join(directory, 'log'));
  await expect(file.write(4, Buffer.from('lost'))).rejects.toThrow('was removed while the daemon was running');
  await file.close();
});

test('a file that the calling thread opened is closed after its pending writes', async () => {
  const file = await (await openNodeDisk(directory, () => true)).open('log', { create: true, syncWrites: 'batch' });
  const large = Buffer.alloc(100_000, 'l');
  await Promise.all([file.write(0, large), file.close()]);
  expect((await readFile(join(directory, 'log'))).equals(large)).toBe(true);
  await expect(openFlags(join(directory, 'log'))).rejects.toThrow('is not open');
});

test('an idle thread stops only when it has no open file, and the log stays writable', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const disk = await openNodeDisk(directory, () => true);
  const log = await disk.open('log', { create: true, syncWrites: 'batch' });
  const snapshot = await disk.open('snapshot', { create: true });
  const stop = vi.spyOn(HelperSupervisor.prototype, 'close');
  onTestFinished(() => stop.mockRestore());
  vi.runAllTimers();
  await snapshot.preallocate(3);
  await snapshot.close();
  expect(stop).not.toHaveBeenCalled();
  vi.runAllTimers();
  expect(stop).toHaveBeenCalledOnce();
  await stop.mock.results[0]?.value;
  await log.write(0, Buffer.from('entry'));
  await log.close();
  expect((await disk.list()).toSorted()).toEqual(['log', 'snapshot']);
  expect(await readFile(join(directory, 'log'), 'utf8')).toBe('entry');
  expect(await readFile(join(directory, 'snapshot'), 'utf8')).toBe('\0\0\0');
});

test('works while every thread of the shared pool is blocked', async () => {
  const pipe = join(directory, 'pipe');
  execFileSync('mkfifo', [pipe]);
  // Opening a pipe for reading blocks until it has a writer.
  const readers = Array.from({ length: Number(process.env.UV_THREADPOOL_SIZE ?? 4) }, () => open(pipe, 'r'));
  try {
    const disk = await openNodeDisk(join(directory, 'log'));
    const spare = await disk.open('spare', { create: true });
    await spare.preallocate(100_000);
    await spare.close();
    await disk.rename('spare', 'segment');
    await disk.syncDirectory('segment-name');
    const segment = await disk.open('segment', { create: false, syncWrites: 'batch' });
    await segment.write(0, Buffer.from('entry'));
    expect(await segment.read(0, 5)).toEqual(Buffer.from('entry'));
    await segment.close();
    await disk.remove('segment');
    expect(await disk.list()).toEqual([]);
  } finally {
    const writer = openSync(pipe, 'r+');
    for (const reader of readers) await (await reader).close();
    closeSync(writer);
  }
});
