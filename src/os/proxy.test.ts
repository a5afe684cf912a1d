import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { fetchThroughProxy } from './proxy.ts';

test('sends only its own request to the proxy, unless NO_PROXY names the host', async () => {
  const tunnels: unknown[] = [];
  const proxy = createServer().on('connect', ({ url }, socket) => {
    tunnels.push(url);
    socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    vi.unstubAllEnvs();
    proxy.close();
  });
  // The proxy's own port stands for the destination. It does not speak TLS, so every request fails.
  const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  for (const name of ['https_proxy', 'no_proxy', 'NO_PROXY']) vi.stubEnv(name, undefined);
  vi.stubEnv('HTTPS_PROXY', `http://${address}`);
  await Promise.allSettled([fetchThroughProxy(`https://${address}`, {}), fetch(`https://${address}`)]);
  expect(tunnels).toEqual([address]);
  vi.stubEnv('NO_PROXY', '127.0.0.1');
  await expect(fetchThroughProxy(`https://${address}`, {})).rejects.toThrow();
  expect(tunnels).toEqual([address]);
});
