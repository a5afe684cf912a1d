import { expect, test } from 'vitest';
import { checkSocketDestroy } from './socket-destroy.ts';

test('names the kernel option if ss succeeds without closing the socket', async () => {
  const finding = await checkSocketDestroy(async () => 'State Recv-Q Send-Q Local Address:Port Peer Address:Port\n');
  expect(finding).toMatchObject({ state: 'note', fix: expect.stringContaining('CONFIG_INET_DIAG_DESTROY') });
});
