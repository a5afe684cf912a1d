/** Gives connections a round trip, as on the way to a server in another country. Not every kernel has `netem` for that. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/** Starts a relay on the loopback address, and returns its port. It limits no bandwidth. */
export async function startSlowLink(
  cleanup: AsyncDisposableStack,
  target: { readonly host: string; readonly port: number },
  roundTripMs: number,
): Promise<number> {
  const sockets = new Set<Socket>();
  const forward = (from: Socket, to: Socket) => {
    // Timers of the same length run in order.
    const later = (action: () => void) => setTimeout(action, roundTripMs / 2);
    sockets.add(from);
    from.on('data', (chunk) => later(() => to.write(chunk)));
    from.on('error', () => later(() => to.destroy()));
    from.on('close', () => later(() => to.end(() => sockets.delete(from))));
  };
  const server = createServer({ noDelay: true, pauseOnConnect: true }, (client) => {
    const manager = connect({ ...target, noDelay: true });
    forward(client, manager);
    forward(manager, client);
    // The handshake of TCP takes a round trip too.
    setTimeout(() => client.resume(), roundTripMs);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanup.defer(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return (server.address() as AddressInfo).port;
}
