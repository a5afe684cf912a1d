// An application behind the proxy. As a program, it listens on the port in its first argument, and it exits immediately on
// SIGTERM, so that any request that still reaches it fails.
import { hash } from 'node:crypto';
import { createServer, type IncomingHttpHeaders, type Server } from 'node:http';
import { hostname } from 'node:os';

/** The body of every response. */
export interface Echo {
  readonly name: string;
  readonly url: string;
  readonly headers: IncomingHttpHeaders;
}

/** A response is delayed by the query parameter `delay`, in milliseconds. An upgraded connection echoes its bytes. */
export function createApp(name: string): Server {
  const server = createServer({ keepAliveTimeout: 60_000 }, ({ url = '', headers }, response) => {
    const delayMs = Number(/[?&]delay=(\d+)/.exec(url)?.[1] ?? 0);
    setTimeout(() => response.end(JSON.stringify({ name, url, headers } satisfies Echo)), delayMs);
  });
  return server.on('upgrade', ({ headers }, socket) => {
    // HAProxy verifies this part of the handshake (RFC 6455, section 4.2.2).
    const accept = hash('sha1', `${headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`, 'base64');
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n');
    socket.write(`Sec-WebSocket-Accept: ${accept}\r\n\r\n`);
    socket.on('error', () => socket.destroy()).pipe(socket);
  });
}

if (import.meta.main) {
  createApp(hostname()).listen(Number(process.argv[2]));
  process.once('SIGTERM', () => process.exit());
}
