import { expect, onTestFinished, test, vi } from 'vitest';
import { serveJson } from '../../../../test/support/json-server.ts';
import { backUp, listBackups } from './backup.ts';

test('lists a volume without a service as unprotected, although it has an earlier backup', async () => {
  const LastBackup = { Time: '2026-01-01T00:00:00Z', Kind: 'files' };
  const records = [{ Name: 'shop_data', Hostname: 'node1', Replicas: [], LastBackup }];
  const socket = await serveJson(({ url = '' }) => (url.includes('volume-records') ? records : []));
  onTestFinished(() => void vi.restoreAllMocks());
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);

  await listBackups({ socket });
  expect(write.mock.calls.join('')).toMatch(/shop_data +node1 .* gets no new backup/);
});

test('names what a failed backup has saved, and not the snapshots of earlier ones', async () => {
  const snapshot = (ID: string) => ({ ID, Kind: 'files', Volumes: ['shop_data'], Hostname: 'node1', SizeBytes: 1 });
  const before = { ServiceID: 'db', Name: 'shop_db', Snapshots: [snapshot('old')] };
  const Snapshots = [snapshot('new'), snapshot('old')];
  const after = { ...before, State: 'failed', Problem: 'access denied', ServedRequest: 'r', Snapshots };
  const socket = await serveJson(({ url }) => (url === '/ruche/v1/backups' ? [before] : after));
  onTestFinished(() => void vi.restoreAllMocks());
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);

  await expect(backUp('shop_db', { socket })).rejects.toThrow('access denied');
  expect(write.mock.calls.join('').match(/Saved volume shop_data .*snapshot \w+/g)).toEqual([
    expect.stringContaining('snapshot new'),
  ]);
});

test('lists the backups that the volumes of a restored service already have', async () => {
  const LastBackup = { Time: new Date(Date.now() - 3 * 3_600_000).toISOString(), Kind: 'files' };
  const records = [{ Name: 'shop_data', Hostname: 'node1', Replicas: ['shop_db.1'], LastBackup }];
  const statuses = [{ ServiceID: 'db', Name: 'shop_db', Schedule: '@daily', State: 'none', Snapshots: [] }];
  const responses: Record<string, object> = { '/ruche/v1/volume-records': records, '/ruche/v1/backups': statuses };
  const socket = await serveJson(({ url = '' }) => responses[url] ?? []);
  onTestFinished(() => void vi.restoreAllMocks());
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);

  await listBackups({ socket });
  expect(write.mock.calls.join('')).toMatch(/shop_db +shop_data +@daily +none +3/);
});
