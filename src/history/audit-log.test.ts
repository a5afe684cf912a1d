import { appendFile, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import type { AuditRecord } from '../contract/index.ts';
import { AuditLog, MAX_GROUPS, OPEN_MS, WINDOW_MS } from './audit-log.ts';

const change: AuditRecord = {
  Time: '2030-01-01T00:00:00.000Z',
  Via: 'https',
  Action: 'login',
  Request: 'POST /',
  Result: 'success',
  Status: 200,
};
const denial: AuditRecord = { ...change, Result: 'denied', Status: 401 };
const all = (audit: AuditLog) => audit.query(() => true, 1_000);

async function open() {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-audit-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const options = {
    directory,
    clock: new ManualClock(),
    log: { info: vi.fn(), warn: vi.fn() },
    retention: { segmentBytes: 500, segments: 3 },
  };
  const audit = new AuditLog(options);
  onTestFinished(() => audit.close());
  return { ...options, audit };
}

test('deletes the oldest records, but denials do not displace changes', async () => {
  const { audit, directory } = await open();
  audit.record(change);
  for (let count = 1; count <= 30; count++) {
    audit.record({ ...denial, Object: String(count) });
    await all(audit);
  }
  expect(await readdir(join(directory, 'failed'))).toHaveLength(3);
  expect(await all(audit)).toContainEqual(change);
  expect(await audit.query(() => true, 2)).toMatchObject([{ Object: '29' }, { Object: '30' }]);
});

test('counts a flood from many addresses in a bounded number of records', async () => {
  const { audit, clock, log } = await open();
  for (let count = 0; count < 5_000; count++) audit.aggregate({ ...denial, Address: String(count % 1_000) });
  const during = await all(audit);
  await clock.advance(WINDOW_MS);
  expect(await all(audit)).toEqual(during);
  expect(during.reduce((sum, { Count = 1 }) => sum + Count, 0)).toBe(5_000);
  expect(log.info).toHaveBeenCalledTimes(2 * MAX_GROUPS + 1);
});

test('continues after a crash in the middle of a line', async () => {
  const { audit, ...options } = await open();
  audit.record(change);
  await audit.close();
  await appendFile(join(options.directory, 'succeeded/00000001.jsonl'), '{"Time":');
  const restarted = new AuditLog(options);
  onTestFinished(() => restarted.close());
  restarted.record(change);
  expect(await all(restarted)).toEqual([change, change]);
});

test('logs a failed write and recovers from it', async () => {
  const { audit, directory, log } = await open();
  await writeFile(join(directory, 'succeeded'), '');
  audit.record(change);
  await expect.poll(() => log.warn).toHaveBeenCalledOnce();
  await rm(join(directory, 'succeeded'));
  audit.record(change);
  expect(await all(audit)).toEqual([change]);
});

test.each([
  { path: 'succeeded/00000001.jsonl', delayMs: 0 },
  { path: 'succeeded/00000001.jsonl', delayMs: OPEN_MS },
  { path: 'succeeded', delayMs: 0 },
  { path: 'succeeded', delayMs: OPEN_MS },
])('stores a record that arrives $delayMs ms after $path was deleted', async ({ path, delayMs }) => {
  const { audit, directory, clock, log } = await open();
  audit.record({ ...change, Object: 'deleted' });
  await all(audit);
  await rm(join(directory, path), { recursive: true });
  await clock.advance(delayMs);
  audit.record(change);
  expect(await all(audit)).toEqual([change]);
  expect(log.warn).not.toHaveBeenCalled();
});

test('writes a new file a second after the open one was moved', async () => {
  const { audit, directory, clock } = await open();
  audit.record({ ...change, Object: 'moved' });
  await all(audit);
  await rename(join(directory, 'succeeded/00000001.jsonl'), join(directory, 'archived'));
  await clock.advance(OPEN_MS);
  audit.record(change);
  expect(await all(audit)).toEqual([change]);
});
