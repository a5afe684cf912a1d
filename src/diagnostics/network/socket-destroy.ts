import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import type { Finding } from '../findings.ts';
import { type Run, runOnHost } from './inspect.ts';

/**
 * Checks that the kernel can close the sockets of other processes, by having `ss` close a socket of this process. It
 * requires root, and rejects if `ss` is missing.
 */
export async function checkSocketDestroy(run: Run = runOnHost): Promise<Finding> {
  const name = 'connection resets';
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  // A destroyed listener fails to accept connections.
  server.on('error', () => server.close());
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  try {
    // ss lists only the sockets that it has closed.
    const closed = await run(['ss', '--kill', '--tcp', '--numeric', '--listening', 'src', address]);
    if (closed.includes(address)) return { name, state: 'ok', detail: 'supported by the kernel' };
  } finally {
    server.close();
  }
  return {
    name,
    state: 'note',
    detail:
      'the kernel cannot close sockets; when a node dies, connections to its task addresses and requests through the HTTP ingress hang until they time out',
    fix: 'boot a kernel with CONFIG_INET_DIAG_DESTROY, or set timeouts in your applications',
  };
}
