import { connect, createServer, type Server, type Socket } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';

/** The socket that containers mount. The name is distinctive, because it identifies the socket in mount tables. */
export const SOCKET_NAME = 'ruche-api.sock';
/** A symbolic link to the daemon's socket. Each daemon rewrites it, so that socket can move between restarts. */
export const UPSTREAM_NAME = 'upstream';

/** The same limit as that of an API listener. */
const MAX_CONNECTIONS = 4096;
const RETRY_MS = 100;
/** How long input is discarded after the last output. Closing immediately would reset a client that is still writing. */
const LINGER_MS = 5_000;

/**
 * Creates a server that relays each connection to the Unix socket `upstream`. It does not interpret the bytes, so it works
 * with every version of the daemon.
 *
 * @param waitMs How long a new connection waits for `upstream` to accept it before it is closed.
 */
export function createRelay(upstream: string, waitMs: number): Server {
  const server = createServer({ allowHalfOpen: true }, (client) => {
    // A connection reset is a normal way for a client to leave.
    client.on('error', () => client.destroy());
    void relay(client, upstream, performance.now() + waitMs);
  });
  server.maxConnections = MAX_CONNECTIONS;
  return server;
}

async function relay(client: Socket, upstream: string, deadline: number): Promise<void> {
  while (!client.destroyed && performance.now() < deadline) {
    const daemon = await tryConnect(upstream);
    if (daemon !== undefined) return join(client, daemon);
    await delay(RETRY_MS);
  }
  client.destroy();
}

function tryConnect(path: string): Promise<Socket | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ path, allowHalfOpen: true }, () => resolve(socket));
    socket.on('error', () => resolve(undefined));
  });
}

/** Forwards data and a client's half-close. The daemon never reads after it has finished writing. */
function join(client: Socket, daemon: Socket): void {
  if (client.destroyed) return void daemon.destroy();
  client.pipe(daemon);
  daemon.pipe(client, { end: false });
  client.once('close', () => daemon.destroy());
  const flushAndClose = () => {
    client.unpipe(daemon).resume();
    client.end(() => setTimeout(() => client.destroy(), LINGER_MS).unref());
  };
  daemon.once('end', flushAndClose).once('close', flushAndClose);
}
