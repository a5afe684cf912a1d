// @slow

import { mkdtemp, readdir, rm, stat, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { MAX_USAGE_WINDOW_MS, meanUsage, USAGE_BUCKET_MS, USAGE_INTERVAL_MS } from '../../model/index.ts';
import { UsageArchive } from './archive.ts';

/** The files have real modification times, so the tests use a time at which those lie in the future and never expire. */
const START = Date.parse('2001-01-01T00:00:00Z');
const HALF_HOUR_MS = 6 * USAGE_BUCKET_MS;

async function setUp() {
  const parent = await mkdtemp(join(tmpdir(), 'ruche-usage-'));
  onTestFinished(() => rm(parent, { recursive: true, force: true }));
  const directory = join(parent, 'usage');
  const log = { warn: vi.fn() };
  const start = () => {
    const archive = new UsageArchive(directory, log);
    onTestFinished(() => archive.close());
    return archive;
  };
  return { parent, directory, log, start };
}

/** Adds `count` consecutive samples of the service `web`, in which every value is `value`. */
function sample(archive: UsageArchive, from: number, count: number, value: number): void {
  for (let index = 0; index < count; index++)
    archive.add(from + index * USAGE_INTERVAL_MS, new Map([['web', Array(6).fill(value)]]));
}

const query = (origin: number, maxAge: number) => ({ kind: 'service', id: 'web', origin, maxAge }) as const;
const brief = (points: ReadonlyArray<{ age: number; values: readonly number[] }>) =>
  points.map(({ age, values }) => [age, values[0]]);

test('a restart continues the mean of its bucket, and unwritten samples count too', async () => {
  const { start } = await setUp();
  const first = start();
  sample(first, START, 40, 100);
  await first.close();
  const second = start();
  sample(second, START + 45 * USAGE_INTERVAL_MS, 5, 400);
  const means = (origin: number, stepMs: number) => second.means('web', query(origin, 9), stepMs, 0).then(brief);
  expect(await means(START + USAGE_BUCKET_MS, USAGE_BUCKET_MS)).toEqual([
    [1, 100],
    [0, 200],
  ]);
  expect(await means(START, HALF_HOUR_MS)).toEqual([[0, 133]]);
});

test('the hour after a restart has the earlier samples, without the time in which the daemon was down', async () => {
  const { start } = await setUp();
  const first = start();
  sample(first, START, 2, 100);
  await first.close();
  const second = start();
  const now = START + 5 * USAGE_INTERVAL_MS;
  sample(second, now, 1, 100);
  expect(brief(await second.earlierSamples('web', query(now, 359), 0))).toEqual([
    [5, 100],
    [4, 100],
  ]);
});

test('keeps a week in a file of constant size, and corrects for clock skew', async () => {
  const { start, directory } = await setUp();
  const archive = start();
  const end = START + MAX_USAGE_WINDOW_MS + 20 * HALF_HOUR_MS;
  for (let at = START; at <= end; at += HALF_HOUR_MS) sample(archive, at, 1, (end - at) / HALF_HOUR_MS);
  await archive.close();
  const skewMs = 3 * HALF_HOUR_MS + 700;
  const points = await start().means('web', query(end - 3 * HALF_HOUR_MS, 359), HALF_HOUR_MS, skewMs);
  expect(brief(points)).toEqual(Array.from({ length: 336 }, (_, index) => [335 - index, 335 - index]));
  expect((await stat(join(directory, 'web'))).size).toBeLessThan(64 * 1024);
});

test('the usage of replicas is added, but that of a task and its replacement on another node is not', async () => {
  const meansOf = async (from: number, count: number) => {
    const archive = (await setUp()).start();
    sample(archive, START + from * USAGE_INTERVAL_MS, count, 100);
    return await archive.means('web', query(START, 0), HALF_HOUR_MS, 0);
  };
  expect(brief(meanUsage([...(await meansOf(0, 50)), ...(await meansOf(0, 50))]))).toEqual([[0, 200]]);
  expect(brief(meanUsage([...(await meansOf(0, 40)), ...(await meansOf(40, 10))]))).toEqual([[0, 100]]);
});

test('deletes an expired series, and ignores a damaged one and a name that is a path', async () => {
  const { start, directory } = await setUp();
  const first = start();
  sample(first, START, 1, 1);
  await first.close();
  await writeFile(join(directory, 'web'), Buffer.alloc(1_001, 0x3f));
  await writeFile(join(directory, 'old'), '');
  await utimes(join(directory, 'old'), 0, 0);
  const second = start();
  second.add(START, new Map([['../escape', [1]]]));
  sample(second, START, 1, 7);
  await second.close();
  expect(await readdir(directory)).toEqual(['web']);
  expect(await readdir(join(directory, '..'))).toEqual(['usage']);
  expect(brief(await second.means('web', query(START, 359), USAGE_BUCKET_MS, 0))).toEqual([[0, 7]]);
});

test('logs a failure to write, and does not create the state directory again', async () => {
  const { start, parent, log } = await setUp();
  await rm(parent, { recursive: true });
  const archive = start();
  sample(archive, START, 20, 1);
  await archive.close();
  expect(log.warn).toHaveBeenCalledOnce();
  expect(archive.writeError).toContain('ENOENT');
  await expect(stat(parent)).rejects.toThrow('ENOENT');
});
