import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { encryptBackup } from '../../ca/index.ts';
import { systemRandom } from '../../daemon/system.ts';
import { BackupSchedule, type BackupScheduleOptions } from './schedule.ts';

const { signal } = new AbortController();
const HOUR_MS = 3_600_000;
const content = await buffer(
  encryptBackup({ clusterId: 'c', createdAt: '' }, 'sesame', Readable.from([Buffer.from('state')]), systemRandom),
);
const nameAt = (hour: number, cluster = 'c') => `swarm-${cluster}-n-20260101T0${hour}0000Z.backup`;

async function setUp(...existing: string[]) {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-backups-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  for (const name of ['key', ...existing]) await writeFile(join(directory, name), 'sesame\n');
  const clock = new ManualClock(Date.parse('2026-01-01T02:00:00Z'));
  const create = (options: Partial<BackupScheduleOptions> = {}) =>
    new BackupSchedule({
      directory,
      passphraseFile: join(directory, 'key'),
      intervalMs: 2 * HOUR_MS,
      retention: 2,
      manager: () => ({ clusterId: 'c', nodeId: 'n', isCurrent: true }),
      backup: async () => Readable.from([content]),
      clock,
      wall: clock,
      log: { info: vi.fn(), error: vi.fn() },
      ...options,
    });
  return { clock, create, files: async () => (await readdir(directory)).filter((name) => name !== 'key').sort() };
}

test('continues from the newest file, and deletes only its own oldest backups', async () => {
  const { clock, create, files } = await setUp(nameAt(0), nameAt(1), nameAt(0, 'lost'));
  const schedule = create();
  await schedule.check(signal);
  expect(schedule.report()).toMatchObject({ ageMs: HOUR_MS });
  clock.advance(HOUR_MS);
  await schedule.check(signal);
  expect(await files()).toEqual([nameAt(1), nameAt(3), nameAt(0, 'lost')]);
  expect(schedule.report()).toMatchObject({ ageMs: 0, failures: 0 });
});

test('discards a backup that fails verification, keeps the earlier one and retries after a minute', async () => {
  const { clock, create, files } = await setUp(nameAt(0));
  const contents = [content.subarray(0, -1), content];
  const schedule = create({ retention: 1, backup: async () => Readable.from([contents.shift()]) });
  await schedule.check(signal);
  await schedule.check(signal);
  expect(await files()).toEqual([nameAt(0)]);
  expect(schedule.report()).toMatchObject({ ageMs: 2 * HOUR_MS, failures: 1 });
  clock.advance(60_000);
  await schedule.check(signal);
  expect(await files()).toEqual(['swarm-c-n-20260101T020100Z.backup']);
});

test('a file from the future neither delays nor displaces a new backup', async () => {
  const { create, files } = await setUp(nameAt(3));
  await create({ retention: 1 }).check(signal);
  expect(await files()).toEqual([nameAt(2)]);
});

test('a worker writes and reports nothing', async () => {
  const { create, files } = await setUp();
  const schedule = create({ manager: () => undefined });
  await schedule.check(signal);
  expect([await files(), schedule.report()]).toEqual([[], undefined]);
});
