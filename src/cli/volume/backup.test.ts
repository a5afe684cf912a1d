import { expect, onTestFinished, test, vi } from 'vitest';
import { serveJson } from '../../../test/support/json-server.ts';
import { listBackups } from './backup.ts';

test('lists a volume without a service as unprotected, although it has an earlier backup', async () => {
  const LastBackup = { Time: '2026-01-01T00:00:00Z', Kind: 'files' };
  const records = [{ Name: 'shop_data', Hostname: 'node1', Replicas: [], LastBackup }];
  const socket = await serveJson(({ url = '' }) => (url.includes('volume-records') ? records : []));
  onTestFinished(() => void vi.restoreAllMocks());
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);

  await listBackups({ socket });
  expect(write.mock.calls.join('')).toMatch(/shop_data +node1 .* gets no new backup/);
});
